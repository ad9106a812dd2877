// How much bundle size and import time does the client add to a program?
//
// Baseline: ioredis. Ideal: a program that imports nothing. A bundle is one minified file from esbuild.
// Import time is the CPU time of a Node.js process that loads the package and exits, as the median of the
// rounds.
//
// Run with `npm run bench -- footprint [FOLDER]`, where FOLDER holds another build to compare with.

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { cpus, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { buildSync } from "esbuild";
import { packageFolder } from "../../src/local/package-folder.ts";
import { median } from "../lib/median.ts";

const ROUNDS = 11;
const REPORT_CPU = "{ const { user, system } = process.cpuUsage(); console.log((user + system) / 1000); }";

interface Subject {
  readonly label: string;
  readonly source: string;
  readonly file: string;
  readonly cpuMs: number[];
}

const root = packageFolder();
const otherBuild = process.argv[2];
const folder = mkdtempSync(join(tmpdir(), "ringhold-footprint-"));

function install(name: string, target: string): void {
  mkdirSync(join(folder, "node_modules"), { recursive: true });
  symlinkSync(target, join(folder, "node_modules", name));
}

function subject(label: string, source: string): Subject {
  const file = join(folder, `${label.replaceAll(/\W/g, "-")}.${source.includes("require(") ? "cjs" : "mjs"}`);
  writeFileSync(file, `${source}\n${REPORT_CPU}`);
  return { label, source, file, cpuMs: [] };
}

/** Returns two test programs that load one export of a package: one by `import`, one by `require`. */
function subjectsOf([from, name]: readonly [from: string, name: string]): readonly Subject[] {
  const keep = `globalThis.kept = ${name};`;
  return [
    subject(`import ${from}`, `import { ${name} } from "${from}"; ${keep}`),
    subject(`require ${from}`, `const { ${name} } = require("${from}"); ${keep}`),
  ];
}

function bundleOf({ source }: Subject): Uint8Array {
  const { outputFiles } = buildSync({
    stdin: { contents: source, resolveDir: folder },
    ...{ bundle: true, minify: true, platform: "node", write: false, logLevel: "error" },
  });
  return outputFiles?.[0]?.contents ?? new Uint8Array(0);
}

function printRow(label: string, cells: readonly string[]): void {
  process.stdout.write(`${label.padEnd(26)}${cells.map((cell) => cell.padStart(12)).join("")}\n`);
}

try {
  install("ringhold", root);
  for (const name of ["ioredis5", "ioredis6"]) install(name, join(root, "node_modules", name));
  if (otherBuild !== undefined) install("other-build", resolve(otherBuild));
  const packages: (readonly [string, string])[] = [
    ["ringhold", "connect"],
    ["ringhold/client", "connect"],
    ...(otherBuild === undefined ? [] : [["other-build", "connect"] as const]),
    ["ioredis5", "Redis"],
    ["ioredis6", "Redis"],
  ];
  const subjects = [...packages.flatMap(subjectsOf), subject("nothing", "")];
  for (let round = 0; round < ROUNDS; round++) {
    for (const { file, cpuMs } of subjects)
      cpuMs.push(Number(execFileSync(process.execPath, [file], { encoding: "utf8" })));
  }
  process.stdout.write(`Node.js ${process.version}, ${cpus()[0]?.model}, ${ROUNDS} rounds\n`);
  printRow("", ["bundle", "with gzip", "CPU time"]);
  for (const each of subjects) {
    const bundle = bundleOf(each);
    const sizes = [bundle, gzipSync(bundle)].map(({ length }) => `${Math.round(length / 1_000)} kB`);
    printRow(each.label, [...sizes, `${Math.round(median(each.cpuMs))} ms`]);
  }
} finally {
  rmSync(folder, { recursive: true });
}
