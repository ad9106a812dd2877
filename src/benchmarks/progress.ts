// Progress lines and notes of a benchmark, whose stages can take minutes on a busy machine.

const PROGRESS_INTERVAL_MS = 5_000;

interface ProgressOptions {
  /** Must not reject. */
  readonly describe: (elapsedMs: number) => string | Promise<string>;
  readonly print: (line: string) => void;
}

/** Prints a line on stderr, which keeps stdout for the results. */
export function tell(line: string): void {
  process.stderr.write(`${line}\n`);
}

/** Resolves as `work` does. Until then, prints its description and the elapsed time every few seconds. */
export async function withProgress<T>(work: Promise<T>, { describe, print }: ProgressOptions): Promise<T> {
  const startMs = performance.now();
  let isOver = false;
  const report = async (): Promise<void> => {
    const elapsedMs = performance.now() - startMs;
    const description = await describe(elapsedMs);
    if (!isOver) print(`${description} (${Math.round(elapsedMs / 1000)} s so far)`);
  };
  const timer = setInterval(report, PROGRESS_INTERVAL_MS);
  try {
    return await work;
  } finally {
    isOver = true;
    clearInterval(timer);
  }
}

/** Formats the share of some work that is done. The work has not ended, so this stays below 100 %. */
export function percentOf(share: number): string {
  return `${Math.min(99, Math.floor(100 * share) || 0)} %`;
}
