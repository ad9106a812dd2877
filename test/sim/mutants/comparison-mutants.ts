// Mutants of the comparison of slots by fingerprints. `controls.ts` lists them.

import { FINGERPRINT_BYTES, type Fingerprints } from "../../../src/core/store/fingerprints.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { ObservedStore } from "../world/observed-store.ts";
import type { Control } from "./controls.ts";
import { changingMessages } from "./purge-mutants.ts";

const STALE = ["convergence", "no acknowledged write lost", "an invalidated entry never returns"];

/** A broken store in which all versions of a key have the same fingerprint. */
class CollidingStore extends ObservedStore {
  override *fingerprints(...range: Parameters<Store["fingerprints"]>): Generator<Fingerprints, void> {
    for (const batch of super.fingerprints(...range)) {
      for (let at = 0; at < batch.bytes.length; at += FINGERPRINT_BYTES) batch.bytes.fill(0, at + 4, at + 12);
      yield batch;
    }
  }
}

export const COMPARISON_MUTANTS: readonly Control[] = [
  {
    name: "whole-slots",
    title: "a node lists no fingerprints, so one differing key brings its whole slot",
    overrides: {
      createNode: changingMessages((message) => {
        if (message.kind !== "pull") return message;
        const { listing: _, ...unlisted } = message;
        return { ...unlisted, digests: message.digests.map(({ sum }) => ({ sum, count: 0 })) };
      }),
    },
    scenario: "old-snapshots",
    catches: ["only changes are copied"],
  },
  {
    name: "colliding-fingerprints",
    title: "a fingerprint does not tell the versions of a key apart",
    overrides: { Store: CollidingStore },
    scenario: "old-snapshots",
    catches: STALE,
  },
  {
    name: "unchecked-digests",
    title: "a source confirms every slot of a digest check",
    overrides: {
      createNode: changingMessages((message) =>
        message.kind === "digestReply" ? { ...message, same: message.same.map(() => 0xff) } : message,
      ),
    },
    scenario: "faulty-steps",
    catches: STALE,
  },
  {
    name: "unnamed-keys",
    title: "a source does not name the listed keys that it lacks",
    overrides: {
      isFull: true,
      tombstoneShare: 0,
      createNode: changingMessages((message) =>
        message.kind === "pulledSlots" ? { ...message, unmatched: new Uint8Array(0) } : message,
      ),
    },
    scenario: "old-snapshots",
    catches: STALE,
  },
];
