// The scaled-down build that the simulator runs: the same source with some constants replaced, so that rings
// are cheap and rare branches are common (FoundationDB calls this buggification). `--full` runs the simulator
// with the production constants.
//
// A constant that is not found is an error, so a rename cannot silently disable its scaling. To make messages
// smaller, scale the sender's constant: those in `core/messages/limits.ts` also bind other senders.

/** The simulator's replacement values for constants, by source file path. */
export const SCALED: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  // The smallest slot count for which ring scoring has two blocks of slots. Each node holds some 150.
  "src/base/ids.ts": { SLOT_COUNT: 256 },
  // More operations than any seed makes. At its real size this table would dominate a run's memory.
  "src/core/options.ts": { OPERATIONS_MAX: 16_384 },
  // Small batches: copying and dropping slots take many rounds, and replies end in the middle of a slot.
  "src/core/repair/copy-pacer.ts": { PULL_SLOTS_MAX: 24 },
  "src/core/repair/slot-copy-job.ts": { ASSIGNED_SLOTS_MAX: 48, LARGE_PULL_TIMEOUT_MS: 2_000 },
  "src/core/repair/pull-handler.ts": { ANSWER_ENTRIES_MAX: 5 },
  "src/core/repair/slot-comparison.ts": { USUAL_LISTED_MAX: 12 },
  "src/core/store/patch-history.ts": { LARGE_COPY_BYTES: 200 },
  "src/core/store/slot-walk.ts": { STEP_ENTRIES_MAX: 10 },
  "src/core/lifecycle/moved-slot-cleanup.ts": { DROPS_PER_ROUND: 32 },
  // Heartbeats rotate as in a cluster of forty nodes: it takes seconds until every peer has been pinged.
  "src/core/liveness/heartbeats.ts": { TURNS_MIN: 1 },
  // Limits that a short run would never reach at their real values.
  "src/core/messages/replicas.ts": { QUERIED_KEYS_MAX: 4 },
  "src/core/store/invalidation-table.ts": { RULES_MAX: 16 },
  "src/core/read/reads.ts": { REPAIRS_MAX: 4 },
  "src/core/repair/hinted-handoff.ts": { CLEAR_SLOTS_MAX: 16 },
  "src/core/write/fast-path-handler.ts": { UNCONFIRMED_MAX: 16 },
  // Small eviction logs: a node that is away for seconds misses eviction notices, and batches fill quickly.
  "src/core/eviction/purge-log.ts": { PURGES_MAX: 256 },
  "src/core/eviction/packed-keys.ts": { PACKED_ITEMS_MAX: 32 },
  "src/core/eviction/read-repair-queue.ts": { SUSPECTS_MAX: 8, SUSPECT_REPAIRS_MAX: 2 },
  "src/core/eviction/stale-value-check.ts": { QUERIES_IN_FLIGHT_MAX: 2 },

  // Small client limits, so that calls often have to queue.
  "src/client/core/flow-control/congestion-window.ts": { SHARE: 2, SIZE_MIN: 1 },
  "src/client/features/bulk/bulk-operations.ts": { CLEARED_TOGETHER: 64 },
  "src/client/core/requests/read-group.ts": { GROUP_READS_MAX: 3 },
  "src/client/core/requests/fast-path-writes.ts": {
    CONFIRM_SETS_MAX: 8,
    CONFIRM_LACKING_MAX: 2,
  },
  // Short pauses, so that sets keep meeting other writes on the fast path.
  "src/client/core/requests/fast-path-gate.ts": { SETS_PER_FALLBACK: 2, PAUSE_MS_MIN: 50, PAUSE_MS_MAX: 200 },
};

/** The modules that the build replaces whole, by those of `test/sim/virtual`. */
const VIRTUAL: Readonly<Record<string, string>> = {
  "src/io/time/real-timers.ts": "timers",
  "src/io/time/clock.ts": "clock",
};

/** Whether the build changes the module at this URL or path. */
export function isScaled(url: string): boolean {
  return (entryOf(SCALED, url) ?? entryOf(VIRTUAL, url)) !== undefined;
}

/**
 * The module's source with its constants replaced.
 *
 * @throws {Error} when a constant is not declared there
 */
export function scaleSource(url: string, source: string): string {
  const virtual = entryOf(VIRTUAL, url);
  if (virtual !== undefined) return `export * from "../../../test/sim/virtual/${virtual}${url.slice(-3)}";`;
  let scaled = source;
  for (const [name, value] of Object.entries(entryOf(SCALED, url) ?? {})) {
    const declaration = new RegExp(`(\\bconst ${name}\\s*=\\s*)[^;]+`);
    if (!declaration.test(scaled)) throw new Error(`Cannot scale ${name}: ${url} does not declare it`);
    scaled = scaled.replace(declaration, `$1${value}`);
  }
  return scaled;
}

function entryOf<T>(table: Readonly<Record<string, T>>, url: string): T | undefined {
  // Match both the compiled .js file and its .ts source.
  const path = url.split("?")[0]!.replaceAll("\\", "/").replace(/\.js$/, ".ts");
  const name = Object.keys(table).find((each) => path.endsWith(`/${each}`));
  return name === undefined ? undefined : table[name];
}
