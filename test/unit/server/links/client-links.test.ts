import { describe, expect, test } from "vitest";
import type { RingId } from "../../../../src/base/ids.ts";
import { PROTOCOL_MAX, PROTOCOL_MIN } from "../../../../src/core/messages/protocol.ts";
import type { Failure } from "../../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../../src/core/messages/requests.ts";
import type { Input } from "../../../../src/core/state-machine.ts";
import { ClientLinks, CONNECTION_PENDING_MAX } from "../../../../src/server/links/client-links.ts";
import { MetricWriter } from "../../../../src/server/observability/metric-writer.ts";
import { RequestMetrics } from "../../../../src/server/observability/request-metrics.ts";
import { FakeLink } from "../fakes.ts";

const get = (id: number): ClientRequest => ({
  kind: "get",
  id,
  key: "k",
  read: "one",
  want: "value",
  notAfter: 0,
});

function setUp() {
  const inputs: Input[] = [];
  const givenBack: Uint8Array[] = [];
  const metrics = new RequestMetrics();
  let nowMs = 0;
  /** A test can replace `feed`, to act as the state machine while it handles an input. */
  const core = { feed: (_input: Input): void => {} };
  const clients = new ClientLinks({
    feed(input) {
      inputs.push(input);
      core.feed(input);
    },
    nowMs: () => nowMs,
    waitedMs: () => 12,
    metrics,
    onDenied: () => {},
    giveBack: (value) => givenBack.push(value),
    refusal: (id): Failure => ({
      kind: "failed",
      id,
      code: "ERR_CLOSED",
      message: "Node n1 is stopping",
      applied: "no",
      elsewhere: true,
    }),
  });
  return {
    core,
    inputs,
    givenBack,
    metrics,
    clients,
    open: () => new FakeLink("client", {}).open((link) => clients.accept(link)),
    passTime: (ms: number) => {
      nowMs += ms;
      return nowMs;
    },
    page: () => {
      const writer = new MetricWriter();
      metrics.write(writer);
      return writer.toString();
    },
  };
}

describe("ClientLinks", () => {
  test("describes a client by its address for the log, until it disconnects", () => {
    const { clients, open } = setUp();
    const link = open();

    expect(clients.describe(1)).toEqual({ client: link.remoteAddress });
    link.close();
    expect(clients.describe(1)).toEqual({});
  });

  test("passes a client's connection, requests and disconnection to the core", () => {
    const { inputs, open } = setUp();

    const link = open();
    link.receive(get(1), { kind: "ping", sentMs: 5 });
    link.terminate();

    expect(inputs).toEqual([
      { kind: "clientOpened", client: 1, protocol: PROTOCOL_MAX },
      { kind: "clientBatch", client: 1, requests: [get(1), { kind: "ping", sentMs: 5 }], waitedMs: 12 },
      { kind: "clientClosed", client: 1 },
    ]);
  });

  test("reply sends to the addressed client, and drops the reply after it disconnects", () => {
    const { clients, open } = setUp();
    const links = [open(), open()];

    clients.reply(2, { kind: "commanded", id: 1 }, 0);
    links[1]!.terminate();
    clients.reply(2, { kind: "commanded", id: 2 }, 0);

    expect(links.map(({ sent }) => sent)).toEqual([[], [{ kind: "commanded", id: 1 }]]);
  });

  test("sends a topology update to every client, without steps to one of the previous release", () => {
    const { clients, open } = setUp();
    const links = [open(), open()];
    const ringId = "00000000000000aa" as RingId;
    const update = { kind: "topologyUpdate", ringId, members: [], gone: [], suspect: [], dead: [] } as const;

    const stepless = { ...update, ringId: "00000000000000bb" as RingId };
    Object.assign(links[1]!.remote, { protocol: PROTOCOL_MIN });

    clients.publish({ kind: "publish", update, stepless });
    clients.publish({ kind: "publish", update, stepless: undefined });

    expect(links.map(({ sent }) => sent)).toEqual([[update, update], [stepless]]);
  });

  test("returns the buffers of large values for reuse once they are written", () => {
    const { clients, givenBack } = setUp();
    const handlers = clients.accept(new FakeLink("client", {}));
    const value = new Uint8Array(10_000);
    const got = { kind: "got", id: 1, found: true, format: 1, value, version: 0, expiresAt: 0 } as const;

    handlers.onLargeWritten?.([{ kind: "written", id: 2, outcome: true }, got]);

    expect(givenBack).toEqual([value]);
  });

  test("records each request's duration and outcome", () => {
    const { clients, open, passTime, page } = setUp();
    open().receive(get(1), get(2));

    clients.reply(1, { kind: "commanded", id: 1 }, passTime(40));
    clients.reply(
      1,
      { kind: "failed", id: 2, code: "ERR_TIMEOUT", message: "", applied: "no", elsewhere: false },
      passTime(0),
    );

    expect(page()).toContain('ringhold_requests_total{kind="get",outcome="ok"} 1\n');
    expect(page()).toContain('ringhold_requests_total{kind="get",outcome="ERR_TIMEOUT"} 1\n');
    expect(page()).toContain('ringhold_request_seconds_sum{kind="get"} 0.08\n');
  });

  test("counts synchronous replies by request kind, and omits confirmations", () => {
    const { clients, core, open, page } = setUp();
    const link = open();
    core.feed = () => {
      for (const id of [0, 1, 2]) clients.reply(1, { kind: "cleared", id }, 0);
    };

    link.receive(
      { kind: "confirm", id: 0, upTo: 1, lacking: [], namedBefore: 0 },
      { kind: "release", id: 1, key: "k", version: 1, restMs: 0 },
      { kind: "invalidateAll", id: 2, tags: [1], prefixes: [], notAfter: 0 },
    );

    const counted = [...page().matchAll(/^ringhold_requests_total\{kind="(\w+)",outcome="ok"\} 1$/gm)];
    expect(counted.map(([, kind]) => kind)).toEqual(["release", "invalidateAll"]);
  });

  test("counts an error under the kind of its own request in a mixed batch", () => {
    const { clients, core, open, page } = setUp();
    const link = open();
    const failure = {
      kind: "failed",
      code: "ERR_TIMEOUT",
      message: "",
      applied: "no",
      elsewhere: false,
    } as const;
    core.feed = () => {
      clients.reply(1, { ...failure, id: 1 }, 0);
      clients.reply(1, { kind: "overloaded", ids: [2], retryAfterMs: 1 }, 0);
    };

    link.receive({ kind: "confirm", id: 0, upTo: 1, lacking: [], namedBefore: 0 }, get(1), get(2));

    expect(page()).toContain('{kind="get",outcome="ERR_TIMEOUT"} 1\n');
    expect(page()).toContain('{kind="get",outcome="ERR_OVERLOADED"} 1\n');
  });

  test("counts a fast-path write once, and refuses one with another client's ID", () => {
    const { clients, inputs, open, page } = setUp();
    const entry = {
      key: "k",
      version: 2,
      origin: 1,
      expiresAt: 0,
      format: 2,
      value: new Uint8Array(1),
    } as const;
    const replicate = (id: number, opClient: number): ClientRequest => ({
      ...{ kind: "replicate", id, ringId: "r" as RingId, purpose: "client", over: 1, notAfter: 0 },
      entry: { ...entry, opClient, opSeq: id, opAttempt: 1 },
    });
    const link = open();
    link.receive(replicate(1, link.remote.clientId), replicate(2, link.remote.clientId + 1));

    const stored = { kind: "replicated", id: 1, status: "stored", isInSync: true, heldVersion: 2 } as const;
    clients.reply(1, stored, 0, true);
    expect(page()).toContain('ringhold_requests_total{kind="write",outcome="ok"} 0\n');
    link.receive(replicate(3, link.remote.clientId));
    clients.reply(1, { ...stored, id: 3 }, 0);

    expect(page()).toContain('ringhold_requests_total{kind="write",outcome="ok"} 1\n');
    expect(inputs.flatMap((input) => (input.kind === "client" ? input.request : []))).toMatchObject([
      { id: 1 },
      { id: 3 },
    ]);
    expect(clients.inFlightCount).toBe(0);
  });

  test("counts read hits and misses", () => {
    const { clients, open, page } = setUp();
    open().receive(get(1), get(2), get(3));
    const got = { kind: "got", format: 1, value: new Uint8Array(0), version: 0, expiresAt: 0 } as const;

    for (const id of [1, 2, 3]) clients.reply(1, { ...got, id, found: id === 1 }, 0);

    expect(page()).toContain('ringhold_reads_total{result="hit"} 1\n');
    expect(page()).toContain('ringhold_reads_total{result="miss"} 2\n');
  });

  test("counts a claim as a read only if it stands in for one, and as a hit only if the value is fresh", () => {
    const { clients, open, metrics } = setUp();
    const claim = { kind: "claim", key: "k", isEarly: false, waitMs: 0, notAfter: 0 } as const;
    open().receive(...[1, 2, 3].map((id) => ({ ...claim, id, isRead: true })), { ...claim, id: 4 });
    const stored = {
      key: "k",
      found: true,
      format: 1,
      value: new Uint8Array(0),
      version: 0,
      expiresAt: 0,
    } as const;

    for (const [index, status] of (["fresh", "yours", "taken", "fresh"] as const).entries())
      clients.reply(1, { kind: "claimed", id: index + 1, status, ...stored }, 0);

    expect(metrics.totals).toMatchObject({ hits: 1, misses: 2 });
    expect(metrics.hotKeys.recentReads).toBe(3);
  });

  test("counts the requests in flight correctly whatever IDs clients use", () => {
    const { clients, open } = setUp();
    const link = open();

    link.receive(get(1), get(1), get(2), { kind: "ping", sentMs: 1 });
    expect(clients.inFlightCount).toBe(3);
    clients.reply(1, { kind: "commanded", id: 1 }, 0);
    clients.reply(1, { kind: "commanded", id: 1 }, 0);
    expect(clients.inFlightCount).toBe(1);
    link.terminate();

    expect(clients.inFlightCount).toBe(0);
    expect(clients.count).toBe(0);
  });

  test("refuses new requests while draining so that clients go elsewhere, and answers the others", () => {
    const { clients, inputs, open } = setUp();
    const link = open();
    link.receive(get(1));

    clients.drain();
    link.receive(get(2), { kind: "ping", sentMs: 1 });
    clients.reply(1, { kind: "commanded", id: 1 }, 0);

    expect(link.sent).toMatchObject([
      { kind: "failed", id: 2, code: "ERR_CLOSED", applied: "no", elsewhere: true },
      { kind: "commanded", id: 1 },
    ]);
    expect(inputs.at(-1)).toMatchObject({ request: { kind: "ping" } });
    expect(clients.inFlightCount).toBe(0);
  });

  test("answers with an error when the answer is too large for a frame", () => {
    const { open } = setUp();
    const link = open();

    link.oversized({
      kind: "got",
      id: 3,
      found: true,
      format: 0,
      value: new Uint8Array(9),
      version: 0,
      expiresAt: 0,
    });

    expect(link.sent).toMatchObject([{ kind: "failed", id: 3, code: "ERR_TOO_LARGE", elsewhere: false }]);
  });

  test("sends one overloaded reply for several requests, and counts each", () => {
    const { clients, open, page } = setUp();
    const link = open();
    link.receive(get(4), get(5));

    clients.reply(1, { kind: "overloaded", ids: [4, 5], retryAfterMs: 40 }, 0);

    expect(link.sent).toEqual([{ kind: "overloaded", ids: [4, 5], retryAfterMs: 40 }]);
    expect(page()).toContain('ringhold_requests_total{kind="get",outcome="ERR_OVERLOADED"} 2\n');
  });

  test("refuses requests, except pings, at a connection's in-flight limit", () => {
    const { clients, inputs, open } = setUp();
    const link = open();
    for (let id = 0; id < CONNECTION_PENDING_MAX; id += 1_024)
      link.receive(...Array.from({ length: 1_024 }, (_, index) => get(id + index)));
    expect(link.sent).toEqual([]);

    link.receive(get(90_000), { kind: "ping", sentMs: 1 }, get(90_001));

    expect(link.sent).toMatchObject([{ kind: "overloaded", ids: [90_000, 90_001] }]);
    expect(inputs.at(-1)).toMatchObject({ request: { kind: "ping" } });
    expect(clients.inFlightCount).toBe(CONNECTION_PENDING_MAX);
  });

  test("enforces the in-flight limit even when all requests have the same ID", () => {
    const { inputs, open } = setUp();
    const link = open();

    for (let sent = 0; sent < 3 * CONNECTION_PENDING_MAX; sent += 1_024)
      link.receive(...Array.from({ length: 1_024 }, () => get(1)));

    const fed = inputs.reduce(
      (sum, input) => sum + (input.kind === "clientBatch" ? input.requests.length : 0),
      0,
    );
    expect(fed).toBeLessThanOrEqual(CONNECTION_PENDING_MAX + 1_024);
  });

  test("closes all links", () => {
    const { clients, open } = setUp();
    const links = [open(), open()];

    clients.close();

    expect(links.map(({ closeReason }) => closeReason)).toEqual(["closed", "closed"]);
  });
});
