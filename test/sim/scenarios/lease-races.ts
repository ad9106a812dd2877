// Directed races of the read lease. Random faults rarely reach these rules, because other repairs come first.
// In each race a first replica misses acknowledged writes, and only one rule keeps it from answering alone.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { utf8Bytes } from "../../../src/base/text/utf8.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import type { WriteRequest } from "../../../src/core/messages/requests.ts";
import { VALUE_FORMAT } from "../../../src/core/messages/values.ts";
import { ACTIVE_WRITER_MS, HEARTBEAT_MS, READ_LEASE_MS } from "../../../src/core/shared/failover-timing.ts";
import { Violation } from "../checkers/violation.ts";
import type { Scenario } from "../runner/run-seed.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";

const KEYS = 40;
const [OLD, NEW] = [utf8Bytes("old value"), utf8Bytes("new")];
const WRITES: readonly Message["kind"][] = ["replicate", "decide"];
const HEARTBEATS: readonly Message["kind"][] = ["ping", "pong", "leasePing", "leasePong"];

export const LEASE_RACES: readonly Scenario[] = [
  race("late-grant", "A grant arrives after its lease has run out", (race) => {
    const grants: (() => void)[] = [];
    race.world.connections.maybeHold = ({ source, target, messages, deliver }) => {
      if (source !== race.coordinator || target !== race.first) return false;
      if (messages.some(({ kind }) => WRITES.includes(kind))) return true;
      return messages.some(({ kind }) => kind === "leasePong") && grants.push(deliver) > 0;
    };
    race.world.run(HEARTBEAT_MS);
    race.overwrite();
    for (const deliver of grants) deliver();
    race.readFor(20);
  }),
  race("retried-write", "Writes that wait for a lease are retried on another replica", (race) => {
    race.world.connections.reset(race.world.node(race.first));
    race.world.run(0.5);
    race.world.cut([race.first], race.others);
    const begunAt = race.world.node(race.others[1]!).loop.now.monoMs;
    race.keys.forEach((key, index) => void race.set(race.coordinator, key, NEW, { opSeq: KEYS + index + 1 }));
    // Until then, the retry would be forwarded to the first coordinator.
    race.world.run(ACTIVE_WRITER_MS + 10);
    race.overwrite(race.others[1], { attempt: 2, begunAt });
    race.readFor(20);
  }),
  race(
    "new-process",
    "A coordinator restarts while its lease runs, and cannot reach the first replica",
    (race) => {
      race.world.cut([race.first], [race.coordinator]);
      race.world.crash(race.coordinator);
      race.world.startNode(race.coordinator, { seeds: [race.world.node(race.others[1]!).address] });
      race.loseUnless((kind) => HEARTBEATS.includes(kind));
      race.overwrite();
      race.readFor(20);
    },
    5,
  ),
  race(
    "unknown-restart",
    "A coordinator loses its hints in a restart of which the others say nothing",
    (race) => {
      race.loseUnless((kind) => !WRITES.includes(kind));
      race.overwrite();
      race.loseUnless((kind) => [...HEARTBEATS, "catchUp", "catchUpReply"].includes(kind));
      race.world.crash(race.coordinator);
      race.world.restart(race.coordinator);
      race.readFor(1_000);
    },
  ),
  race("restarted-majority", "Both other replicas restart with writes that the first has missed", (race) => {
    race.loseUnless((kind) => !WRITES.includes(kind));
    race.overwrite();
    for (const id of race.others) race.world.crash(id);
    for (const id of race.others) race.world.restart(id);
    race.readFor(1_000);
  }),
  race("former-grantor", "A join takes slots from a coordinator that cannot deliver its hints", (race) => {
    const { world, first } = race;
    race.loseUnless((kind) => !WRITES.includes(kind));
    race.overwrite();
    const before = world.node(first).ringId;
    world.startNode("n4");
    world.await("the new ring", () => world.node(first).ringId !== before, 30_000);
    race.readFor(1_000);
  }),
  race("large-write", "A large write is still on its way when its lease would return", (race) => {
    race.loseUnless((kind) => !WRITES.includes(kind));
    race.keys.length = 4;
    race.overwrite(race.coordinator, {}, 900_000);
    race.world.run(READ_LEASE_MS);
    race.readFor(300);
  }),
  race("suspended", "The first replica's machine is paused with its monotonic clock", (race) => {
    const wake = race.world.sleep([race.first], "paused");
    race.world.run(2_000);
    race.world.connections.maybeHold = ({ source, target, messages }) =>
      messages.some(({ kind }) =>
        kind === "leasePing"
          ? source === race.first && target === race.coordinator
          : WRITES.includes(kind) && target === race.first,
      );
    wake();
    race.world.run(200);
    race.overwrite();
    race.readFor(20);
  }),
];

function race(name: string, title: string, script: (race: Race) => void, replicas = 3): Scenario {
  return {
    name: `lease-${name}`,
    title: `${title}: no default read is stale.`,
    run(make, seed) {
      const world = make({ isFull: false, hasDefaultReaders: false, node: { replicas } });
      world.bootCluster(replicas);
      script(new Race(world, prngFor(seed, "scenario").shuffled([...world.nodes.keys()])));
    },
  };
}

/** Keys with the value `OLD`, and their first replica, which has just renewed its leases. */
class Race {
  readonly world: World;
  readonly first: string;
  readonly others: readonly string[];
  readonly coordinator: string;
  keys: string[] = [];

  constructor(world: World, [first, ...others]: readonly string[]) {
    this.world = world;
    this.first = first!;
    this.others = others;
    this.coordinator = others[0]!;
    const ring = world.node(this.first).view!.ring!;
    for (let index = 0; this.keys.length < KEYS; index++)
      if (ring.ownerOf(slotOfKey(`k${index}`)) === (first as MemberId)) this.keys.push(`k${index}`);
    this.keys.forEach((key, index) => void this.set(this.first, key, OLD, { opSeq: index + 1 }));
    world.run(100);
    this.#get(this.keys[0]!, () => {});
    world.run(1_000);
    // A race then has the whole lease to run in.
    let isRenewed = false;
    world.connections.maybeHold = ({ target, messages }) => {
      isRenewed ||= target === first && messages.some(({ kind }) => kind === "leasePong");
      return false;
    };
    for (let ms = 0; !isRenewed && ms < HEARTBEAT_MS; ms++) world.run(1);
    const aloneCount = (): number => world.node(this.first).status!.paths!.reads.local;
    const before = aloneCount();
    this.#get(this.keys[0]!, () => {});
    world.run(2);
    if (aloneCount() === before) throw new Violation("availability", `${first} holds no lease`);
  }

  /** From now on, a frame reaches the first replica only if all its messages pass. */
  loseUnless(passes: (kind: Message["kind"]) => boolean): void {
    this.world.connections.maybeHold = ({ target, messages }) =>
      target === this.first && !messages.every(({ kind }) => passes(kind));
  }

  /** Gives every key a new value, and goes on with those whose writes are acknowledged first. */
  overwrite(coordinator = this.coordinator, over: Partial<WriteRequest> = {}, bytes = 0): void {
    const value = bytes > 0 ? new Uint8Array(bytes) : NEW;
    const writes = this.keys.map((key, index) =>
      this.set(coordinator, key, value, { opSeq: KEYS + index + 1, ...over }),
    );
    for (let ms = 0; !writes.some((isAcknowledged) => isAcknowledged()); ms++) {
      if (ms > 2_000) throw new Violation("availability", `${coordinator} has acknowledged no write`);
      this.world.run(1);
    }
    this.world.run(5);
    this.keys = this.keys.filter((_, index) => writes[index]!());
  }

  /** Starts a write, which is repeated while refused. The result says whether it is acknowledged. */
  set(node: string, key: string, value: Uint8Array, over: Partial<WriteRequest>): () => boolean {
    const change = {
      type: "set",
      value,
      format: VALUE_FORMAT.text,
      ttlMs: 0,
      condition: "none",
      ifVersion: 0,
    } as const;
    const operation = { opClient: 7, opSeq: 0, attempt: 1, isDecidedHere: true, notAfter: 0, begunAt: 0 };
    const request = { kind: "write", id: 1, key, change, write: "quorum", ...operation, ...over } as const;
    let isAcknowledged = false;
    const ask = (): void =>
      this.world.node(node).ask(request, (reply) => {
        isAcknowledged ||= reply.kind === "written";
        if (reply.kind === "failed" && reply.applied === "no") this.world.queue.after(5, ask);
      });
    ask();
    return () => isAcknowledged;
  }

  /** Reads one key after another at the first replica. Each is read once, because a read repairs its key. */
  readFor(ms: number): void {
    const stale: string[] = [];
    for (const key of this.keys) {
      this.#get(key, () => stale.push(key));
      this.world.run(ms / this.keys.length);
    }
    this.world.run(READ_LEASE_MS);
    if (stale.length > 0)
      throw new Violation("default reads are current", `${this.first} returned the old ${stale.join(", ")}`);
  }

  #get(key: string, onOld: () => void): void {
    const request = { kind: "get", id: 1, key, read: "one", want: "value", notAfter: 0 } as const;
    this.world.node(this.first).ask(request, (reply) => {
      if (reply.kind === "got" && reply.value.length === OLD.length) onOld();
    });
  }
}
