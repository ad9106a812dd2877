// Callers that remove a few keys by tag, by prefix and with `clear`, while others keep changing them. Each
// key holds one number: as a counter, as a large value, or as a score in a sorted set that is stored as
// patches. A plain set begins a *lineage* at a new multiple of a million, and every other write adds at most
// 1.
//
// Invariants:
// 1. A lineage that began before a removal is not seen after it, in any write mode.
// 2. Each key's calls are linearizable, with a removal as a delete. So a removal spares later writes.

import { utf8Bytes } from "../../../src/base/text/utf8.ts";
import { Collection } from "../../../src/core/collections/collection.ts";
import {
  type MemberRecord,
  packRecords,
  scorePayload,
} from "../../../src/core/collections/collection-format.ts";
import {
  type Change,
  VALUE_FORMAT,
  type ValueFormat,
  type WriteMode,
} from "../../../src/core/messages/values.ts";
import { withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";
import { checkChanges } from "../checkers/changes.ts";
import { describeRecorded, History, type Recorded } from "../checkers/history.ts";
import { UNDECIDED, Violation } from "../checkers/violation.ts";
import type { Operation, Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

export const NO_SURVIVOR = "no write carries data past a removal";

const LINEAGE = 1_000_000;
const WRITERS = 5;
const PREFIX = "removed:";
const TAG = { hash: 7, text: utf8Bytes("removed") };
const MEMBER = utf8Bytes("n");
const BALLAST = Array.from({ length: 8 }, (_, index): MemberRecord => {
  return [utf8Bytes(String(index).padStart(40, "~")), scorePayload(0)];
});

interface Subject {
  readonly key: string;
  readonly kind: "counter" | "large" | "sortedSet";
  readonly isTagged: boolean;
}

interface Encoded {
  readonly format: ValueFormat;
  readonly value: Uint8Array;
}

/** A subject as a quorum read found it. */
interface Found extends Subject {
  readonly number: number;
  readonly version: number;
}

interface Turn {
  readonly client: ClientProcess;
  readonly done: () => void;
}

export class Removers extends Callers {
  /** Describes each write of a single key that has failed. */
  readonly failures: string[] = [];
  readonly #write: WriteMode;
  readonly #subjects: readonly Subject[];
  readonly #history = new History();
  readonly #byKey = new Map<string, Recorded[]>();
  #fresh = 0;

  constructor(world: World, write: WriteMode) {
    super(world, "remover", "removers", 3);
    this.#write = write;
    this.#subjects = [true, false, this.chance.chance(0.5)].map((isTagged, index) => ({
      key: `${PREFIX}${index}:${this.chance.below(1_000)}`,
      kind: this.chance.pick(["counter", "counter", "large", "sortedSet"] as const)!,
      isTagged,
    }));
    for (const { key } of this.#subjects) {
      this.#byKey.set(key, []);
      // This read puts the key into the run's history, so that its replicas are compared at the end.
      this.read(this.clients[0]!, key, () => {});
    }
    const pauseMsMax = this.chance.pick([30, 100])!;
    for (let each = 0; each < WRITERS; each++) this.#repeat(pauseMsMax, (turn) => this.#use(turn));
    for (let each = 0; each < 2; each++) this.#repeat(500, (turn) => this.#remove(turn));
  }

  /** Reads each key once more. @throws {Violation} when a key's history breaks an invariant */
  check(): void {
    for (const subject of this.#subjects) this.#find({ client: this.clients[0]!, done() {} }, subject);
    this.world.await("the removers' last reads", () => this.active === 0, 5_000);
    for (const [key, operations] of this.#byKey) {
      checkLineages(operations);
      if (this.#write !== "async" && checkChanges(key, operations)) this.world.count(UNDECIDED);
    }
  }

  #repeat(pauseMsMax: number, action: (turn: Turn) => void): void {
    const done = (): void => this.#repeat(pauseMsMax, action);
    this.later(pauseMsMax, () => action({ client: this.chance.pick(this.clients)!, done }));
  }

  #use(turn: Turn): void {
    const [subject, other] = this.chance.shuffled(this.#subjects) as [Subject, Subject];
    const common = { key: subject.key, write: this.#write };
    const choice = this.chance.below(12);
    if (choice < 1) {
      this.#set(turn, subject);
    } else if (choice < 4) {
      this.#find(turn, subject);
    } else if (choice < 5) {
      this.#find(turn, subject, (found) =>
        this.#change(turn, { type: "put", ...successorOf(found) }, [this.#swapOf(found)]),
      );
    } else if (choice < 7) {
      this.#find(turn, subject, (first) =>
        this.#find(turn, other, (second) => this.#commit(turn, [first, second])),
      );
    } else if (choice < 9 || subject.kind === "large") {
      this.#change(turn, { type: "touch", ttlMs: 0 }, [{ f: "touch", ...common, ttlMs: 0 }]);
    } else {
      this.#change(turn, incrementOf(subject), [{ f: "increment", ...common, by: 1 }]);
    }
  }

  #set(turn: Turn, subject: Subject): void {
    const number = ++this.#fresh * LINEAGE;
    const terms = { ttlMs: 0, condition: "none", ifVersion: 0 } as const;
    const effect = {
      f: "set",
      key: subject.key,
      write: this.#write,
      value: String(number),
      ...terms,
    } as const;
    this.#change(turn, { type: "set", ...encode(subject, number), ...terms }, [effect]);
  }

  #commit(turn: Turn, found: readonly Found[]): void {
    const items = found.map((each) => ({ key: each.key, isRead: false, ...successorOf(each) }));
    this.#change(
      turn,
      { type: "commit", items },
      found.map((each) => this.#swapOf(each)),
    );
  }

  #swapOf({ key, number }: Found): Operation {
    const values = { expected: String(number), value: String(number + 1) };
    return { f: "set", key, write: this.#write, ttlMs: 0, condition: "version", ...values };
  }

  /** Reads the subject. Ends the turn, unless the subject exists and `then` goes on with it. */
  #find({ client, done }: Turn, subject: Subject, then: (found: Found) => void = done): void {
    const operation = { f: "get", key: subject.key, read: "quorum", wantsVersion: true } as const;
    const end = this.#begin(client, [operation]);
    this.call(client, operation, (result) => {
      if (!result.ok || result.value === undefined) {
        end(result);
        return done();
      }
      const set =
        result.collection && Collection.open({ format: VALUE_FORMAT.msgpack, value: result.collection });
      const number = set === undefined ? Number(result.value) : set.score(set.size - 1);
      end({ ...result, value: String(number) });
      then({ ...subject, number, version: result.version! });
    });
  }

  #change({ client, done }: Turn, change: Change, effects: readonly Operation[]): void {
    const key = change.type === "commit" ? recordKeyOf(`r${++this.#fresh}`) : effects[0]!.key;
    const end = this.#begin(client, effects);
    this.call(client, { f: "write", key, change, write: this.#write }, (result) => {
      if (result.ok && result.outcome !== false) this.count(`${change.type} beside removals`);
      if (!result.ok && change.type !== "commit")
        this.failures.push(`${change.type} ${key}: ${result.message}`);
      end(result);
      done();
    });
  }

  #remove({ client, done }: Turn): void {
    const by = this.chance.pick(["tag", "prefix", "clear"] as const)!;
    const subjects = this.#subjects.filter(({ isTagged }) => isTagged || by !== "tag");
    const end = this.#begin(
      client,
      subjects.map(({ key }) => ({ f: "clear", key, write: "quorum" })),
    );
    const ended = (result: Settled): void => {
      if (result.ok) this.count(`removals by ${by}`);
      end(result.ok ? { ...result, outcome: true } : result);
      for (const subject of subjects)
        this.#find({ client, done: () => this.#set({ client, done() {} }, subject) }, subject);
      done();
    };
    const names = by === "tag" ? { tags: [TAG], prefixes: [] } : { tags: [], prefixes: [PREFIX] };
    const step = (version: number, then: (result: Settled) => void): void =>
      this.call(client, { f: "invalidateMany", key: "", ...names, version }, then);
    const secondStep = (first: Settled): void => {
      // An application's event loop can be busy between the steps.
      if (first.ok)
        this.world.queue.after(this.chance.pick([0, 0, 30, 200])!, () => step(Number(first.outcome), ended));
      else ended(first);
    };
    for (let each = 0; each < WRITERS; each++) this.later(4, () => this.#use({ client, done() {} }));
    if (by === "clear") this.call(client, { f: "clear", key: "", write: "quorum" }, ended);
    else step(0, secondStep);
  }

  /** Records the start of a call's effect on each key. Returns the function that records its end. */
  #begin({ host }: ClientProcess, effects: readonly Operation[]): (result: Settled) => void {
    const history = this.#history;
    const begun = effects.map((each) =>
      history.begin(`${host} ${history.operations.length}`, host, each, this.world.nowMs),
    );
    for (const each of begun) this.#byKey.get(each.operation.key)!.push(each);
    return (result) => {
      for (const each of begun) history.end(each, result, this.world.nowMs);
    };
  }
}

function checkLineages(operations: readonly Recorded[]): void {
  const done = operations.filter(({ type }) => type === "ok");
  for (const read of done.filter(({ operation, value }) => operation.f === "get" && value !== undefined)) {
    const first = String(Number(read.value) - (Number(read.value) % LINEAGE));
    const set = done.find(({ operation }) => operation.f === "set" && operation.value === first);
    if (set === undefined) continue;
    const removal = done.find(
      ({ operation, callMs, returnMs }) =>
        operation.f === "clear" && callMs > set.returnMs && returnMs < read.callMs,
    );
    if (removal !== undefined)
      throw new Violation(NO_SURVIVOR, [set, removal, read].map(describeRecorded).join("\n"));
  }
}

function encode({ kind, isTagged }: Subject, number: number): Encoded {
  const encoded: Encoded =
    kind === "sortedSet"
      ? {
          format: VALUE_FORMAT.msgpack,
          value: packRecords(kind, [...BALLAST, [MEMBER, scorePayload(number)]]),
        }
      : { format: VALUE_FORMAT.text, value: utf8Bytes(String(number).padEnd(kind === "large" ? 1_500 : 0)) };
  return isTagged ? { format: VALUE_FORMAT.msgpack, value: tagged(encoded) } : encoded;
}

function tagged({ format, value }: Encoded): Uint8Array {
  return withMetadata(value, format, { staleMs: 0, loadMs: 0, tags: [TAG] });
}

function successorOf(found: Found): Omit<Extract<Change, { type: "put" }>, "type"> {
  return { ...encode(found, found.number + 1), expiresAt: 0, condition: "version", ifVersion: found.version };
}

function incrementOf({ kind, isTagged }: Subject): Change {
  const metadata = isTagged && { metadata: tagged({ format: VALUE_FORMAT.text, value: utf8Bytes("") }) };
  if (kind !== "sortedSet") return { type: "increment", by: 1, ttlMs: 0, ...metadata };
  const members = packRecords(kind, [[MEMBER, scorePayload(1)]]);
  return { type: "edit", operation: "increment", members, by: 1, ttlMs: 0, metadata: undefined, ...metadata };
}
