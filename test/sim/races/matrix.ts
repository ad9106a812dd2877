// The matrix of races. Calls that send the same messages form a class, because their races differ only in
// values. Every pair of classes races in every setting; the calls that stand for the classes, the start, the
// entrances and the clocks are drawn. A new call of the model joins a class, or founds one.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { WRITE_MODES } from "../../../src/core/messages/values.ts";
import { KINDS, type Kind } from "../../support/entry-model/model.ts";
import { prngFor } from "../world/randomness.ts";
import { callsOf, isCommand, READS, STARTS, usesDatabases, WATCHED_DELETE } from "./calls.ts";
import { CLOCK_FAULTS, ENTRANCES, EVENTS, type Setting } from "./cluster.ts";
import type { Explorer } from "./explorer.ts";
import type { Race } from "./race.ts";

/** Most races have fewer deliveries before a call returns. */
const EVENT_STEP_MAX = 24;

/** There are too many triples of classes, so half of the draws take one call of each main path. */
const COMMON_CALLS = [
  ...[
    "set without options",
    "set",
    "set ifPresent",
    "set ifVersion",
    "increment",
    "delete",
    "invalidateTags",
  ],
  ...["set $key $value", "multi incr $key", "rename $key $other"],
];

export type Mode = Pick<Setting, "write" | "replicas">;

export const MODES: readonly Mode[] = WRITE_MODES.flatMap((write) =>
  [1, 3, 5].map((replicas) => ({ write, replicas })),
);

export type CallClass = readonly { readonly kind: Kind; readonly name: string }[];

export async function classesOf(explorer: Explorer, kinds: readonly Kind[] = KINDS): Promise<CallClass[]> {
  const classes = new Map<string, CallClass>();
  const calls = kinds.flatMap((kind) => callsOf(kind).map((name) => ({ kind, name })));
  for (const { kind, name } of calls.sort(
    (a, b) => Number(usesDatabases([a.name])) - Number(usesDatabases([b.name])),
  )) {
    // A node without a copy forwards a command's requests, which shows them.
    const at = isCommand(kind, name) ? "out" : "r1";
    let path = at;
    for (const start of ["absent", "tagged"] as const) {
      const setting = { write: "quorum", replicas: 3, ahead: "r1", seed: 1 } as const;
      path += await explorer.pathOf({ ...setting, kind, start, calls: [name, "delete"], at: [at, at] });
    }
    classes.set(path, [...(classes.get(path) ?? []), { kind, name }]);
  }
  return [...classes.values()];
}

/** Returns one race for each pair of classes and each mode. Races that can share a cluster are adjacent. */
export function drawMatrix(
  classes: readonly CallClass[],
  { seed, modes = MODES, hasEvents = false }: { seed: number; modes?: readonly Mode[]; hasEvents?: boolean },
): Race[] {
  const prng = prngFor(seed, "matrix");
  const pairs = classes.flatMap((one, index) => classes.slice(index).map((other) => [one, other] as const));
  const clusterOf = ({ ahead, calls }: Race) => `${ahead} ${usesDatabases(calls)}`;
  return modes.flatMap((mode) => {
    const races = pairs.flatMap((pair) => {
      const calls = drawCalls(prng, prng.chance(0.5) ? pair : [pair[1], pair[0]]);
      if (calls === undefined) return [];
      const race: Race = {
        ...{ ...mode, ahead: prng.pick(["r1", "out"] as const)!, seed, ...calls },
        // Without the tag, an invalidation would change nothing.
        start: calls.calls.includes("invalidateTags") && prng.chance(0.7) ? "tagged" : prng.pick(STARTS)!,
        at: [prng.pick(ENTRANCES)!, prng.pick(ENTRANCES)!],
      };
      return hasEvents ? { ...race, event: drawEvent(prng, mode) } : race;
    });
    return races.sort((a, b) => clusterOf(a).localeCompare(clusterOf(b)));
  });
}

/** Returns races of three calls in one drawn setting, so that they can share a cluster. */
export function drawTriples(
  classes: readonly CallClass[],
  { seed, count, hasEvents = false }: { seed: number; count: number; hasEvents?: boolean },
): Race[] {
  const prng = prngFor(seed, "triples");
  const setting: Setting = {
    ...(prng.chance(0.5) ? { write: "quorum", replicas: 3 } : prng.pick(MODES)!),
    ahead: prng.pick(["r1", "out", "none", "none"] as const)!,
    clock: prng.chance(0.4) ? prng.pick(CLOCK_FAULTS) : undefined,
    seed,
  };
  const observers = [...Object.keys(READS), WATCHED_DELETE].map((name) =>
    KINDS.map((kind) => ({ kind, name })),
  );
  const races: Race[] = [];
  while (races.length < count) {
    const pool = prng.chance(0.5)
      ? classes
      : COMMON_CALLS.map((name) => [{ kind: "counter", name } as const]);
    const calls = drawCalls(
      prng,
      [pool, pool, prng.chance(0.25) ? observers : pool].map((each) => prng.pick(each)!),
    );
    if (calls === undefined) continue;
    const at = calls.calls.map(() => prng.pick(ENTRANCES)!);
    const follows = prng.pick([0, 1, undefined, undefined] as const);
    const third = follows === undefined ? { at } : { at: at.with(2, at[follows]!), follows };
    races.push({
      ...setting,
      ...calls,
      start: prng.pick(STARTS)!,
      ...third,
      ...(hasEvents && { event: drawEvent(prng, setting) }),
    });
  }
  return races.sort((a, b) => Number(usesDatabases(a.calls)) - Number(usesDatabases(b.calls)));
}

function drawEvent(prng: Prng, { replicas }: Mode): NonNullable<Race["event"]> {
  const events = EVENTS.filter((kind) => replicas > 1 || !kind.startsWith("crash"));
  return { kind: prng.pick(events)!, step: prng.below(EVENT_STEP_MAX) };
}

/** Returns a call of each class; `undefined` if they have no kind of value in common. */
function drawCalls(prng: Prng, classes: readonly CallClass[]): Pick<Race, "kind" | "calls"> | undefined {
  const kind = prng.pick(
    KINDS.filter((each) => classes.every((calls) => calls.some((call) => call.kind === each))),
  );
  const nameIn = (calls: CallClass) => prng.pick(calls.filter((call) => call.kind === kind))!.name;
  return kind && { kind, calls: classes.map(nameIn) };
}
