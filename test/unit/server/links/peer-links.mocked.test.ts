import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { NodeEvent } from "../../../../src/core/events.ts";
import type { Departed, Gossip, Sync } from "../../../../src/core/messages/members.ts";
import { PROTOCOL_MAX } from "../../../../src/core/messages/protocol.ts";
import type { Failure } from "../../../../src/core/messages/replies.ts";
import type { Ping } from "../../../../src/core/messages/requests.ts";
import type { Input } from "../../../../src/core/state-machine.ts";
import type { Link, LinkHandlers } from "../../../../src/io/links/link.ts";
import { PeerLinks } from "../../../../src/server/links/peer-links.ts";
import { recordOf } from "../../core/membership/records.ts";
import { FakeLink } from "../fakes.ts";

vi.mock("../../../../src/io/time/real-timers.ts", () => import("../../../support/global-timers.ts"));

const N2 = "n2" as MemberId;
const PING: Ping = { kind: "ping", sentMs: 1 };
const GOSSIP: Gossip = { kind: "gossip", updates: [] };

const tableOf = (...ids: string[]): Sync => {
  return { kind: "sync", wantsReply: false, records: ids.map((id) => recordOf(id)) };
};

interface Dial {
  readonly address: string;
  readonly path: string;
  readonly ip: string | undefined;
  /** Completes the connection attempt with this fake connection. */
  answer(link: FakeLink): Promise<void>;
  refuse(error: Error): Promise<void>;
}

function setUp(clusterId = "g1", notice?: Gossip) {
  const self = { id: "n1" as MemberId, generation: 5, clusterId };
  const inputs: Input[] = [];
  const events: NodeEvent[] = [];
  const dials: Dial[] = [];
  const links = new PeerLinks({
    self: () => self,
    noticeIfSuperseded: (_, isLaterLinked) => (isLaterLinked ? notice : undefined),
    dial: (address, path, onLink: (link: Link) => LinkHandlers, ip) =>
      new Promise((resolve, reject) => {
        dials.push({
          ...{ address, path, ip },
          answer: async (link) => {
            resolve(link.open(onLink));
            await vi.advanceTimersByTimeAsync(0);
          },
          refuse: async (error) => {
            reject(error);
            await vi.advanceTimersByTimeAsync(0);
          },
        });
      }),
    feed: (input) => {
      inputs.push(input);
      if (input.kind === "clusterId") self.clusterId = input.clusterId;
    },
    onEvent: (event) => events.push(event),
    nowMs: () => performance.now(),
    random: () => 0,
    onDropped: () => {},
    trace: () => {},
    refusal: (id): Failure => ({
      kind: "failed",
      id,
      code: "ERR_CLOSED",
      message: "stopping",
      applied: "no",
      elsewhere: true,
    }),
  });
  const accept = (link: FakeLink) => link.open((opened) => links.accept(opened));
  const ping = (to: MemberId = N2) =>
    links.send({ kind: "send", to, address: "b:2", path: "peer", message: PING });
  const gossip = () => links.send({ kind: "send", to: N2, address: "b:2", path: "gossip", message: GOSSIP });
  return { self, inputs, events, dials, links, accept, ping, gossip };
}

const up = (member: string, path = "peer") => ({
  kind: "link",
  member,
  path,
  isUp: true,
  address: expect.any(String),
  protocol: PROTOCOL_MAX,
  isWarm: false,
});
const down = (member: string, path = "peer") => ({ kind: "link", member, path, isUp: false });

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe("PeerLinks", () => {
  test("dials a member on its first message, tells the core, and sends", async () => {
    const { dials, inputs, ping } = setUp();
    const link = new FakeLink("peer");

    ping();
    await dials[0]!.answer(link);

    expect(dials).toMatchObject([{ address: "b:2", path: "peer" }]);
    expect(inputs).toEqual([up("n2")]);
    expect(link.sent).toEqual([PING]);
  });

  test("sends on a link that the member opened", () => {
    const { dials, accept, ping } = setUp();
    const link = accept(new FakeLink("peer"));

    ping();

    expect(link.sent).toEqual([PING]);
    expect(dials).toEqual([]);
  });

  test("attributes messages to the link's authenticated member", () => {
    const { accept, inputs } = setUp();

    accept(new FakeLink("peer", { id: "n3" })).receive(PING);
    accept(new FakeLink("gossip", { id: "n4", address: "d:4" })).receive(GOSSIP);

    expect(inputs.filter(({ kind }) => kind !== "link")).toEqual([
      { kind: "peer", from: "n3", message: PING },
      { kind: "gossip", from: "n4", fromAddress: "d:4", message: GOSSIP },
    ]);
  });

  test("passes a list of departed members to the membership from either kind of connection", () => {
    const { accept, inputs } = setUp();
    const message: Departed = { kind: "departed", boots: [] };

    for (const path of ["peer", "gossip"] as const) accept(new FakeLink(path, { id: "n4" })).receive(message);

    const said = { kind: "gossip", from: "n4", message };
    expect(inputs.filter(({ kind }) => kind !== "link")).toMatchObject([said, said]);
  });

  test("reports a member as down when its last connection on the path closes", () => {
    const { accept, inputs } = setUp();
    const links = [accept(new FakeLink("peer")), accept(new FakeLink("peer"))];
    accept(new FakeLink("gossip"));

    links[0]!.terminate();
    expect(inputs).toEqual([up("n2"), up("n2"), up("n2", "gossip")]);
    links[1]!.terminate();

    expect(inputs.at(-1)).toEqual(down("n2"));
  });

  test("redial closes a member's links and dials again at once", async () => {
    const { links, accept, inputs, dials, ping } = setUp();
    ping();
    const link = new FakeLink("peer");
    await dials[0]!.answer(link);
    const inbound = accept(new FakeLink("peer"));

    links.redial(N2, "peer");

    expect([link.isOpen, inbound.isOpen]).toEqual([false, false]);
    expect(inputs).toEqual([up("n2"), up("n2"), down("n2")]);
    expect(dials.map(({ address }) => address)).toEqual(["b:2", "b:2"]);
  });

  test("sends and receives gossip on the data link", () => {
    const { accept, dials, gossip, inputs } = setUp();
    const link = accept(new FakeLink("peer"));

    gossip();
    link.receive(PING, PING, GOSSIP, PING);

    expect(link.sent).toEqual([GOSSIP]);
    expect(dials).toEqual([]);
    expect(inputs.slice(1)).toEqual([
      { kind: "peerBatch", from: "n2", messages: [PING, PING] },
      { kind: "gossip", from: "n2", fromAddress: "127.0.0.1:2", message: GOSSIP },
      { kind: "peer", from: "n2", message: PING },
    ]);
  });

  test("dials a separate gossip link when data waits on the other", () => {
    const { accept, dials, gossip } = setUp();
    const link = accept(new FakeLink("peer"));
    link.bufferedBytes = 100_000;

    gossip();

    expect(link.sent).toEqual([]);
    expect(dials).toMatchObject([{ address: "b:2", path: "gossip" }]);
  });

  test("redial opens a separate gossip link, and keeps the data link open", async () => {
    const { accept, dials, gossip, links } = setUp();
    const data = accept(new FakeLink("peer"));

    links.redial(N2, "gossip");
    const own = new FakeLink("gossip");
    await dials[0]!.answer(own);
    gossip();

    expect(dials).toMatchObject([{ address: "127.0.0.1:2", path: "gossip" }]);
    expect([data.isOpen, data.sent, own.sent]).toEqual([true, [], [GOSSIP]]);
  });

  test("does not redial a member without a connection or queued messages", () => {
    const { links, dials } = setUp();

    links.redial(N2, "peer");

    expect(dials).toEqual([]);
  });

  test("replaces the links of an older process of a member", () => {
    const { accept, inputs } = setUp();
    const old = accept(new FakeLink("peer", { generation: 1 }));

    accept(new FakeLink("peer", { generation: 2 }));

    expect(old.isOpen).toBe(false);
    expect(inputs).toEqual([up("n2"), down("n2"), up("n2")]);
  });

  test.each([
    ["without a notice", []],
    ["with a notice", [GOSSIP]],
  ])("rejects a member's older process %s while a newer one is connected", (_, notices) => {
    const { accept, inputs } = setUp("g1", notices[0]);
    accept(new FakeLink("peer", { generation: 2 }));

    const old = accept(new FakeLink("peer", { generation: 1 }));
    old.receive(PING);

    expect([old.isOpen, old.sent]).toEqual([false, notices]);
    expect(inputs).toEqual([up("n2")]);
  });

  test("keeps at most four links with one member on one path, the newest ones", () => {
    const { accept, inputs } = setUp();

    const links = Array.from({ length: 6 }, () => accept(new FakeLink("peer")));

    expect(links.map(({ isOpen }) => isOpen)).toEqual([false, false, true, true, true, true]);
    expect(inputs).toEqual(links.map(() => up("n2")));
  });

  test("does not send a member's messages to another node that has taken its address", async () => {
    const { dials, ping, inputs } = setUp();
    const link = new FakeLink("peer", { id: "n9" });

    ping();
    await dials[0]!.answer(link);

    expect(link.sent).toEqual([]);
    expect(inputs).toEqual([up("n9")]);
    expect(link.isOpen).toBe(true);
  });

  test("dials the given address, and returns the identity of the node that answered", async () => {
    const { dials, inputs, links } = setUp("");

    const met = links.dialSeed("s:1", "10.0.0.1");
    await dials[0]!.answer(new FakeLink("gossip", { clusterId: "g7" }));

    expect(dials).toMatchObject([{ address: "s:1", path: "gossip", ip: "10.0.0.1" }]);
    expect(await met).toMatchObject({ id: "n2", clusterId: "g7" });
    expect(inputs).toEqual([up("n2", "gossip")]);
  });

  test("adopts the cluster ID with a seed's first member table, and ignores earlier gossip", async () => {
    const { dials, inputs, links } = setUp("");
    const link = new FakeLink("gossip", { clusterId: "g7" });
    void links.dialSeed("s:1", "10.0.0.1");
    await dials[0]!.answer(link);

    link.receive(GOSSIP);
    link.receive(tableOf("n3"));
    link.receive(tableOf("n2", "n3"));

    expect(inputs.slice(1)).toEqual([
      { kind: "clusterId", clusterId: "g7" },
      expect.objectContaining({ kind: "gossip", from: "n2", message: tableOf("n2", "n3") }),
    ]);
  });

  test("closes a seed's link when this node has joined another cluster meanwhile", async () => {
    const { dials, inputs, links, self } = setUp("");
    const link = new FakeLink("gossip", { clusterId: "g7" });
    void links.dialSeed("s:1", "10.0.0.1");
    await dials[0]!.answer(link);
    self.clusterId = "g8";

    link.receive(tableOf("n2"));

    expect(link.isOpen).toBe(false);
    expect(inputs).toEqual([up("n2", "gossip"), down("n2", "gossip")]);
  });

  test("does not adopt the cluster ID of the first node that dials in", () => {
    const { accept, inputs } = setUp("");

    const link = accept(new FakeLink("gossip", { clusterId: "g7" }));
    link.receive(GOSSIP);

    expect(link.isOpen).toBe(false);
    const by = expect.objectContaining({ id: "n2", clusterId: "g7" });
    expect(inputs).toEqual([{ kind: "called", by }]);
  });

  test("accepts a node that has no cluster ID yet", () => {
    const { accept } = setUp();

    const link = accept(new FakeLink("gossip", { clusterId: "" }));

    expect(link.isOpen).toBe(true);
  });

  test.each([
    ["itself", { id: "n1", generation: 5 }, "ERR_PROTOCOL", "s:1 is this node itself"],
    ["its own name", { id: "n1", generation: 6 }, "ERR_PROTOCOL", "names must differ"],
    ["another cluster", { clusterId: "g2" }, "ERR_PROTOCOL", "belongs to another cluster"],
    ["something nameless", { id: "" }, "ERR_PROTOCOL", "is not a node"],
  ])("dialSeed rejects %s with the reason", async (_what, remote, code, text) => {
    const { dials, links, inputs } = setUp();
    const link = new FakeLink("gossip", remote);

    const met = expect(links.dialSeed("s:1", "10.0.0.1")).rejects.toMatchObject({
      code,
      message: expect.stringContaining(text),
    });
    await dials[0]!.answer(link);

    await met;
    expect(link.isOpen).toBe(false);
    expect(inputs).toEqual([]);
  });

  test("dialSeed returns the identity of a node without a cluster, and closes the link", async () => {
    const { dials, links, inputs } = setUp("");
    const link = new FakeLink("gossip", { clusterId: "" });

    const met = links.dialSeed("s:1", "10.0.0.1");
    await dials[0]!.answer(link);

    expect(await met).toMatchObject({ id: "n2", clusterId: "" });
    expect(link.isOpen).toBe(false);
    expect(inputs).toEqual([]);
  });

  test("unlink closes all links and drops queued messages", async () => {
    const { accept, dials, inputs, links, ping } = setUp();
    const open = [accept(new FakeLink("peer", { id: "n3" })), accept(new FakeLink("gossip", { id: "n3" }))];
    ping();

    links.unlink();
    const late = new FakeLink("peer");
    await dials[0]!.answer(late);

    expect(open.map(({ isOpen }) => isOpen)).toEqual([false, false]);
    expect(inputs).toEqual([up("n3"), up("n3", "gossip"), down("n3"), down("n3", "gossip"), up("n2")]);
    expect(late.sent).toEqual([]);
  });

  test("reports another process with its own name", () => {
    const { accept, events } = setUp();

    accept(new FakeLink("gossip", { id: "n1", generation: 6, address: "x:1" }));

    expect(events).toEqual([{ type: "duplicateId", member: "n1", address: "x:1" }]);
  });

  test("passes a frame's messages on as one batch, except those for the Redis server", () => {
    const { accept, inputs } = setUp();
    const redisAddress = { kind: "redisAddress", address: "d:1" } as const;

    accept(new FakeLink("peer", { id: "n3" })).receive(PING, PING, redisAddress, PING);

    expect(inputs.slice(1)).toEqual([
      { kind: "peerBatch", from: "n3", messages: [PING, PING] },
      { kind: "peer", from: "n3", message: redisAddress },
      { kind: "peer", from: "n3", message: PING },
    ]);
  });

  test("refuses forwarded requests while draining, and takes everything else", () => {
    const { accept, links, inputs } = setUp();
    const link = accept(new FakeLink("peer"));
    const request = {
      kind: "get" as const,
      id: 9,
      key: "k",
      read: "one" as const,
      want: "value" as const,
      notAfter: 0,
    };

    links.drain();
    link.receive({ kind: "forward", id: 3, request }, PING);

    expect(link.sent).toMatchObject([
      { kind: "forwarded", id: 3, reply: { kind: "failed", id: 9, applied: "no", elsewhere: true } },
    ]);
    expect(inputs.slice(1)).toEqual([{ kind: "peer", from: "n2", message: PING }]);
  });

  test("tell sends only on an open link", () => {
    const { accept, links } = setUp();
    const message = { kind: "redisAddress", address: "d:1" } as const;
    expect(links.tell(N2, message)).toBe(false);
    const link = accept(new FakeLink("peer"));

    expect(links.tell(N2, message)).toBe(true);

    expect(link.sent).toEqual([message]);
  });

  test("closes every link and dials no more once closed", () => {
    const { accept, links, dials, ping } = setUp();
    const open = [accept(new FakeLink("peer")), accept(new FakeLink("gossip", { id: "n3" }))];

    links.close();
    ping();
    links.redial(N2, "peer");
    const late = accept(new FakeLink("peer"));

    expect([...open, late].map(({ isOpen }) => isOpen)).toEqual([false, false, false]);
    expect(links.openCount).toBe(0);
    expect(dials).toEqual([]);
  });
});
