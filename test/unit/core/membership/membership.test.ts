import { describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import type { NodeEvent } from "../../../../src/core/events.ts";
import { Membership } from "../../../../src/core/membership/membership.ts";
import type {
  GossipMessage,
  MemberRecord,
  RingState,
  Update,
} from "../../../../src/core/messages/members.ts";
import { MEMBERSHIP_DEFAULTS } from "../../../../src/core/options.ts";
import type { Effect } from "../../../../src/core/state-machine.ts";
import { GENERATION, recordOf } from "./records.ts";

const id = (name: string) => name as MemberId;

type Send = Extract<Effect, { kind: "send" }>;

/** One Membership state machine, which the test calls directly. */
class Node {
  monoMs = 1_000;
  wallMs = GENERATION + 60_000;
  readonly membership: Membership;

  constructor(
    init: { startsInRing?: boolean; seeds?: readonly string[]; condemns?: boolean; weight?: number } = {},
  ) {
    const weight = init.weight ?? 1;
    const self = { id: id("me"), address: "me:7400", zone: "", weight, generation: GENERATION };
    this.membership = new Membership(
      {
        self,
        seeds: init.seeds ?? [],
        startsInRing: init.startsInRing ?? true,
        options: MEMBERSHIP_DEFAULTS,
        replicas: 3,
        condemns: init.condemns ?? false,
      },
      new Prng(1),
      this.now,
    );
  }

  get now() {
    return { monoMs: this.monoMs, wallMs: this.wallMs };
  }

  handle(from: string, message: GossipMessage): readonly Effect[] {
    return this.#call((out) => this.membership.handle(id(from), `${from}:7400`, message, this.now, out));
  }

  gossip(from: string, ...records: readonly MemberRecord[]): readonly Effect[] {
    return this.handle(from, { kind: "gossip", updates: records.map((record) => updateOf(record, from)) });
  }

  sync(from: string, wantsReply: boolean, ...records: readonly MemberRecord[]): readonly Effect[] {
    return this.handle(from, { kind: "sync", wantsReply, records });
  }

  link(member: string, isUp: boolean, address?: string): readonly Effect[] {
    return this.#call((out) => this.membership.link(id(member), isUp, this.now, out, address));
  }

  /** Reports a finished discovery round that found `member`, a node that is already in a cluster. */
  looked(member: string): readonly Effect[] {
    const address = `${member}:7400`;
    const met = [{ id: id(member), generation: GENERATION, address, clusterId: "g" }];
    return this.#call((out) => this.membership.looked([{ at: address, met, isWhole: true }], this.now, out));
  }

  wish(place: { zone: string | undefined; weight: number | undefined }): readonly Effect[] {
    return this.#call((out) => this.membership.requestPlacement(place, this.now, out));
  }

  stalled(ms: number): readonly Effect[] {
    return this.#call((out) => this.membership.stalled(ms, this.now, out));
  }

  farewell(): readonly Effect[] {
    return this.#call((out) => this.membership.farewell(this.now, out));
  }

  setSelf(patch: Parameters<Membership["setSelf"]>[0]): readonly Effect[] {
    return this.#call((out) => this.membership.setSelf(patch, this.now, out));
  }

  enact(...changes: readonly [string, RingState][]): readonly Effect[] {
    return this.#call((out) =>
      this.membership.commitRingChange(
        changes.map(([member, ringState]) => ({ id: id(member), ringState })),
        this.now,
        out,
      ),
    );
  }

  evict(member: string): { done: boolean; effects: readonly Effect[] } {
    let done = false;
    const effects = this.#call((out) => {
      done = this.membership.evict(id(member), this.now, out);
    });
    return { done, effects };
  }

  /** Advances time by `ms`, and ticks the state machine at each of its deadlines. */
  run(ms: number): readonly Effect[] {
    const endMs = this.monoMs + ms;
    return this.#call((out) => {
      for (let ticks = 0; this.membership.deadline() <= endMs; ticks++) {
        if (ticks > 100_000) throw new Error("spinning");
        this.#moveTo(this.membership.deadline());
        this.membership.tick(this.now, out);
      }
      this.#moveTo(endMs);
    });
  }

  /** Simulates a stall: advances time by `ms` without ticks, then ticks once. */
  tickAfter(ms: number): readonly Effect[] {
    this.#moveTo(this.monoMs + ms);
    return this.#call((out) => this.membership.tick(this.now, out));
  }

  livenessOf(member: string): string | undefined {
    return this.membership.get(id(member))?.liveness;
  }

  #moveTo(monoMs: number): void {
    const ms = Math.max(0, monoMs - this.monoMs);
    this.monoMs += ms;
    this.wallMs += ms;
  }

  #call(run: (out: Effect[]) => void): readonly Effect[] {
    const out: Effect[] = [];
    run(out);
    return out;
  }
}

function updateOf(record: MemberRecord, accuser: string): Update {
  return { record, accuser: record.liveness === "alive" ? "" : id(accuser) };
}

function nodeWith(...peers: readonly string[]): Node {
  const node = new Node();
  for (const peer of peers) node.gossip(peer, recordOf(peer));
  return node;
}

const sends = (effects: readonly Effect[]) =>
  effects.filter((effect): effect is Send => effect.kind === "send");
const messagesOf = (effects: readonly Effect[], kind: GossipMessage["kind"]) =>
  sends(effects).filter((send) => send.message.kind === kind);

function eventsOf<T extends NodeEvent["type"]>(effects: readonly Effect[], type: T) {
  return effects.flatMap((effect) =>
    effect.kind === "event" && effect.event.type === type
      ? [effect.event as Extract<NodeEvent, { type: T }>]
      : [],
  );
}

describe("Membership and its own record", () => {
  test("Membership refutes an accusation with a higher incarnation, worse health, and tells all peers at once", () => {
    const node = nodeWith("a", "b");

    const effects = node.gossip("a", recordOf("me", { liveness: "suspect", incarnation: 4 }));

    expect(node.membership.self).toMatchObject({ liveness: "alive", incarnation: 5 });
    expect(node.membership.healthScore).toBe(1);
    expect(eventsOf(effects, "refuted")).toEqual([{ type: "refuted", incarnation: 5 }]);
    expect(messagesOf(effects, "gossip").map(({ to }) => to)).toEqual(["a", "b"]);
  });

  test("Membership announces a whole ring change in one message when the change removes this node", () => {
    const node = nodeWith("a", "b");
    node.gossip("c", recordOf("c", { ringState: "joining" }));
    const change = [
      recordOf("me", { ringState: "left" }),
      recordOf("b", { ringState: "left" }),
      recordOf("c", { ringState: "warming" }),
    ];

    const effects = node.gossip("a", ...change);

    const updates = change.map(({ id, ringState }) => ({ record: { id, ringState } }));
    expect(sends(effects).filter(({ to }) => to === "c")).toMatchObject([{ message: { updates } }]);
  });

  test("Membership sends its later records with the whole ring change until the receiver has settled", () => {
    const node = nodeWith("a", "b");
    node.gossip("c", recordOf("c", { ringState: "joining" }));
    node.gossip("a", recordOf("me", { weight: 2, placeSeq: 1 }), recordOf("c", { ringState: "warming" }));
    node.gossip("a", recordOf("a", { ringSeq: 9, settledRingId: "00000000000000aa" as RingId }));

    const effects = node.gossip("a", recordOf("me", { liveness: "suspect" }));

    expect(messagesOf(effects, "gossip")).toMatchObject([
      { to: "a", message: { updates: [{ record: { id: "me" } }] } },
      { to: "b", message: { updates: [{ record: { id: "me" } }, { record: { id: "c" } }] } },
      { to: "c", message: { updates: [{ record: { id: "me" } }, { record: { id: "c" } }] } },
    ]);
  });

  test("Membership ignores an accusation that it has refuted already", () => {
    const node = nodeWith("a");
    node.gossip("a", recordOf("me", { liveness: "dead" }));
    const before = node.membership.viewVersion;

    node.gossip("a", recordOf("me", { liveness: "suspect" }));

    expect(node.membership.viewVersion).toBe(before);
  });

  test("Membership emits duplicateId once, and keeps its record, when another process has its ID", () => {
    const node = nodeWith("a");
    const before = node.membership.self;

    const newer = recordOf("me", { generation: GENERATION + 9, address: "other:1" });
    const effects = node.gossip("a", newer);
    const again = node.gossip("a", newer);

    expect(eventsOf(effects, "duplicateId")).toEqual([
      { type: "duplicateId", member: "me", address: "other:1" },
    ]);
    expect(eventsOf(again, "duplicateId")).toEqual([]);
    expect(node.membership.self).toEqual(before);
  });

  test("Membership raises its generation above a higher one that it finds at its own address on startup", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });

    const ahead = recordOf("me", { generation: GENERATION + 9_000, address: "me:7400", liveness: "dead" });
    const effects = node.sync("a", false, recordOf("a"), ahead);

    expect(eventsOf(effects, "duplicateId")).toEqual([]);
    expect(node.membership.self).toMatchObject({ generation: GENERATION + 9_001, ringState: "warming" });
  });

  test("Membership disconnects when a higher generation appears at its own address after it has joined", () => {
    const node = nodeWith("a");
    const later = recordOf("me", { generation: GENERATION + 9, address: "me:7400" });

    const effects = node.gossip("a", later);

    expect(effects).toContainEqual({ kind: "unlink", hasClients: true });
    expect(node.membership.namesake).toEqual(later);
    expect(node.membership.self.generation).toBe(GENERATION);
  });

  test("Membership reports its own id at another address in the same boot", () => {
    const node = nodeWith("a");

    expect(eventsOf(node.gossip("a", recordOf("me", { address: "other:1" })), "duplicateId")).toHaveLength(1);
  });

  test("Membership accepts its eviction, stops suspecting others, and cannot rejoin in this generation", () => {
    const node = nodeWith("a", "b");

    node.gossip("a", recordOf("me", { ringState: "evicted" }));
    const effects = node.run(60_000);
    node.setSelf({ ringState: "active" });

    expect(node.membership.self.ringState).toBe("evicted");
    expect(messagesOf(effects, "probe")).toEqual([]);
    expect(node.livenessOf("a")).toBe("alive");
  });

  test.each([0, 7])(
    "Membership enters the ring when another member admits it at sequence number %i",
    (ringSeq) => {
      const node = new Node({ startsInRing: false });

      node.gossip("a", recordOf("me", { ringSeq, ringState: "warming" }));

      expect(node.membership.self).toMatchObject({ ringSeq: ringSeq + 1, ringState: "warming" });
    },
  );

  test("Membership resets dead members to suspect and notifies them when it learns that it has left", () => {
    const node = new Node();
    const dead = ["a", "b"].map((name) => recordOf(name, { liveness: "dead" }));
    node.gossip("c", ...dead, recordOf("c"));
    expect(node.membership.get(id("a"))?.liveness).toBe("dead");

    const told = node.sync("c", false, { ...node.membership.self, ringState: "left", ringSeq: 9 });

    expect(["a", "b"].map((name) => node.membership.get(id(name))?.liveness)).toEqual(["suspect", "suspect"]);
    const sends = told.filter((effect): effect is Send => effect.kind === "send");
    expect(sends.map(({ to }) => to)).toEqual(["a", "b", "c"]);
    node.sync("c", false, ...dead.slice(0, 1));
    expect(["a", "b"].map((name) => node.membership.get(id(name))?.liveness)).toEqual(["dead", "suspect"]);
  });

  test("Membership keeps a member dead when another member leaves", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("a", { liveness: "dead" }));

    node.gossip("b", recordOf("b", { ringState: "left", ringSeq: 1 }));

    expect(node.livenessOf("a")).toBe("dead");
  });

  test("Membership restores and gossips its ring state when it is condemned while alive", () => {
    const node = nodeWith("a", "b");

    const effects = node.gossip("a", recordOf("me", { ringState: "condemned" }));

    expect(node.membership.self).toMatchObject({ ringSeq: 1, ringState: "active" });
    expect(messagesOf(effects, "gossip").map(({ to }) => to)).toEqual(["a", "b"]);
  });

  test("Membership sends a ring change to each member in one message, including its own record", () => {
    const node = nodeWith("a", "b");
    node.gossip("a", recordOf("c", { ringState: "joining" }), recordOf("d", { ringState: "joining" }));

    const effects = node.enact(["c", "warming"], ["me", "left"], ["d", "warming"], ["unknown", "left"]);

    const told = messagesOf(effects, "gossip");
    expect(told.map(({ to }) => to)).toEqual(["a", "b", "c", "d"]);
    for (const { message } of told) {
      expect(message).toMatchObject({
        updates: [
          { record: { id: "c", ringState: "warming" } },
          { record: { id: "me", ringState: "left" } },
          { record: { id: "d", ringState: "warming" } },
        ],
      });
    }
    expect(node.membership.self.ringState).toBe("left");
    expect(node.enact(["me", "evicted"])).toEqual([]);
  });

  test("Membership reasserts its ring state against a higher sequence number that it never wrote", () => {
    const node = nodeWith("a");

    node.gossip("a", recordOf("me", { ringSeq: 7, ringState: "leaving" }));

    expect(node.membership.self).toMatchObject({ ringSeq: 8, ringState: "active" });
  });

  test("Membership sends its own record to all live peers at once, only if it changed", () => {
    const node = nodeWith("a", "b", "c");

    const effects = node.setSelf({ ringState: "leaving" });
    const again = node.setSelf({ ringState: "leaving" });

    expect(messagesOf(effects, "gossip").map(({ to }) => to)).toEqual(["a", "b", "c"]);
    expect(node.membership.self).toMatchObject({ ringState: "leaving", ringSeq: 1 });
    expect(again).toEqual([]);
  });

  test("Membership gossips instead of broadcasting when it has over 32 live peers", () => {
    const node = nodeWith(...Array.from({ length: 33 }, (_, index) => `p${index}`));

    const effects = node.setSelf({ ringState: "leaving" });

    expect(sends(effects)).toEqual([]);
    expect(messagesOf(node.run(100), "gossip").length).toBeGreaterThan(0);
  });
});

describe("Membership of a node that starts", () => {
  test("Membership withholds its own record from seeds until it has received a member table", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400", "me:7400"] });

    const looked = node.run(0);
    const asked = node.looked("a");
    const answered = node.sync("a", false, recordOf("a"), recordOf("b"));

    expect(looked).toEqual([{ kind: "look", at: ["a:7400", "me:7400"] }]);
    expect(sends(asked)).toMatchObject([
      { to: "a", address: "a:7400", message: { kind: "sync", wantsReply: true, records: [] } },
    ]);
    expect(messagesOf(answered, "gossip").map(({ to }) => to)).toEqual(["a", "b"]);
    expect(messagesOf(answered, "gossip")[0]?.message).toMatchObject({
      updates: [{ record: { id: "me", ringState: "joining" } }],
    });
  });

  test("Membership comes back as warming when the ring knows it from before its restart", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });
    node.run(0);

    const old = recordOf("me", { generation: GENERATION - 1, liveness: "dead", ringSeq: 8 });
    const effects = node.sync("a", false, recordOf("a"), old);

    expect(node.membership.self).toMatchObject({ ringState: "warming", generation: GENERATION });
    const told = messagesOf(effects, "gossip").flatMap(({ message }) =>
      message.kind === "gossip" ? message.updates : [],
    );
    expect(told.map(({ record }) => record.ringState)).toEqual(["warming"]);
  });

  test("Membership keeps its old zone and weight after a restart, and requests the configured weight", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"], weight: 4 });
    node.run(0);

    const wanted = { seq: 3, zone: "b", weight: 2 };
    const old = recordOf("me", { generation: GENERATION - 1, zone: "a", weight: 3, placeSeq: 2, wanted });
    node.sync("a", false, recordOf("a"), old);

    const { self } = node.membership;
    expect(self).toMatchObject({ zone: "a", weight: 3, placeSeq: 0, wanted: { zone: "b", weight: 4 } });
  });

  test("Membership applies a requested placement at once while the node is joining", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });
    node.sync("a", false, recordOf("a"));

    node.wish({ zone: "b", weight: undefined });

    expect(node.membership.self).toMatchObject({ zone: "b", weight: 1, wanted: { zone: "b", weight: 1 } });
  });

  test("Membership announces a requested placement once, and adopts the one that it is assigned", () => {
    const node = new Node();
    node.sync("a", false, recordOf("a"));

    const told = node.wish({ zone: undefined, weight: 2 });
    expect(node.wish({ zone: undefined, weight: 2 })).toEqual([]);
    const wanted = { seq: 2, zone: "", weight: 2 };
    expect(node.membership.self).toMatchObject({ weight: 1, placeSeq: 0, wanted });
    expect(messagesOf(told, "gossip").map(({ to }) => to)).toEqual(["a"]);
    node.gossip("a", { ...node.membership.self, weight: 2, placeSeq: 2 });

    expect(node.membership.self).toMatchObject({ weight: 2, placeSeq: 2 });
  });

  test("Membership joins afresh when it left before its restart", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });

    node.sync("a", false, recordOf("a"), recordOf("me", { generation: GENERATION - 1, ringState: "left" }));

    expect(node.membership.self.ringState).toBe("joining");
  });

  test("Membership ignores an old record that puts it in the ring once it knows that it is out", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });
    const earlier = (ringState: RingState) =>
      recordOf("me", { generation: GENERATION - 1, ringSeq: 8, ringState });

    node.sync("a", false, recordOf("a"), earlier("evicted"));
    node.sync("a", false, recordOf("a"), earlier("condemned"));

    expect(node.membership.self.ringState).toBe("joining");
  });

  test("Membership emits waitingForSeeds while no seed answers", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });

    expect(eventsOf(node.run(7_000), "waitingForSeeds")).toEqual([
      { type: "waitingForSeeds", seeds: ["a:7400"] },
      { type: "waitingForSeeds", seeds: ["a:7400"] },
    ]);
  });

  test("Membership has no deadline without seeds or peers", () => {
    expect(new Node().membership.deadline()).toBe(Number.POSITIVE_INFINITY);
  });

  test("Membership requests a full sync on a new connection while it has no member table", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400"] });

    const asked = node.link("b", true, "b:7400");
    node.sync("a", false, recordOf("a"));

    expect(sends(asked)).toMatchObject([{ to: "b", address: "b:7400", message: { kind: "sync" } }]);
    expect(sends(node.link("c", true, "c:7400"))).toEqual([]);
  });

  test("Membership keeps dialling named members that are missing from its view", () => {
    const node = new Node({ startsInRing: false, seeds: ["a:7400", "late:7400"] });
    node.run(0);
    node.looked("a");
    node.sync("a", false, recordOf("a"));

    const looks = node.run(2_300).filter(({ kind }) => kind === "look");

    expect(looks).toEqual([{ kind: "look", at: ["late:7400"] }]);
  });
});

describe("Membership at the end of a process", () => {
  test("Membership announces its own death to every member", () => {
    const node = nodeWith("a", "b");

    const told = messagesOf(node.farewell(), "gossip");

    expect(told.map(({ to }) => to).sort()).toEqual(["a", "b"]);
    expect(told[0]?.message).toMatchObject({
      updates: [{ record: { id: "me", liveness: "dead" }, accuser: "me" }],
    });
  });

  test("Membership treats a process as gone after its goodbye, or when another has its address", () => {
    const node = nodeWith("a", "b", "c", "d");
    const isGone = (member: string) => node.membership.isGone(id(member));

    node.gossip("a", recordOf("a", { liveness: "dead" }));
    node.gossip("d", recordOf("b", { liveness: "dead" }), recordOf("c", { liveness: "dead" }));
    expect(["a", "b", "c", "d"].map(isGone)).toEqual([true, false, false, false]);
    const successor = recordOf("e", { address: "c:7400", generation: GENERATION + 1, ringState: "joining" });
    node.gossip("d", successor);

    expect(["a", "b", "c", "d"].map(isGone)).toEqual([true, false, true, false]);
  });
});

describe("Membership and others", () => {
  test("Membership answers a probe that is meant for it, and no other", () => {
    const node = nodeWith("a");

    const meant = node.handle("a", { kind: "probe", seq: 5, target: id("me"), updates: [] });
    const other = node.handle("a", { kind: "probe", seq: 6, target: id("you"), updates: [] });

    expect(messagesOf(meant, "ack")).toMatchObject([{ to: "a", message: { seq: 5 } }]);
    expect(sends(other)).toEqual([]);
  });

  test("Membership includes the suspicion in its probe of a suspect", () => {
    const node = nodeWith("a", "b", "c");
    node.gossip("b", recordOf("a", { liveness: "suspect" }));

    const probe = messagesOf(node.run(600), "probe").find(({ to }) => to === "a");

    expect(probe?.message).toHaveProperty("updates.0.record.liveness", "suspect");
    expect(probe?.message).toHaveProperty("updates.0.accuser", "b");
  });

  test("Membership next probes a member that another one suspects", () => {
    for (const suspect of ["a", "b", "c", "d", "e", "f"]) {
      const node = nodeWith("a", "b", "c", "d", "e", "f");
      node.gossip("a", recordOf(suspect, { liveness: "suspect" }));

      const [probe] = messagesOf(node.run(600), "probe");

      expect(probe?.to).toBe(suspect);
    }
  });

  test("Membership redials a dead member before it sends it a sync", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("a", { liveness: "dead" }));

    const effects = node.run(2_000).filter((effect) => "to" in effect || effect.kind === "redial");
    const tryIndex = effects.findIndex(
      (effect) => effect.kind === "send" && effect.to === "a" && effect.message.kind === "sync",
    );

    expect(effects[tryIndex - 1]).toEqual({ kind: "redial", member: "a", path: "gossip" });
  });

  test("Membership suspects a member that fails direct and indirect probes, and notifies it first", () => {
    const node = nodeWith("a");

    const effects = node.run(1_100);

    expect(node.livenessOf("a")).toBe("suspect");
    expect(eventsOf(effects, "memberLiveness").at(-1)).toMatchObject({
      member: "a",
      liveness: "suspect",
      by: "me",
    });
    expect(effects.some((effect) => effect.kind === "redial" && effect.member === "a")).toBe(true);
  });

  test("Membership treats a dead record as a suspicion in a full sync, and as a death in gossip", () => {
    const node = nodeWith("a", "b", "c", "d");

    node.sync("d", false, recordOf("a", { liveness: "dead" }));
    node.gossip("d", recordOf("b", { liveness: "dead" }));

    expect(node.livenessOf("a")).toBe("suspect");
    expect(node.livenessOf("b")).toBe("dead");
  });

  test("Membership requests a full sync when an unknown node probes it", () => {
    const node = nodeWith("a");

    const effects = node.handle("stranger", { kind: "probe", seq: 1, target: id("me"), updates: [] });

    expect(sends(effects).map(({ to, message }) => [to, message.kind])).toEqual([
      ["stranger", "ack"],
      ["stranger", "sync"],
    ]);
  });

  test("Membership asks a dead member that sends messages to refute, at most every 200 ms", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("a", { liveness: "dead" }));

    const first = node.handle("a", { kind: "gossip", updates: [] });
    const second = node.handle("a", { kind: "gossip", updates: [] });

    expect(messagesOf(first, "gossip")).toMatchObject([
      { to: "a", message: { updates: [{ record: { id: "a", liveness: "dead" } }] } },
    ]);
    expect(sends(second)).toEqual([]);
  });

  test("Membership probes at once, directly and indirectly, when a link breaks, once for both paths", () => {
    const node = nodeWith("a", "b", "c", "d");

    const effects = node.link("a", false);
    const again = node.link("a", false);

    const sent = sends(effects).map(({ to, message }) => `${message.kind} ${to}`);
    expect(sent.sort()).toEqual(["probe a", "probeRequest b", "probeRequest c", "probeRequest d"]);
    expect(sends(again)).toEqual([]);
  });

  test("Membership requests a sync when a link to a dead member opens", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("a", { liveness: "dead" }));

    expect(messagesOf(node.link("a", true), "sync")).toMatchObject([{ to: "a" }]);
    expect(sends(node.link("b", true))).toEqual([]);
  });

  test("Membership answers a departed member only with its record, until it restarts", () => {
    const node = nodeWith("a", "b");
    node.gossip("a", recordOf("a", { ringState: "left", ringSeq: 1 }));

    const ignored = node.handle("a", {
      kind: "probe",
      seq: 1,
      target: id("me"),
      updates: [updateOf(recordOf("b", { liveness: "suspect" }), "a")],
    });
    node.gossip(
      "a",
      recordOf("a", { generation: GENERATION + 1, address: "elsewhere:1", ringState: "joining" }),
    );

    expect(messagesOf(ignored, "ack")).toEqual([]);
    expect(messagesOf(ignored, "gossip")).toMatchObject([
      { message: { updates: [{ record: { id: "a" } }] } },
    ]);
    expect(node.livenessOf("b")).toBe("alive");
    expect(node.membership.get(id("a"))).toMatchObject({ address: "elsewhere:1", ringState: "joining" });
  });

  test("Membership corrects a peer that still lists a member that left", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("b", { ringState: "left", ringSeq: 1 }));

    const effects = node.gossip("a", recordOf("b"));

    expect(messagesOf(effects, "gossip")).toMatchObject([
      { to: "a", message: { updates: [{ record: { id: "b", ringState: "left" } }] } },
    ]);
  });

  test("Membership refuses records from the far future and counts them", () => {
    const node = nodeWith("a");

    node.gossip("a", recordOf("x", { generation: GENERATION + 10 * 86_400_000 }));
    node.gossip("a", recordOf("a", { incarnation: 2 ** 31 + 1 }));

    expect(node.membership.get(id("x"))).toBeUndefined();
    expect(node.membership.get(id("a"))?.incarnation).toBe(0);
    expect(node.membership.counters.recordsRefused).toBe(2);
  });

  test("Membership ignores records past its bound and counts them", () => {
    const node = new Node();
    const records = Array.from({ length: 5_000 }, (_, index) => recordOf(`x${index}`));

    node.sync("x0", false, ...records);
    expect(node.membership.records()).toHaveLength(1 + 1_024);
    expect(node.membership.counters.membersExcess).toBe(4_096 - 1_024);
    for (let round = 0; round < 4; round++) {
      node.monoMs += 10_000;
      node.sync("x0", false, ...records);
    }

    expect(node.membership.records()).toHaveLength(4_096);
  });

  test("Membership sends a full sync to one member at most every 20 ms", () => {
    const node = nodeWith("a");
    const out: Effect[] = [];

    for (let call = 0; call < 3; call++) node.membership.syncWith(id("a"), node.now, out);
    node.membership.syncWith(id("unknown"), node.now, out);

    expect(sends(out)).toHaveLength(1);
  });

  test("Membership keeps only the fact of a member's departure after 15 minutes", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("b", { ringState: "left", ringSeq: 1 }));
    node.tickAfter(899_000);
    expect(node.membership.get(id("b"))?.ringState).toBe("left");
    node.tickAfter(61_000);
    expect(node.membership.get(id("b"))).toBeUndefined();

    const answer = node.gossip("a", recordOf("b", { incarnation: 3, ringSeq: 9 }));

    expect(node.membership.get(id("b"))?.ringState).toBe("evicted");
    expect(messagesOf(answer, "gossip")).toMatchObject([
      { to: "a", message: { updates: [{ record: { id: "b", ringState: "evicted" } }] } },
    ]);
  });

  test("Membership ignores an evicted member after its record has expired, until it restarts", () => {
    const node = nodeWith("a", "b");
    node.gossip("a", recordOf("b", { ringState: "evicted" }));
    node.tickAfter(1_000_000);

    const answer = node.sync("b", false, recordOf("b"), recordOf("x"));
    expect(node.membership.get(id("x"))).toBeUndefined();
    expect(node.membership.get(id("b"))?.ringState).toBe("evicted");
    node.tickAfter(61_000);
    const told = node.handle("b", { kind: "nack", seq: 1 });
    expect(messagesOf([...answer, ...told], "gossip")).toMatchObject([
      { to: "b", message: { updates: [{ record: { ringState: "evicted" } }] } },
    ]);

    node.sync("b", false, recordOf("b", { generation: GENERATION + 1, ringState: "joining" }));
    expect(node.membership.get(id("b"))?.ringState).toBe("joining");
  });

  test("Membership sends the departed members to a new node, which then ignores their old records", () => {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("b", { ringState: "left", ringSeq: 1 }));
    node.tickAfter(1_000_000);
    const isDeparted = (effect: Effect) => effect.kind === "send" && effect.message.kind === "departed";
    expect(node.sync("a", true, recordOf("a")).filter(isDeparted)).toEqual([]);

    const [told] = node.sync("new", true).filter(isDeparted) as Extract<Effect, { kind: "send" }>[];
    const newcomer = nodeWith("a");
    newcomer.handle("a", told!.message as GossipMessage);
    newcomer.gossip("a", recordOf("b"));

    expect(newcomer.membership.get(id("b"))?.ringState).toBe("evicted");
  });

  test("Membership has room for newcomers while thousands of names come and go in a day", () => {
    const node = nodeWith("a");
    for (let batch = 0; batch < 30; batch++) {
      const names = Array.from({ length: 500 }, (_, index) => `pod-${batch}-${index}`);
      node.sync("a", false, ...names.map((name) => recordOf(name)));
      node.tickAfter(1_200_000);
      expect(node.membership.get(id(names.at(-1)!))?.ringState).toBe("active");
      node.sync("a", false, ...names.map((name) => recordOf(name, { ringState: "left", ringSeq: 1 })));
      node.tickAfter(1_200_000);
    }

    expect(node.membership.counters.recordsIgnored).toBe(0);
    expect(node.membership.records().length).toBeLessThan(1_100);
    const old = node.gossip("a", recordOf("pod-29-7", { incarnation: 5 }));
    expect(node.membership.get(id("pod-29-7"))?.ringState).toBe("evicted");
    expect(old).not.toEqual([]);
  });

  test("Membership obeys an operator's eviction without any guard, once", () => {
    const node = nodeWith("a", "b");

    const { done, effects } = node.evict("a");

    expect(done).toBe(true);
    expect(node.membership.get(id("a"))?.ringState).toBe("evicted");
    expect(messagesOf(effects, "gossip").map(({ to }) => to)).toEqual(["b"]);
    expect(node.evict("a").done).toBe(false);
    expect(node.evict("me").done).toBe(false);
    expect(node.evict("unknown").done).toBe(false);
  });

  test("Membership.records returns the same sorted array until a record changes", () => {
    const node = nodeWith("z", "a");
    const records = node.membership.records();

    node.gossip("a", recordOf("z"));

    expect(records.map((record) => record.id)).toEqual(["a", "me", "z"]);
    expect(node.membership.records()).toBe(records);
  });
});

describe("Membership after a stall", () => {
  /** Returns a node that suspects member `a`. The suspicion times out in 2 s. */
  function suspicious(): Node {
    const node = nodeWith("a", "b");
    node.gossip("b", recordOf("a", { liveness: "suspect" }));
    return node;
  }

  test("Membership declares a suspect dead in time when nothing stalls", () => {
    const node = suspicious();

    node.run(1_990);
    expect(node.livenessOf("a")).toBe("suspect");
    node.run(20);

    expect(node.livenessOf("a")).toBe("dead");
  });

  test("Membership extends suspicions by the length of a stall, and worsens its own health score", () => {
    const node = suspicious();
    node.monoMs += 1_900;
    node.wallMs += 1_900;

    node.stalled(1_900);
    node.run(1_990);
    expect(node.livenessOf("a")).toBe("suspect");

    expect(node.membership.healthScore).toBeGreaterThanOrEqual(1);
    node.run(20);
    expect(node.livenessOf("a")).toBe("dead");
  });

  test("Membership treats a tick that is a second late as a stall although nobody reported one", () => {
    const node = suspicious();

    const effects = node.tickAfter(10_000);

    expect(eventsOf(effects, "stalled")).toHaveLength(1);
    expect(node.livenessOf("a")).toBe("suspect");
  });

  test("Membership postpones declaring a death once, by 20 ms, when its timer is slightly late", () => {
    const node = suspicious();
    node.run(1_990);
    const lateMs = 150;

    node.tickAfter(10 + lateMs);
    expect(node.livenessOf("a")).toBe("suspect");
    node.run(20);

    expect(node.livenessOf("a")).toBe("dead");
  });
});
