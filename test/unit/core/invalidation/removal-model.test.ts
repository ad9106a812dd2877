// A model of one derived write beside one removal by prefix or slot (`src/core/replica/pending-cutoffs.ts`),
// searched in every order of events. Any message may stay undelivered, which stands for crashes and
// partitions. Replica 0 proposes, and its clock is ahead: the cutoff covers its ballot only if that is
// reported.
//
// Invariant: no replica stores the write in a form that the cutoff spares. One copy is enough to break the
// guarantee, because repair would spread it.

import { expect, test } from "vitest";
import { majorityOf } from "../../../../src/core/cluster/cluster-view.ts";

const SAFEGUARDS = ["inherit", "refuse", "forward", "report ballots"] as const;
type Safeguard = (typeof SAFEGUARDS)[number];

interface Setting {
  readonly replicas: number;
  readonly prepares: boolean;
  readonly without?: Safeguard;
}

interface Replica {
  /** Whether it has the announcement, or the cutoff that replaces it. */
  readonly knows: boolean;
  readonly hasReported: boolean;
  readonly hasPromised: boolean;
  readonly hasStored: boolean;
}

interface State {
  readonly replicas: readonly Replica[];
  readonly proposal: "none" | "plain" | "inheriting";
  readonly isBallotReported: boolean;
}

test.each([
  ...[1, 2, 3].map((replicas) => ({ replicas, prepares: false })),
  ...[1, 2, 3, 4, 5, 6, 7].map((replicas) => ({ replicas, prepares: true })),
])("no derived write escapes the cutoff with $replicas replicas, prepare phase: $prepares", (setting) => {
  expect(findEscape(setting)).toBeUndefined();
});

test.each(SAFEGUARDS)("a derived write escapes the cutoff if replicas do not %s", (without) => {
  expect(findEscape({ replicas: 3, prepares: without !== "refuse", without })).toBeDefined();
});

function findEscape(setting: Setting): State | undefined {
  const idle = { knows: false, hasReported: false, hasPromised: false, hasStored: false };
  const replicas = Array<Replica>(setting.replicas).fill(idle);
  const states = new Map<string, State>([["", { replicas, proposal: "none", isBallotReported: false }]]);
  for (const state of states.values()) {
    const isSpared =
      isMajority(state, "hasReported") && !state.isBallotReported && state.proposal === "plain";
    if (isSpared && state.replicas.some(({ hasStored }) => hasStored)) return state;
    for (const next of successorsOf(state, setting)) states.set(nameOf(next), next);
  }
  return undefined;
}

function* successorsOf(state: State, { prepares, without }: Setting): Generator<State> {
  const { replicas, proposal } = state;
  if (proposal === "none" && (!prepares || isMajority(state, "hasPromised"))) {
    const inherits = replicas[0]!.knows && without !== "inherit";
    yield { ...changed(state, 0, { hasPromised: true }), proposal: inherits ? "inheriting" : "plain" };
  }
  for (const [index, { knows, hasReported, hasPromised, hasStored }] of replicas.entries()) {
    if (!hasReported) {
      const isBallotReported =
        state.isBallotReported || hasStored || (hasPromised && without !== "report ballots");
      yield { ...changed(state, index, { knows: true, hasReported: true }), isBallotReported };
    }
    if (proposal === "none" && prepares) {
      const promised = changed(state, index, { hasPromised: true });
      yield knows && without !== "forward" ? changed(promised, 0, { knows: true }) : promised;
    }
    const refuses = !prepares && knows && proposal === "plain" && without !== "refuse";
    const isDue = index > 0 || replicas.length === 1 || replicas.some((other) => other.hasStored);
    if (proposal !== "none" && isDue && !refuses) yield changed(state, index, { hasStored: true });
  }
}

function isMajority({ replicas }: State, fact: keyof Replica): boolean {
  return replicas.filter((replica) => replica[fact]).length >= majorityOf(replicas.length);
}

function changed(state: State, index: number, change: Partial<Replica>): State {
  return { ...state, replicas: state.replicas.with(index, { ...state.replicas[index]!, ...change }) };
}

/** States that differ only in the order of the acceptors have one name. */
function nameOf({ replicas, proposal, isBallotReported }: State): string {
  const [proposer, ...acceptors] = replicas.map(
    (each) => +each.knows + 2 * +each.hasReported + 4 * +each.hasPromised + 8 * +each.hasStored,
  );
  return `${proposal} ${isBallotReported} ${proposer} ${acceptors.sort((a, b) => a - b)}`;
}
