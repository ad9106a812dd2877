// Pinned keys that fill the quota of small stores, and commits of many of them in batches, as a Redis script
// makes them. Invariant: the keys hold what the last commit left, and a commit changes all its keys or none.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { utf8Bytes } from "../../../src/base/text/utf8.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import { type TransactionItem, VALUE_FORMAT } from "../../../src/core/messages/values.ts";
import { asPinned } from "../../../src/core/shared/entry-metadata.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";
import { Violation } from "../checkers/violation.ts";
import type { Operation, Settled, SpecialOperation } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { NodeProcess } from "../world/node-process.ts";
import type { World } from "../world/world.ts";

export const STORE_BYTES = 768 * 1024;
export const ALL_OR_NOTHING = "a commit changes all its keys or none";
export const STAYS_USABLE = "a store full of unevictable entries stays usable";

const BATCH_KEYS = 8;
const CALL_MS_MAX = 5_000;
const COMMIT_MS_MAX = 90_000;

type Values = ReadonlyMap<string, string | undefined>;

export interface Commit {
  readonly values: Values;
  reply: ClientReply | undefined;
}

export function isPinnedKey(key: string): boolean {
  return key.startsWith("pinned-");
}

export class PinnedKeys {
  readonly #world: World;
  readonly #client: ClientProcess;
  readonly #valueBytes: number;
  readonly #values = new Map<string, string | undefined>();
  #serial = 0;

  constructor(world: World, valueBytes: number) {
    this.#world = world;
    this.#client = world.startClient("c1");
    this.#valueBytes = valueBytes;
  }

  /** The keys that have a value. */
  get keys(): readonly string[] {
    return [...this.#values.keys()].filter((key) => this.#values.get(key) !== undefined);
  }

  /** Makes the calls together, and waits for their results. */
  call(operations: readonly (Operation | SpecialOperation)[]): readonly Settled[] {
    const results: Settled[] = [];
    let left = operations.length;
    for (const [index, operation] of operations.entries())
      this.#client.call(operation, CALL_MS_MAX, (result) => {
        results[index] = result;
        left--;
      });
    this.#world.await("the calls to settle", () => left === 0, 2 * CALL_MS_MAX);
    return results;
  }

  /** Adds keys until the quota refuses one. */
  fill(): void {
    for (let isFull = false; !isFull; ) {
      const sets = Array.from({ length: 16 }, () => setOf(`pinned-${this.#serial}`, this.#newValue()));
      for (const [index, { ok }] of this.call(sets).entries()) {
        if (ok) this.#values.set(sets[index]!.key, sets[index]!.value);
        else isFull = true;
      }
    }
  }

  /** Starts a commit on the node that deletes the keys, or gives them new values of the same size. */
  commit(node: NodeProcess, keys: readonly string[], isDelete: boolean): Commit {
    const values = new Map(keys.map((key) => [key, isDelete ? undefined : this.#newValue()]));
    const commit: Commit = { values, reply: undefined };
    const items = [...values].map(itemOf);
    const batchStarts = [...items.keys()].filter((index) => index % BATCH_KEYS === 0);
    const change = { type: "commit", items, isLocal: true, batchStarts } as const;
    const key = this.#ownRecord(node);
    const begunAt = node.loop.now.monoMs;
    const operation = {
      opClient: 1,
      opSeq: this.#serial,
      attempt: 1,
      begunAt,
      notAfter: begunAt + COMMIT_MS_MAX,
    };
    node.ask(
      { kind: "write", id: 1, key, change, write: "quorum", isDecidedHere: false, ...operation },
      (reply) => {
        commit.reply = reply;
      },
    );
    return commit;
  }

  /** Reads all keys. @throws {Violation} unless they show the whole commit or none of it, as it replied */
  check({ values, reply }: Commit = { values: new Map(), reply: undefined }): void {
    const keys = [...this.#values.keys()];
    const reads = this.call(keys.map((key) => ({ f: "get", key, read: "quorum" })));
    const found = new Map(reads.map((read, index) => [keys[index]!, read.ok ? read.value : read.code]));
    const isUnknown = reply === undefined || (reply.kind === "failed" && reply.applied === "maybe");
    const isApplied = isUnknown
      ? [...values].some(([key, value]) => found.get(key) === value)
      : reply.kind === "written" && reply.outcome === true;
    if (isApplied) for (const [key, value] of values) this.#values.set(key, value);
    const wrong = keys.find((key) => found.get(key) !== this.#values.get(key));
    if (wrong === undefined) return;
    const text = `${wrong} reads ${found.get(wrong)?.trim()}, not ${this.#values.get(wrong)?.trim()}, after ${JSON.stringify(reply)}`;
    throw new Violation(values.has(wrong) ? ALL_OR_NOTHING : "no acknowledged write lost", text);
  }

  /** @throws {Violation} unless a plain set, and an update and a delete of pinned keys, succeed */
  checkUsable(): void {
    const [updated, deleted] = this.keys as [string, string];
    const value = this.#newValue();
    const deletion = { f: "delete", key: deleted, write: "quorum" } as const;
    const results = this.call([setOf("plain", value), setOf(updated, value), deletion]);
    if (results.some(({ ok }) => !ok)) throw new Violation(STAYS_USABLE, JSON.stringify(results));
    this.#values.set(updated, value).set(deleted, undefined);
  }

  #newValue(): string {
    return `v${this.#serial++}`.padEnd(this.#valueBytes);
  }

  #ownRecord({ ringId, id }: NodeProcess): string {
    for (;;) {
      const key = recordKeyOf(String(this.#serial++));
      if (this.#world.rings.get(ringId)!.ownerOf(slotOfKey(key)) === id) return key;
    }
  }
}

function setOf(key: string, value: string): Extract<Operation, { f: "set" }> {
  return { f: "set", key, value, write: "quorum", ttlMs: 0, condition: "none" };
}

function itemOf([key, text]: readonly [string, string | undefined]): TransactionItem {
  const content =
    text === undefined
      ? ({ value: undefined, format: 0 } as const)
      : asPinned({ value: utf8Bytes(text), format: VALUE_FORMAT.text });
  return { key, condition: "none", ifVersion: 0, isRead: false, expiresAt: 0, ...content };
}
