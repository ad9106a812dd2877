// The scaled-down build that the simulator runs: the same source with some constants replaced, so that rings
// are cheap and rare branches are common (FoundationDB calls this buggification). `--full` runs the simulator
// with the production constants.
//
// A constant that is not found is an error, so a rename cannot silently disable its scaling.

/** By file below the root: constants and the values that they have in the simulator. */
export const SCALED: Readonly<Record<string, Readonly<Record<string, number>>>> = {
  // The fewest for which the stratified scores have two blocks. Each node then holds some 150 slots.
  "src/base/ids.ts": { SLOT_COUNT: 256 },
  // More than a seed makes. The real table is most of the memory that a seed takes, and has to give back.
  "src/core/options.ts": { OPERATIONS_MAX: 16_384 },
  // Copies take many questions, answers stop in the middle of a slot, and drops take many rounds.
  "src/core/repair/pull-queue.ts": { SLOTS_START: 8, SLOTS_MAX: 24 },
  "src/core/repair/pull-handler.ts": { ANSWER_ENTRIES_MAX: 5 },
  "src/core/node/moved-slot-cleanup.ts": { DROPS_PER_ROUND: 32 },
  // As in a cluster of forty: it takes some seconds until everybody was asked.
  "src/core/node/heartbeats.ts": { TURNS_MIN: 1 },
  // Bounds that a test of seconds never meets otherwise.
  "src/core/coordinator/write-router.ts": { UNCERTAIN_KEYS_MAX: 4 },
  "src/core/read/reads.ts": { REPAIRS_MAX: 4 },
  "src/core/repair/hinted-handoff.ts": { CLEAR_SLOTS_MAX: 16 },
  "src/core/write/fast-path-handler.ts": { UNCONFIRMED_MAX: 16 },
  // A node that is away for some seconds loses purge notices, and a batch of them is soon full.
  "src/core/purge/evicted-keys-log.ts": { PURGES_MAX: 256 },
  "src/core/purge/packed-keys.ts": { PACKED_ITEMS_MAX: 32 },
  "src/core/purge/read-repair-queue.ts": { SUSPECTS_MAX: 8, SUSPECT_REPAIRS_MAX: 2 },
  "src/core/purge/stale-value-check.ts": { QUERIES_IN_FLIGHT_MAX: 2 },

  // Calls wait for room.
  "src/client/flow-control/congestion-window.ts": { START: 2, SIZE_MIN: 1 },
  "src/client/requests/read-batch.ts": { GROUP_READS_MAX: 3 },
  "src/client/requests/fast-path-writes.ts": {
    CONFIRM_SETS_MAX: 8,
    LACKING_MAX: 2,
    CONTESTED_MS: 100,
    CONTESTED_MAX: 2,
  },
};

/** Whether a module is replaced. `url`: its address or path. */
export function isScaled(url: string): boolean {
  return constantsOf(url) !== undefined;
}

/**
 * The module's source with its constants replaced.
 *
 * @throws {Error} when a constant is not declared there
 */
export function scaleSource(url: string, source: string): string {
  let scaled = source;
  for (const [name, value] of Object.entries(constantsOf(url) ?? {})) {
    const declaration = new RegExp(`(\\bconst ${name}\\s*=\\s*)[\\d_e]+`);
    if (!declaration.test(scaled)) throw new Error(`Cannot scale ${name}: ${url} does not declare it`);
    scaled = scaled.replace(declaration, `$1${value}`);
  }
  return scaled;
}

function constantsOf(url: string): Readonly<Record<string, number>> | undefined {
  // Compiled or not.
  const path = url.split("?")[0]!.replace(/\.js$/, ".ts");
  const name = Object.keys(SCALED).find((each) => path.endsWith(`/${each}`));
  return name === undefined ? undefined : SCALED[name];
}
