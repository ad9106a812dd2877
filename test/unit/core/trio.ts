// A test harness with one real coordinator (`a`) and real replicas, but no other parts of a node. Messages
// are delivered at once, unless the test holds them back or drops them. Time passes only when the test
// advances it.

import { assertNever } from "../../../src/base/assert.ts";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { Coordinator } from "../../../src/core/coordinator/coordinator.ts";
import { unpackVersions } from "../../../src/core/eviction/packed-keys.ts";
import type { PeerMessage } from "../../../src/core/messages/message.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ClearRequest, WriteRequest } from "../../../src/core/messages/requests.ts";
import type { Change, Entry, WriteMode } from "../../../src/core/messages/values.ts";
import { answerVersionQuery } from "../../../src/core/read/read-confirmations.ts";
import type { Now } from "../../../src/core/state-machine.ts";
import { BATCH_SEQ_MIN } from "../../../src/core/store/entry.ts";
import { FIRST_TRY } from "../../support/first-try.ts";
import { at, type FixtureOptions, makeFixture, SELF } from "./fixture.ts";

type Fixture = ReturnType<typeof makeFixture>;

/** The fields of a write request that a test may override in {@link Trio.write}. */
type WriteOver = Partial<Omit<WriteRequest, "kind" | "id">>;

/** A coordinator (member `a`) and its replicas. By default every member is a replica of every key. */
export class Trio {
  readonly nodes = new Map<string, Fixture>();
  readonly coordinator: Coordinator;
  /** Messages to members in `lost` are dropped. Those to members in `held` wait for {@link Trio.release}. */
  readonly lost = new Set<string>();
  readonly held = new Set<string>();
  /** Messages for which this is true are lost as well. */
  isLost: (to: MemberId, message: PeerMessage) => boolean = () => false;
  readonly waiting: { readonly to: MemberId; readonly message: PeerMessage }[] = [];
  /** Everything that was sent, in order. */
  readonly sent: { readonly to: MemberId; readonly message: PeerMessage }[] = [];
  readonly replies: ClientReply[] = [];
  isBehind = false;
  /** Whether writes are batched until {@link Trio.deliver}, like writes that arrive in one network frame. */
  isGathering = false;
  hasLease = true;
  readonly #hashes: Hashes;
  #nowMs = 1_000;
  #lastId = 0;
  #lastSeq = 0;

  constructor(
    hashes: Hashes,
    members: readonly string[] = ["a", "b", "c"],
    { defaultWrite = "quorum", ...options }: Omit<FixtureOptions, "self"> & { defaultWrite?: WriteMode } = {},
  ) {
    this.#hashes = hashes;
    for (const id of members) {
      this.nodes.set(id, makeFixture(hashes, members, { ...options, self: id as MemberId }));
    }
    const { a } = this;
    const grantsLease = (id: MemberId): boolean => a.usable.has(id) || a.change.ended.includes(id);
    this.coordinator = new Coordinator(
      {
        ...a,
        defaultWrite,
        keyChanges: { acknowledged: () => {} },
        isBusy: () => a.busy.isBusy,
        isRefusing: (member) => a.change.ended.includes(member),
        origin: 1,
        originOf: (member) => (member === SELF ? 1 : member.charCodeAt(0)),
        nextOperation: () => ({ opClient: 1, opSeq: BATCH_SEQ_MIN + ++this.#lastSeq }),
      },
      {
        isBehind: () => this.isBehind,
        writeObstacle: () => undefined,
        readObstacle: () => (this.a.change.isTimeKnown ? undefined : "not compared"),
        hasLease: () => this.hasLease,
        readLeases: { isHeld: (slot) => a.ring.preferenceList(slot).every(grantsLease), ageMs: () => 0 },
        valueBytesMax: 1_000_000,
        collectionBytesMax: 1_000_000,
      },
      a.nextId,
    );
    a.own.call = (...request) => this.coordinator.call(...request);
  }

  get a(): Fixture {
    return this.node("a");
  }

  get now(): Now {
    return at(this.#nowMs);
  }

  node(id: string): Fixture {
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`No member ${id}`);
    return node;
  }

  /** A key whose preference list begins with these members. */
  keyOf(...list: readonly string[]): string {
    for (let index = 0; ; index++) {
      const key = `key${index}`;
      const actual = this.a.ring.preferenceList(slotOfKey(key));
      if (list.every((id, place) => actual[place] === id)) return key;
    }
  }

  /** Puts an entry directly into a member's store, bypassing replication. */
  put(member: string, entry: Entry): void {
    this.node(member).store.merge(slotOfKey(entry.key), entry, this.now.wallMs);
  }

  entryIn(member: string, key: string): Entry | undefined {
    return this.node(member).store.peek(slotOfKey(key), key);
  }

  write(key: string, change: Change, over: WriteOver = {}): number {
    const id = ++this.#lastId;
    const operation = { opClient: 7, opSeq: ++this.#lastSeq, ...FIRST_TRY } as const;
    const request = { kind: "write", id, key, change, write: "quorum", ...operation, ...over } as const;
    this.coordinator.write(request, { type: "client", client: 1, id }, false, this.now);
    if (!this.isGathering) this.deliver();
    return id;
  }

  get(key: string, read: "one" | "quorum" | "any" = "quorum", notAfter = 0): number {
    const id = ++this.#lastId;
    const request = { kind: "get", id, key, read, want: "value", notAfter } as const;
    this.coordinator.reads.get(request, { type: "client", client: 1, id }, this.now);
    this.deliver();
    return id;
  }

  clear(key: string, over: Partial<ClearRequest> = {}): number {
    const id = ++this.#lastId;
    const operation = { opClient: 7, opSeq: ++this.#lastSeq, attempt: 1, notAfter: 0, begunAt: 0 } as const;
    const request = { kind: "clear", id, slots: [slotOfKey(key)], ...operation, ...over } as const;
    this.coordinator.removals.clear(request, { type: "client", client: 1, id }, this.now);
    this.deliver();
    return id;
  }

  reply(id: number): ClientReply | undefined {
    return this.replies.find((reply) => "id" in reply && reply.id === id);
  }

  /** Disconnects the member: messages in flight to it are dropped, and it receives no further ones. */
  lose(member: string): void {
    this.a.usable.delete(member);
    for (let index = this.waiting.length - 1; index >= 0; index--) {
      if (this.waiting[index]!.to === member) this.waiting.splice(index, 1);
    }
    this.coordinator.memberLost(member as MemberId, this.now);
    this.deliver();
  }

  /** Restarts the member with an empty store, and treats it as if it had finished copying its slots. */
  restart(member: string): void {
    const members = [...this.nodes.keys()];
    const { ring } = this.a;
    const replicas = ring.preferenceList(slotOfKey("k")).length;
    this.nodes.set(member, makeFixture(this.#hashes, members, { replicas, self: member as MemberId }));
    this.coordinator.memberRestarted(member as MemberId, this.now);
    this.deliver();
  }

  /** Delivers the messages that were held back for a member, and stops holding them back. */
  release(member: string): void {
    this.held.delete(member);
    const due = this.waiting.filter(({ to }) => to === member);
    for (const one of due) {
      this.waiting.splice(this.waiting.indexOf(one), 1);
      this.#answer(one.to, one.message);
    }
    this.deliver();
  }

  /** Lets time pass in steps of 5 ms. */
  run(ms: number): void {
    const untilMs = this.#nowMs + ms;
    while (this.#nowMs < untilMs) {
      this.#nowMs = Math.min(untilMs, this.#nowMs + 5);
      this.coordinator.tick(this.now);
      this.a.transactions.tick(this.now);
      this.deliver();
    }
  }

  /** Delivers all messages that are neither dropped nor held back, and the replies to them. */
  deliver(): void {
    this.coordinator.flush(this.now);
    for (let effects = this.a.outbox.take(); effects.length > 0; effects = this.a.outbox.take()) {
      for (const effect of effects) {
        if (effect.kind === "reply") this.replies.push(effect.message);
        if (effect.kind !== "send" || effect.path !== "peer") continue;
        const { to, message } = effect;
        this.sent.push({ to, message });
        if (this.lost.has(to) || this.isLost(to, message)) continue;
        if (this.held.has(to)) this.waiting.push({ to, message });
        else this.#answer(to, message);
      }
      this.coordinator.flush(this.now);
    }
  }

  #answer(from: MemberId, message: PeerMessage): void {
    const { coordinator, now } = this;
    const { acceptor, replica, transactions } = this.node(from);
    switch (message.kind) {
      case "read":
        coordinator.readReplied(from, replica.read(message), now);
        return;
      case "versionQuery":
        coordinator.versionsReplied(from, answerVersionQuery(message, this.node(from)), now);
        return;
      case "replicate": {
        const reply = replica.replicate(message, SELF, now);
        if (!this.a.hints.replicated(from, reply, now)) coordinator.replicated(from, reply, now);
        return;
      }
      case "promise":
        coordinator.readReplied(from, acceptor.promise(message, now), now);
        return;
      case "decide":
        coordinator.replicated(from, acceptor.decide(message, SELF, now), now);
        return;
      case "clearReplica": {
        const reply = replica.clear(message, now);
        if (!this.a.hints.clearReplied(from, reply, now)) coordinator.clearReplied(from, reply, now);
        return;
      }
      case "pendingCutoff":
        this.node(from).cutoffs.received(message, now);
        return;
      case "settle":
        transactions.settle(message, now);
        return;
      case "absenceQuery": {
        const cause = replica.explainAbsence(message);
        coordinator.absenceReplied(from, { kind: "absenceReply", id: message.id, cause }, now);
        return;
      }
      case "purged":
        for (const purged of unpackVersions(message.versions)) this.node(from).store.applyPurge(purged, true);
        return;
      case "revokeLeases": {
        const leftMs = this.node(from).grants.revokeForRemoval(message, now);
        coordinator.leasesRevoked(from, { kind: "leasesRevoked", id: message.id, leftMs }, now);
        return;
      }
      case "forward":
      case "catchUpReply":
        return;
      default:
        assertNever(message as never);
    }
  }
}

/** A plain `set`. */
export function setTo(text: string, over: Partial<Extract<Change, { type: "set" }>> = {}): Change {
  const value = new TextEncoder().encode(text);
  return { type: "set", value, format: 1, ttlMs: 0, condition: "none", ifVersion: 0, ...over };
}

/** The text of a `got` reply; `undefined` for a miss. Throws for anything else. */
export function textOf(reply: ClientReply | undefined): string | undefined {
  if (reply?.kind !== "got")
    throw new Error(`Expected an answer to a get, received ${JSON.stringify(reply)}`);
  return reply.found ? new TextDecoder().decode(reply.value) : undefined;
}
