// The entry program of the script worker thread. The build replaces this file with one that loads or
// contains the bundled `script-worker/worker-main.ts` (`.build/replacements.ts`).

/** Returns the CommonJS source that the script worker thread evaluates at startup. */
export function threadProgram(): string {
  const file = JSON.stringify(import.meta.url.replace("scripts/worker-source", "script-worker/worker-main"));
  const run = `import(${file})`;
  // Node 20 needs the TypeScript loader registered in each thread.
  return file.endsWith('.ts"') ? `import("tsx/esm/api").then((tsx) => { tsx.register(); ${run}; })` : run;
}
