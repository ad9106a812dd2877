// The results of recent lists of calls, for their retries. The deduplication table records one number for
// each write. For a list that is the version of the proposal, under which its results are kept here.
//
// A client has one list of a key in flight, so its next list replaces them. Beyond the bound the oldest are
// dropped, and a retry that needs them fails as "maybe".

import type { DecidedOperation } from "../messages/replicas.ts";
import type { Entry } from "../messages/values.ts";

const BYTES_MAX = 16 * 1024 * 1024;
/** What one list takes on the heap, apart from its key and results. */
const OVERHEAD_BYTES = 400;

/** Stands for the version of an `async` list, of which a replica keeps the last results that it heard of. */
export const UNPROPOSED = 0;

type ListId = Pick<Entry, "key" | "opClient" | "opSeq">;

interface Kept {
  readonly opSeq: number;
  /** Each proposal of a list may have found another entry, and so have other results. */
  readonly byVersion: Map<number, Uint8Array>;
  bytes: number;
}

export class KeptResults {
  /** By client and key, oldest first. */
  readonly #lists = new Map<string, Kept>();
  #bytes = 0;

  /** Keeps a copy of the results. */
  keep({ key, opClient, opSeq }: ListId, version: number, results: Uint8Array): void {
    const name = `${opClient} ${key}`;
    const known = this.#lists.get(name);
    if (known !== undefined && known.opSeq > opSeq) return;
    this.#drop(name);
    const kept = known?.opSeq === opSeq ? known : { opSeq, byVersion: new Map(), bytes: 0 };
    kept.byVersion.set(version, new Uint8Array(results));
    kept.bytes += OVERHEAD_BYTES + key.length + results.length;
    this.#lists.set(name, kept);
    this.#bytes += kept.bytes;
    // Making room for many lists at once saves a search for the oldest in each call.
    if (this.#bytes <= BYTES_MAX) return;
    for (const oldest of this.#lists.keys()) {
      if (this.#bytes <= 0.9 * BYTES_MAX) break;
      this.#drop(oldest);
    }
  }

  find({ key, opClient, opSeq }: ListId, version: number): Uint8Array | undefined {
    const kept = this.#lists.size === 0 ? undefined : this.#lists.get(`${opClient} ${key}`);
    return kept?.opSeq === opSeq ? kept.byVersion.get(version) : undefined;
  }

  #drop(name: string): void {
    this.#bytes -= this.#lists.get(name)?.bytes ?? 0;
    this.#lists.delete(name);
  }
}

/** The operations as a node of the previous release knows them. */
export function withoutResults(operations: readonly DecidedOperation[]): readonly DecidedOperation[] {
  if (!operations.some(({ results }) => results)) return operations;
  return operations.map(({ results: _, ...operation }) => operation);
}
