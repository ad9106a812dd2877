// Callers that change hashes, sets and sorted sets with edits, and pop members as the Redis server does: by a
// reservation, a read and a compare-and-set. On full stores the collections are pinned. Invariants:
// 1. The changes and reads of each collection are linearizable.
// 2. No member is popped twice.
// 3. A retried edit answers the same count as its first attempt would have, even if it deleted the key.
//
// With transactions, they also commit revisions of two collections at once, as MULTI does.

import { checkKey, type KeyOperation } from "../../../cluster/linearizability.ts";
import { asciiText, utf8Bytes } from "../../../src/base/text/utf8.ts";
import { Collection } from "../../../src/core/collections/collection.ts";
import {
  fieldPayload,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  scorePayload,
} from "../../../src/core/collections/collection-format.ts";
import { revisionOf, revisionOfMembers } from "../../../src/core/collections/revision.ts";
import {
  byMembers,
  packSelection,
  parseSelected,
  ranksBetween,
} from "../../../src/core/collections/selection.ts";
import {
  type Change,
  type CollectionEdit,
  type TransactionItem,
  VALUE_FORMAT,
} from "../../../src/core/messages/values.ts";
import { asPinned } from "../../../src/core/shared/entry-metadata.ts";
import { UNDECIDED, Violation } from "../checkers/violation.ts";
import type { Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { REVISING_RECORD } from "../world/local-commits.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

const COLLECTION_KINDS = ["hash", "set", "sortedSet"] as const;
type CollectionKind = (typeof COLLECTION_KINDS)[number];

const CALLERS = 8;
const PAUSE_MS_MAX = 120;
/** Few members keep the search for a linearization small, and often leave a collection empty. */
const MEMBERS = ["a", "b", "c"];
/** Members outside the model. They make a collection large enough for stores to append patches to it. */
const BALLAST = Array.from({ length: 8 }, (_, index) => String(index).padStart(40, "~"));
/** The set whose members are each added once, and then popped. */
const QUEUE_KEY = "collection-xqueue";
/** The set to which each caller adds members of its own, and then removes them. */
const OWN_KEY = "collection-xown";
const PINNED = asPinned({ format: VALUE_FORMAT.text, value: NO_PAYLOAD }).value;

/** A collection in the model: each member's number, which is 0 in a set. */
type Members = Record<string, number>;

interface Call {
  readonly client: ClientProcess;
  readonly done: () => void;
}

export class CollectionCallers extends Callers {
  readonly #histories = new Map<CollectionKind, (KeyOperation<string> & { readonly text: string })[]>();
  readonly #popped = new Set<string>();
  readonly #isLarge: boolean;
  readonly #hasTransactions: boolean;
  #fresh = 0;

  constructor(world: World, isLarge = false, { hasTransactions = false } = {}) {
    super(world, "collector", "collections", 3);
    this.#isLarge = isLarge;
    this.#hasTransactions = hasTransactions;
    // These reads put the keys into the run's history, so that their replicas are compared at the end.
    for (const key of [...COLLECTION_KINDS.map(keyOf), QUEUE_KEY, OWN_KEY])
      this.read(this.clients[0]!, key, () => {});
    for (let each = 0; each < CALLERS; each++)
      this.later(PAUSE_MS_MAX, () => this.#next(this.clients[each % 3]!));
  }

  /** @throws {Violation} when a history has no linearization */
  check(): void {
    for (const [kind, operations] of this.#histories) {
      const verdict = checkKey(operations, textOf({}));
      if (verdict === "unknown") this.world.count(UNDECIDED);
      if (verdict !== "violated") continue;
      const story = operations.map(({ callMs, returnMs, text }) => `${callMs} to ${returnMs}: ${text}`);
      throw new Violation("collections are linearizable", `${kind}\n${story.join("\n")}`);
    }
  }

  #next(client: ClientProcess): void {
    const call = { client, done: () => this.later(PAUSE_MS_MAX, () => this.#next(client)) };
    const kind = this.chance.pick(COLLECTION_KINDS)!;
    const choice = this.chance.below(10);
    if (this.#isLarge && choice === 9)
      this.#write(client, keyOf(kind), this.#editOf(kind, "put", BALLAST, 2), call.done);
    else if (this.#hasTransactions && (choice === 0 || choice >= 6)) this.#transact(call);
    else if (choice < 4) this.#edit(call, kind);
    else if (choice < 5) this.#readAll(call, kind);
    else if (choice < 6) this.#popInHistory(call, kind);
    else if (choice < 8) this.#addAndPop(call);
    else this.#addAndRemove(call);
  }

  #edit({ client, done }: Call, kind: CollectionKind): void {
    const operation = this.chance.pick(
      kind === "set" ? (["put", "remove"] as const) : (["put", "remove", "increment"] as const),
    )!;
    const names = this.chance
      .shuffled(MEMBERS)
      .slice(0, operation === "increment" ? 1 : 1 + this.chance.below(3));
    const number = kind === "set" ? 0 : 1 + this.chance.below(3);
    const callMs = this.world.nowMs;
    this.#write(client, keyOf(kind), this.#editOf(kind, operation, names, number), (result) => {
      const apply = (members: Members): number => {
        const present = names.filter((name) => name in members).length;
        for (const name of names)
          if (operation === "remove") delete members[name];
          else members[name] = number + (operation === "put" ? 0 : (members[name] ?? 0));
        if (operation === "increment") return members[names[0]!]!;
        return operation === "put" ? names.length - present : present;
      };
      const text = `${operation} ${names} ${number}: ${JSON.stringify(result)}`;
      this.#note(kind, { callMs, result, text }, (members) => {
        const outcome = apply(members);
        return !result.ok || outcome === Number(result.outcome);
      });
      done();
    });
  }

  #readAll({ client, done }: Call, kind: CollectionKind): void {
    const callMs = this.world.nowMs;
    const select = packSelection(kind, byMembers(MEMBERS.map(utf8Bytes)), 0);
    const part = this.#isLarge ? ({ wantsVersion: true, select } as const) : {};
    this.call(client, { f: "get", key: keyOf(kind), read: "quorum", ...part }, (result) => {
      if (result.ok) {
        const text = textOf(membersOf(open(result.collection, kind)));
        this.#note(kind, { callMs, result, text: `read ${text}` }, (members) => textOf(members) === text);
      }
      done();
    });
  }

  #popInHistory({ client, done }: Call, kind: CollectionKind): void {
    const callMs = this.world.nowMs;
    this.#pop(client, keyOf(kind), kind, (name, result) => {
      if (name !== undefined && (!result.ok || result.outcome !== false))
        this.#note(kind, { callMs, result, text: `pop ${name}` }, (members) => {
          const isThere = name in members;
          delete members[name];
          return isThere;
        });
      done();
    });
  }

  /** Reads two collections. Then adds or removes a member of each, deletes it, or only checks it. */
  #transact({ client, done }: Call): void {
    const callMs = this.world.nowMs;
    const steps: { kind: CollectionKind; item: TransactionItem; before: Members; after: Members }[] = [];
    const commit = (): void => {
      const change = { type: "commit", items: steps.map(({ item }) => item) } as const;
      this.#write(client, `${REVISING_RECORD}${++this.#fresh}`, change, (result) => {
        const isRefused = result.ok && result.outcome !== true;
        this.count(isRefused ? "conflicts" : "transactions");
        for (const { kind, before, after } of isRefused ? [] : steps) {
          const text = `transaction ${textOf(before)} to ${textOf(after)}: ${JSON.stringify(result)}`;
          this.#note(kind, { callMs, result, text }, (members) => {
            const isAsRead = textOf(members) === textOf(before);
            for (const name of MEMBERS) delete members[name];
            Object.assign(members, after);
            return isAsRead;
          });
        }
        done();
      });
    };
    const read = (kind: CollectionKind, next?: CollectionKind): void => {
      const select = packSelection(kind, byMembers(MEMBERS.map(utf8Bytes)), 0);
      this.call(
        client,
        { f: "get", key: keyOf(kind), read: "quorum", wantsVersion: true, select },
        (found) => {
          if (!found.ok || found.collection === undefined) return done();
          const before = membersOf(open(found.collection, kind));
          steps.push({ kind, before, ...this.#itemOf(kind, before, found.version!) });
          if (next === undefined) commit();
          else read(next);
        },
      );
    };
    const [first, second] = this.chance.shuffled(COLLECTION_KINDS);
    read(first!, second);
  }

  #itemOf(kind: CollectionKind, before: Members, version: number): { item: TransactionItem; after: Members } {
    const check = {
      key: keyOf(kind),
      condition: "version",
      ifVersion: version,
      format: 0,
      expiresAt: 0,
    } as const;
    const choice = this.chance.below(12);
    if (choice < 3)
      return { item: { ...check, value: undefined, isRead: choice > 0 }, after: choice > 0 ? before : {} };
    const name = this.chance.pick(MEMBERS)!;
    const { [name]: old, ...others } = before;
    const number = kind === "set" ? 0 : 1;
    const records = [recordOf(kind, name, number)];
    const changes = old === undefined ? { removed: [], put: records } : { removed: records, put: [] };
    const { members } = revisionOfMembers(kind, changes, { version, expiresAt: 0 });
    return {
      item: { ...check, value: members, isRead: false },
      after: old === undefined ? { ...others, [name]: number } : others,
    };
  }

  #addAndPop({ client, done }: Call): void {
    const popped = (name: string | undefined, result: Settled): void => {
      if (name !== undefined && result.ok && result.outcome !== false) {
        if (this.#popped.has(name))
          throw new Violation("no member is popped twice", name, this.world.queue.count);
        this.#popped.add(name);
        this.count("pops");
      }
      done();
    };
    const add = this.#editOf("set", "put", [`m${++this.#fresh}`], 0);
    this.#write(client, QUEUE_KEY, add, () => this.#pop(client, QUEUE_KEY, "set", popped));
  }

  #addAndRemove({ client, done }: Call): void {
    const names = Array.from({ length: 1 + this.chance.below(3) }, () => `m${++this.#fresh}`);
    const checkCount = (what: string, result: Settled): void => {
      if (!result.ok || result.outcome === names.length) return;
      const message = `${what} of ${names} answered ${result.outcome}`;
      throw new Violation("a repeat answers the same count", message, this.world.queue.count);
    };
    this.#write(client, OWN_KEY, this.#editOf("set", "put", names, 0), (added) => {
      checkCount("adding", added);
      this.#write(client, OWN_KEY, this.#editOf("set", "remove", names, 0), (removed) => {
        if (added.ok) checkCount("removal", removed);
        done();
      });
    });
  }

  /** Tries once to remove the first member. Half of the attempts reserve the key first. */
  #pop(
    client: ClientProcess,
    key: string,
    kind: CollectionKind,
    then: (name: string | undefined, result: Settled) => void,
  ): void {
    const read = (): void =>
      this.call(client, { f: "get", key, read: "quorum", wantsVersion: true }, (found) => {
        if (!found.ok || found.collection === undefined) return then(undefined, found);
        const collection = open(found.collection, kind);
        const [rank] = modelledRanks(collection);
        if (rank === undefined) return then(undefined, found);
        const name = asciiText(collection.member(rank));
        collection.removeRanks(rank, rank + 1);
        const condition = { condition: "version", ifVersion: found.version! } as const;
        const put = { type: "put", ...collection.encode(), expiresAt: 0, ...condition } as const;
        const before = { format: put.format, value: found.collection, version: put.ifVersion };
        const revision = this.#isLarge ? revisionOf(before, put) : undefined;
        this.#write(client, key, revision ?? put, (result) => then(name, result));
      });
    if (this.chance.chance(0.5)) read();
    else this.#write(client, key, { type: "reserve", holdMs: 50 }, read);
  }

  #editOf(
    kind: CollectionKind,
    operation: CollectionEdit["operation"],
    names: readonly string[],
    number: number,
  ): Change {
    const members = packRecords(
      kind,
      names.map((name) => recordOf(kind, name, number)),
    );
    return {
      type: "edit",
      operation,
      members,
      by: number,
      ttlMs: 0,
      metadata: this.world.isFull ? PINNED : undefined,
    };
  }

  #write(client: ClientProcess, key: string, change: Change, then: (result: Settled) => void): void {
    this.call(client, { f: "write", key, change }, (result) => {
      if (change.type === "edit") this.count(result.ok ? "edits" : "edits failed");
      then(result);
    });
  }

  /** @param apply Changes the model, and returns whether the call's answer fits it. */
  #note(
    kind: CollectionKind,
    { callMs, result, text }: { callMs: number; result: Settled; text: string },
    apply: (members: Members) => boolean,
  ): void {
    if (!result.ok && result.applied === "no") return;
    const next = (state: string): string | undefined => {
      const members: Members = Object.fromEntries(JSON.parse(state));
      return apply(members) ? textOf(members) : undefined;
    };
    const returnMs = result.ok ? this.world.nowMs : Number.POSITIVE_INFINITY;
    this.#histories
      .set(kind, this.#histories.get(kind) ?? [])
      .get(kind)!
      .push({ callMs, returnMs, next, text });
  }
}

function keyOf(kind: CollectionKind): string {
  return `collection-x${kind}`;
}

function recordOf(kind: CollectionKind, name: string, number: number): MemberRecord {
  const field = fieldPayload(VALUE_FORMAT.number, utf8Bytes(String(number)));
  return [utf8Bytes(name), { hash: field, set: NO_PAYLOAD, sortedSet: scorePayload(number) }[kind]];
}

function open(value: Uint8Array | undefined, kind: CollectionKind): Collection {
  if (value === undefined) return Collection.empty(kind);
  const content = { format: VALUE_FORMAT.msgpack, value };
  const collection = parseSelected(content)?.found ?? Collection.open(content);
  if (collection === undefined)
    throw new Violation("collections are linearizable", "a damaged collection was read");
  return collection;
}

function modelledRanks(collection: Collection): number[] {
  return ranksBetween(0, collection.size).filter(
    (rank) => !BALLAST.includes(asciiText(collection.member(rank))),
  );
}

function membersOf(collection: Collection): Members {
  const numberAt = (rank: number): number =>
    collection.kind === "sortedSet"
      ? collection.score(rank)
      : Number(asciiText(collection.payload(rank).subarray(1)));
  return Object.fromEntries(
    modelledRanks(collection).map((rank) => [asciiText(collection.member(rank)), numberAt(rank)]),
  );
}

function textOf(members: Members): string {
  return JSON.stringify(Object.entries(members).sort());
}
