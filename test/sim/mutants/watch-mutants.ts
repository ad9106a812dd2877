// Mutants (deliberately broken nodes) of key change notifications. `controls.ts` lists them.

import type { FeedItem } from "../../../src/core/messages/subscriptions.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { IN_ORDER, MIRRORS, NOTHING_MISSED } from "../callers/watchers.ts";
import type { NodeFactory } from "../world/node-process.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** Returns nodes that alter the items of each reply to a poll. */
function altering(alter: (items: readonly FeedItem[]) => readonly FeedItem[]): NodeFactory {
  class AlteringNode extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      return super.step(input, now).map((effect) => {
        if (effect.kind !== "reply" || effect.message.kind !== "polled") return effect;
        return { ...effect, message: { ...effect.message, items: alter(effect.message.items) } };
      });
    }
  }
  return (...made) => new AlteringNode(...made);
}

export const WATCH_MUTANTS: readonly Control[] = [
  {
    name: "silent-bypass",
    title: "a coordinator reports no gap when it acknowledges a write that the watched replica lacks",
    overrides: { isFull: true, createNode: altering((items) => items.filter(({ type }) => type !== "gap")) },
    scenario: "watch",
    catches: [NOTHING_MISSED],
  },
  {
    name: "reversed-events",
    title: "a node sends the events of one reply newest first",
    overrides: { isFull: true, createNode: altering((items) => items.toReversed()) },
    scenario: "watch",
    catches: [IN_ORDER],
  },
  {
    name: "silent-expiry",
    title: "a node does not report values that expire",
    overrides: {
      isFull: true,
      createNode: altering((items) => items.filter(({ type }) => type !== "expire")),
    },
    scenario: "watch",
    catches: [MIRRORS],
  },
];
