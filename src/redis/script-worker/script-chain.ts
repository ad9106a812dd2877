// Hands a key's entries from one script of a chain to the next (`commands/script-evaluation.ts`).

import { fastMonotonicMs } from "../../io/time/clock.ts";
import type { Got } from "../keyspace/keyspace.ts";
import { NO_BYTES } from "../protocol/values.ts";
import { mayChain, type ScriptJob, type ScriptResult } from "../scripts/worker-messages.ts";

/** A chain ends after this time, because its first script's reply waits for all of it. */
const CHAIN_MS_MAX = 20;
const SKIPPED = { kind: "missing", keys: [], parts: [], deletes: [], listings: [], channels: [] } as const;

interface Open {
  readonly id: number;
  readonly entries: Map<string, Got>;
  readonly endMs: number;
  nextIndex: number;
}

export class ScriptChain {
  #open: Open | undefined;

  /** Runs the job by `execute`, unless it belongs to a chain that has ended. */
  run(job: ScriptJob, execute: (job: ScriptJob) => ScriptResult): ScriptResult {
    const { link, run } = job;
    if (link === undefined || run === undefined) return execute(job);
    const nowMs = fastMonotonicMs();
    if (link.index === 0)
      this.#open = { id: link.id, entries: new Map(run.entries), endMs: nowMs + CHAIN_MS_MAX, nextIndex: 0 };
    const open = this.#open;
    if (open?.id !== link.id || link.index !== open.nextIndex++ || nowMs > open.endMs)
      return { id: job.id, ...SKIPPED };
    const { entries } = open;
    const result = execute({ ...job, run: { ...run, entries } });
    if (result.kind === "done") {
      // A script that ends has read each key that it writes.
      for (const [key, { value, ...write }] of result.writeSet)
        entries.set(key, {
          ...entries.get(key)!,
          ...write,
          found: value !== undefined,
          value: value ?? NO_BYTES,
        });
    }
    if (result.kind === "missing" || !mayChain(entries)) this.#open = undefined;
    return result;
  }
}
