// Mutants of hashes, sets and sorted sets. `controls.ts` lists them.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { outlineOf } from "../../../src/core/collections/open-collection.ts";
import { OUTLINE } from "../../../src/core/collections/selection.ts";
import type { WriteRequest } from "../../../src/core/messages/requests.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { patchOfDelta } from "../../../src/core/store/patch-history.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { isPartialIntent, readPrepared, repacked } from "../../../src/core/store/write-intents.ts";
import type { NodeFactory } from "../world/node-process.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** Returns a factory of broken nodes that apply `change` to each client write to a collection. */
function changingWrites(change: (request: WriteRequest) => WriteRequest): NodeFactory {
  class Mutant extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      if (
        input.kind !== "client" ||
        input.request.kind !== "write" ||
        !input.request.key.startsWith("collection-")
      )
        return super.step(input, now);
      return super.step({ ...input, request: change(input.request) }, now);
    }
  }
  return (...made) => new Mutant(...made);
}

/** A broken replica that records 0 as the result of every operation in a batch from another node. */
class ForgetfulReplica extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (
      input.kind !== "peer" ||
      input.message.kind !== "decide" ||
      input.message.entry.key !== "collection-xown"
    )
      return super.step(input, now);
    const operations = input.message.operations.map((operation) => ({ ...operation, number: 0 }));
    return super.step({ ...input, message: { ...input.message, operations } }, now);
  }
}

/** A broken replica that takes the version of a patch, but not its changes. */
class CarelessReplica extends WrappedNode {
  readonly #store: Store;

  constructor(...made: Parameters<NodeFactory>) {
    super(...made);
    this.#store = made[1].store;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "decide" || input.message.patch === undefined)
      return super.step(input, now);
    const { key } = input.message.entry;
    const outline = this.#store.peek(slotOfKey(key), key, OUTLINE)?.value;
    const entry = { ...input.message.entry, value: outline ?? input.message.entry.value };
    return super.step({ ...input, message: { ...input.message, entry, patch: new Uint8Array(0) } }, now);
  }
}

/** A broken node whose deltas end with a wrong byte. The outline stays right, so no replica refuses them. */
function garblingDeltas(...made: Parameters<NodeFactory>): WrappedNode {
  const { store } = made[1];
  const changesSince = store.changesSince.bind(store);
  store.changesSince = (...args) => {
    const changes = changesSince(...args);
    const { bytes } = patchOfDelta(typeof changes === "object" ? changes.delta : new Uint8Array(0));
    // The record of a set or list ends with the length of its empty payload.
    const at = bytes.findLastIndex((byte) => byte !== 0);
    if (at >= 0) bytes[at]! ^= 1;
    return changes;
  };
  return new WrappedNode(...made);
}

/** A broken node that makes a revision expect the version that the node holds. */
class BlindReviser extends WrappedNode {
  readonly #store: Store;

  constructor(...made: Parameters<NodeFactory>) {
    super(...made);
    this.#store = made[1].store;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "client" || input.request.kind !== "write") return super.step(input, now);
    const { key, change } = input.request;
    if (change.type !== "edit" || change.operation !== "revise") return super.step(input, now);
    const by = this.#store.head(slotOfKey(key), key)?.version ?? change.by;
    return super.step({ ...input, request: { ...input.request, change: { ...change, by } } }, now);
  }
}

/** A broken replica that stores a write intent without its patch, so that a commit keeps the old members. */
class PatchlessParticipant extends WrappedNode {
  readonly #store: Store;

  constructor(...made: Parameters<NodeFactory>) {
    super(...made);
    this.#store = made[1].store;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "decide" || !isPartialIntent(input.message.entry))
      return super.step(input, now);
    const { entry } = input.message;
    const { before, patch } = readPrepared(entry.value);
    const open = this.#store.openCollection(slotOfKey(entry.key), entry.key);
    if (patch === undefined || open === undefined) return super.step(input, now);
    const value = repacked(entry.value, {
      patch: new Uint8Array(0),
      after: { ...before, value: outlineOf(open) },
    });
    return super.step({ ...input, message: { ...input.message, entry: { ...entry, value } } }, now);
  }
}

export const COLLECTION_MUTANTS: readonly Control[] = [
  {
    name: "patchless-intents",
    title: "a replica stores a write intent in place without its patch",
    overrides: { createNode: (...made) => new PatchlessParticipant(...made) },
    scenario: "collection-transactions",
    catches: ["collections are linearizable"],
  },
  {
    name: "blind-revisions",
    title: "a revision is applied without checking its version",
    overrides: { createNode: (...made) => new BlindReviser(...made) },
    scenario: "large-collections",
    catches: ["collections are linearizable", "no member is popped twice"],
  },
  {
    name: "skipped-patches",
    title: "a replica acknowledges a patch without applying it",
    overrides: { createNode: (...made) => new CarelessReplica(...made) },
    scenario: "large-collections",
    catches: ["collections are linearizable", "no member is popped twice", "a repeat answers the same count"],
  },
  {
    name: "garbled-deltas",
    title: "a hint, pull or write-back of a large collection carries other patches than were committed",
    overrides: { createNode: garblingDeltas },
    scenario: "large-collections",
    catches: ["collections are linearizable", "no member is popped twice", "a repeat answers the same count"],
  },
  {
    name: "repeated-edits",
    title: "a retried increment of a member is applied as a new one",
    overrides: {
      isFull: true,
      createNode: changingWrites((request) =>
        request.change.type === "edit" && request.change.operation === "increment"
          ? { ...request, opClient: request.opClient + request.attempt, attempt: 1 }
          : request,
      ),
    },
    scenario: "collections",
    catches: ["collections are linearizable"],
  },
  {
    name: "blind-pops",
    title: "a pop overwrites the set without checking its version",
    overrides: {
      isFull: true,
      createNode: changingWrites((request) =>
        request.change.type === "put" && request.key === "collection-xqueue"
          ? { ...request, change: { ...request.change, condition: "present" } }
          : request,
      ),
    },
    scenario: "collections",
    catches: ["no member is popped twice"],
  },
  {
    name: "forgotten-counts",
    title: "replicas do not record how many members an edit added or removed",
    overrides: { isFull: true, createNode: (...made) => new ForgetfulReplica(...made) },
    scenario: "collections",
    catches: ["a repeat answers the same count"],
  },
];
