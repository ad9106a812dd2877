// A set of keys that keeps only a 48-bit fingerprint of each. A `Set` of a large slot's keys would hold their
// text on the heap, and stall the node each time it doubles. With a million keys, one absent key in 280
// million seems to be present.

import { crc16 } from "../../base/hashing/hash.ts";
import type { Store } from "../store/store.ts";

/** The top 14 bits select a bucket. A million keys then have about 60 in each. */
const BUCKET_SPAN = 2 ** 34;

export class KeyFingerprints {
  readonly #store: Pick<Store, "hashOf">;
  readonly #buckets = new Map<number, number[]>();

  constructor(store: Pick<Store, "hashOf">) {
    this.#store = store;
  }

  add(key: string): void {
    const fingerprint = this.#fingerprintOf(key);
    const bucket = this.#buckets.get(bucketOf(fingerprint));
    if (bucket === undefined) this.#buckets.set(bucketOf(fingerprint), [fingerprint]);
    else bucket.push(fingerprint);
  }

  has(key: string): boolean {
    const fingerprint = this.#fingerprintOf(key);
    return this.#buckets.get(bucketOf(fingerprint))?.includes(fingerprint) ?? false;
  }

  #fingerprintOf(key: string): number {
    return this.#store.hashOf(key) * 2 ** 16 + crc16(key);
  }
}

function bucketOf(fingerprint: number): number {
  return Math.floor(fingerprint / BUCKET_SPAN);
}
