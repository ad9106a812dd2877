// Progress lines for the stages of a benchmark, which can take minutes on a busy machine.

const PROGRESS_INTERVAL_MS = 5_000;

/** Resolves as `work` does. Until then, prints its description and the elapsed time every few seconds. */
export async function withProgress<T>(
  work: Promise<T>,
  { describe, print }: { readonly describe: () => string; readonly print: (line: string) => void },
): Promise<T> {
  const startMs = performance.now();
  const report = (): void =>
    print(`${describe()} (${Math.round((performance.now() - startMs) / 1000)} s so far)`);
  const timer = setInterval(report, PROGRESS_INTERVAL_MS);
  try {
    return await work;
  } finally {
    clearInterval(timer);
  }
}
