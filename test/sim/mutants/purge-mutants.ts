// Mutants of eviction and of /safez. `controls.ts` lists them.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { Slot } from "../../../src/base/ids.ts";
import type { AbsenceCause } from "../../../src/core/messages/eviction-notices.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import type { NodeCoreOptions } from "../../../src/core/options.ts";
import { isLoadPlaceholder } from "../../../src/core/shared/entry-metadata.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import type { MergeOptions, MergeResult, Store } from "../../../src/core/store/store.ts";
import type { NodeFactory, NodePorts } from "../world/node-process.ts";
import { ObservedStore } from "../world/observed-store.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** Nodes whose messages to other nodes are changed, or dropped where `change` returns nothing. */
export function changingMessages(change: (message: Message) => Message | undefined): NodeFactory {
  class Mutant extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      return super.step(input, now).flatMap((effect): Effect[] => {
        if (effect.kind !== "send") return [effect];
        const message = change(effect.message);
        return message === undefined ? [] : [{ ...effect, message } as Effect];
      });
    }
  }
  return (...made) => new Mutant(...made);
}

function dropping(kind: Message["kind"]): NodeFactory {
  return changingMessages((message) => (message.kind === kind ? undefined : message));
}

/** Returns broken nodes that always give `cause` as the reason for lacking a possibly evicted version. */
function answering(cause: AbsenceCause): NodeFactory {
  return changingMessages((message) =>
    message.kind === "absenceReply" && message.cause !== "aboveFloor" ? { ...message, cause } : message,
  );
}

/** A broken store that rejects every copied entry that is older than the versions evicted from its slot. */
class RefusingStore extends ObservedStore {
  override merge(slot: Slot, entry: Entry, wallMs: number, options?: MergeOptions): MergeResult {
    return super.merge(slot, entry, wallMs, { ...options, belowFloor: false });
  }
}

/** A broken node that acknowledges a delete without removing the placeholder of a load in progress. */
class PlaceholderKeeper extends WrappedNode {
  readonly #store: Store;

  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    super(options, ports, now);
    this.#store = ports.store;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "client" || input.request.kind !== "write") return super.step(input, now);
    const { id, key, change } = input.request;
    const held = this.#store.peek(slotOfKey(key), key);
    if (change.type !== "delete" || held === undefined || !isLoadPlaceholder(held))
      return super.step(input, now);
    return [{ kind: "reply", client: input.client, message: { kind: "written", id, outcome: false } }];
  }
}

/** A broken node that answers /safez from its own state, without asking the other nodes. */
class SelfAssured extends WrappedNode {
  override safety(_askedMs: number, now: Now) {
    return this.status(now);
  }
}

const FLOORS_DECIDE = { isFull: true, Store: RefusingStore, createNode: answering("gone") };

export const PURGE_MUTANTS: readonly Control[] = [
  {
    name: "floors-remove",
    title: "a slot's floor refuses copies, and removes what other replicas hold",
    overrides: FLOORS_DECIDE,
    scenario: "crash",
    catches: ["every miss has a cause"],
  },
  {
    name: "floors-remove-locks",
    title: "the same, where the entry is a lock",
    overrides: FLOORS_DECIDE,
    scenario: "held-locks",
    catches: ["a lock has one holder"],
  },
  {
    name: "floors-mean-nothing",
    title: "a replica that lacks a key always claims to have missed the write",
    overrides: { isFull: true, createNode: answering("missed") },
    scenario: "evicted-overwrite",
    catches: ["no acknowledged write lost", "linearizable"],
  },
  {
    name: "private-uses",
    title: "a read counts as a use only on the replica that answers it",
    overrides: {
      isFull: true,
      createNode: dropping("used"),
    },
    scenario: "eviction",
    catches: ["a key in use is not evicted"],
  },
  {
    name: "silent-aging",
    title:
      "a replica does not say when it is about to evict a key, so one with more memory stops reporting its reads",
    overrides: { isFull: true, createNode: dropping("idle") },
    scenario: "eviction",
    catches: ["a key in use is not evicted"],
  },
  {
    name: "kept-placeholders",
    title: "a delete leaves the placeholder of a running load",
    overrides: { createNode: (...made) => new PlaceholderKeeper(...made) },
    scenario: "loading",
    catches: ["no load over what is newer"],
  },
  {
    name: "unasked-safez",
    title: "/safez answers without asking the other members",
    overrides: { createNode: (...made) => new SelfAssured(...made) },
    scenario: "rolling-crash",
    catches: ["every miss has a cause", "no acknowledged write lost"],
  },
];
