// `ringhold snapshot import FILE`: stores entries from JSON Lines, written by an export or by another
// program, and prints a summary. Exits with 1 if a line was rejected.

import type { Command } from "commander";
import { countOf } from "../../base/text/text-table.ts";
import { type ConnectionOptions, httpOptions, withCache } from "../connection.ts";
import { EXIT } from "../errors.ts";
import type { ImportPlan, LineOutcome } from "../import-export/entry-import.ts";
import { ImportSource } from "../import-export/import-source.ts";
import { integer, option, withOptions } from "../options.ts";
import { type ClusterView, collectView } from "../output/fetch-cluster-status.ts";
import { printJson, printLine, printMessage, printNote } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { withCleanUp } from "../process/signals.ts";
import { changingCommand } from "./client-command.ts";

/** An import prints at most this many invalid lines and this many warnings. It counts all invalid lines. */
const REMARKS_MAX = 20;
/** The status only serves a note about evictions, so a silent node must not delay the import for long. */
const STATUS_MS_MAX = 1_000;

type ImportOptions = ConnectionOptions & ImportPlan;

export function importCommand(): Command {
  return withOptions(changingCommand("import <file>", "store entries from lines of JSON; - is stdin"), [
    option("--skip <count>", "skip this many lines, to resume an interrupted import", {
      parse: integer(0, Number.MAX_SAFE_INTEGER),
      fallback: 0,
    }),
    option("--ttl-unit <unit>", 'the unit of a "ttl" that is a number', { choices: ["s", "ms"] }),
    option("--time-zone <zone>", "time zone for timestamps that have none", { choices: ["utc", "local"] }),
  ]).action(importFrom);
}

async function importFrom(file: string, options: ImportOptions): Promise<void> {
  const { importEntries } = await import("../import-export/entry-import.ts");
  const { RedisEntries } = await import("../import-export/redis-only-entries.ts");
  const report = new ImportReport(options.skip);
  await ImportSource.read(file, (source) =>
    withCache(options, (cache, driver) =>
      withCleanUp(
        async () => {
          const target = { cache, driver, redis: new RedisEntries(driver) };
          const before = await maybeView(options);
          for await (const outcome of importEntries(target, source.chunks(), options))
            report.add(outcome, source.share);
          report.evicted = evictedBetween(before, before && (await maybeView(options)));
        },
        () => report.stopped(),
      ),
    ),
  );
  report.finish(options.json === true);
}

/** `undefined` if the status cannot be read, as by a user without the `admin` permission. */
async function maybeView(options: ConnectionOptions): Promise<ClusterView | undefined> {
  const http = { ...httpOptions(options), timeoutMs: STATUS_MS_MAX };
  return collectView(options.server.seeds, http, STATUS_MS_MAX).catch(() => undefined);
}

/** Each replica counts an eviction, so this is the nodes' sum divided by the number of copies. */
function evictedBetween(before: ClusterView | undefined, after: ClusterView | undefined): number | undefined {
  if (before === undefined || after === undefined) return undefined;
  let copies = 0;
  for (const [id, { store }] of after.answers)
    copies += Math.max(0, store.evictionsTotal - (before.answers.get(id)?.store ?? store).evictionsTotal);
  return Math.ceil(copies / Math.min(after.asked.replicas, after.answers.size));
}

/** Counts the outcomes of imported lines, and prints progress, warnings and the final summary. */
class ImportReport {
  readonly #counts = { stored: 0, expired: 0, bad: 0, lock: 0, skipped: 0 };
  readonly #notes = new Set<string>();
  readonly #progress = new Progress();
  readonly #skip: number;
  /** Number of the last processed line. All earlier lines have been processed too. */
  #done = 0;
  /** The entries evicted during the import, including those of other clients; `undefined` if unknown. */
  evicted: number | undefined;

  constructor(skip: number) {
    this.#skip = skip;
  }

  add({ number, kind, remarks }: LineOutcome, share: number | undefined): void {
    this.#done = number;
    this.#counts[kind]++;
    for (const remark of remarks) {
      if (kind === "bad") this.#nameBadLine(number, remark);
      else this.#noteOnce(number, remark);
    }
    this.#progress.show(() => {
      const percent = share === undefined ? "" : `${Math.floor(100 * share)} %, `;
      return `${percent}line ${number}, ${countOf(this.#counts.stored, "entry")} stored`;
    });
  }

  stopped(): void {
    this.#progress.clear();
    const done = Math.max(this.#done, this.#skip);
    if (done > 0) printMessage(`stopped near line ${done + 1}: resume with --skip ${done}`);
  }

  finish(isJson: boolean): void {
    this.#progress.clear();
    const { stored, expired, bad, lock } = this.#counts;
    if (this.#done === 0) printNote("the input is empty");
    else if (this.#skip > this.#done)
      printNote(`--skip ${this.#skip} is beyond the last line, ${this.#done}`);
    if (lock > 0)
      printNote(
        `${countOf(lock, "lock")} of the exporting cluster ${lock === 1 ? "was" : "were"} not stored`,
      );
    const { evicted = 0 } = this;
    if (this.evicted === undefined && stored > 0)
      printNote("evictions were not counted, because the nodes' status could not be read");
    if (evicted > 0)
      printNote(
        `the cache is full, and evicted ${countOf(evicted, "entry")} during the import: raise --memory to keep all`,
      );
    if (bad > REMARKS_MAX)
      printMessage(`${countOf(bad - REMARKS_MAX, "more line is", "more lines are")} left out`);
    if (bad > 0) process.exitCode = EXIT.failed;
    if (isJson) printJson({ stored, expired, bad, ...(evicted > 0 && { evicted }) });
    else
      printLine(
        `${countOf(stored, "entry")} stored, ${expired} had expired, ${countOf(bad, "line")} left out`,
      );
  }

  #nameBadLine(number: number, reason: string): void {
    if (this.#counts.bad > REMARKS_MAX) return;
    this.#progress.clear();
    printMessage(`line ${number} is left out: ${reason}`);
  }

  #noteOnce(number: number, text: string): void {
    if (this.#notes.has(text) || this.#notes.size === REMARKS_MAX) return;
    this.#notes.add(text);
    this.#progress.clear();
    printNote(`${text} (first on line ${number})`);
  }
}
