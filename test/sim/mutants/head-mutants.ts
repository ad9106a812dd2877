// Mutants that take the head of a large value for the value. `controls.ts` lists them.

import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { isValueHead } from "../../../src/core/store/value-head.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** A broken replica that overlooks the empty patch of a touch. */
class HeadStorer extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "decide") return super.step(input, now);
    return super.step({ ...input, message: { ...input.message, patch: undefined } }, now);
  }
}

/** A broken coordinator that does not recognise a peer's head, and so never fetches a newer value. */
class HeadReturner extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "readReply") return super.step(input, now);
    const { entry } = input.message;
    if (entry === undefined || !isValueHead(entry)) return super.step(input, now);
    const message = { ...input.message, entry: { ...entry, value: entry.value?.subarray(0, -1) } };
    return super.step({ ...input, message }, now);
  }
}

export const HEAD_MUTANTS: readonly Control[] = [
  {
    name: "stored-heads",
    title: "a touch replaces a replica's value by its head",
    overrides: { createNode: (...made) => new HeadStorer(...made) },
    scenario: "large-values",
    catches: ["changes are linearizable", "convergence"],
  },
  {
    name: "returned-heads",
    title: "a quorum read returns the head of a value that its coordinator lacks",
    overrides: { createNode: (...made) => new HeadReturner(...made) },
    scenario: "large-values",
    catches: ["changes are linearizable"],
  },
];
