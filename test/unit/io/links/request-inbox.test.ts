import { describe, expect, test } from "vitest";
import type { Message } from "../../../../src/core/messages/message.ts";
import { OutputBufferLimit } from "../../../../src/io/flow-control/output-buffer-limit.ts";
import { RoundRobinScheduler } from "../../../../src/io/flow-control/round-robin-scheduler.ts";
import { RequestInbox } from "../../../../src/io/links/request-inbox.ts";

const turn = () => new Promise(setImmediate);
/** A request takes 10 µs, so a frame of this many takes more than a share. */
const FULL_FRAME = new Uint8Array(128);

/** A node whose clock moves only with the requests that it handles. Each byte of a frame is one request. */
function startNode() {
  let nowMs = 0;
  const turns = new RoundRobinScheduler({ nowMs: () => nowMs });
  const sharing = { turns, unread: new OutputBufferLimit(1, turns) };
  const connect = () => {
    const link = { handled: [] as number[], waitedMs: 0, isPaused: false, hasRoom: true, sent: 0 };
    const inbox = new RequestInbox(sharing, {
      decode: (frame) => Array.from(frame, (): Message => ({ kind: "ping", sentMs: link.sent++ })),
      handle(requests, waitedMs) {
        for (const request of requests) if (request.kind === "ping") link.handled.push(request.sentMs);
        link.waitedMs = waitedMs;
        nowMs += requests.length / 100;
      },
      replyBytesOf: () => 0,
      hasRoom: () => link.hasRoom,
      rest(isPaused) {
        link.isPaused = isPaused;
      },
    });
    const send = (frames: number) => {
      for (let count = 0; count < frames; count++) inbox.add(FULL_FRAME);
    };
    return Object.assign(link, { inbox, send });
  };
  return { connect, nowMs: () => nowMs };
}

/** Links whose requests are reads. Each byte of a frame is the size of a reply, in units of 100 kB. */
function startReaders(count: number) {
  const turns = new RoundRobinScheduler({ nowMs: () => 0 });
  const sharing = { turns, unread: new OutputBufferLimit(30_000_000, turns) };
  return Array.from({ length: count }, () => {
    const [sizes, started]: [number[], number[]] = [[], []];
    const inbox = new RequestInbox(sharing, {
      decode: (frame) =>
        Array.from(frame, (size): Message => {
          const id = sizes.push(size * 100_000) - 1;
          return { kind: "get", id, key: "k", read: "one", want: "value", notAfter: 0 };
        }),
      handle: (requests) => started.push(...requests.map((request) => (request as { id: number }).id)),
      replyBytesOf: (request) => sizes[(request as { id: number }).id]!,
      hasRoom: () => true,
      rest: () => {},
    });
    // Small reads first, after which a portion has its full length.
    inbox.add(new Uint8Array(1_000));
    started.length = 0;
    return { inbox, started };
  });
}

describe("RequestInbox", () => {
  test("starts only a few large reads of a link until they are answered or refused", async () => {
    const { inbox, started } = startReaders(1)[0]!;

    inbox.add(new Uint8Array(128).fill(10));
    await turn();
    expect(started).toHaveLength(5);
    inbox.noteReply({ kind: "cleared", id: started[0]! }, 10);
    inbox.noteReply({ kind: "overloaded", ids: started.slice(1, 3), retryAfterMs: 1 }, 10);
    await turn();

    expect(started).toHaveLength(8);
    inbox.clear();
  });

  test("starts no large read of any link while the node's limit is taken, but small ones", async () => {
    const [light, ...heavy] = startReaders(41);
    const startedCount = () => heavy.flatMap(({ started }) => started).length;

    for (const { inbox } of heavy) inbox.add(new Uint8Array(128).fill(10));
    await turn();
    light!.inbox.add(new Uint8Array(3));
    expect([startedCount(), light!.started.length]).toEqual([11, 3]);
    heavy[0]!.inbox.clear();

    await expect.poll(startedCount).toBe(12);
    for (const { inbox } of heavy) inbox.clear();
  });

  test("handles a light link's request at once while ten links have a backlog", async () => {
    const node = startNode();
    const light = node.connect();
    const heavy = Array.from({ length: 10 }, node.connect);
    for (const link of heavy) link.send(20);
    await turn();

    light.inbox.add(new Uint8Array(1));
    const beforeMs = node.nowMs();
    expect(light.handled).toEqual([0]);
    await turn();

    expect(node.nowMs() - beforeMs).toBeLessThan(2);
    for (const link of heavy) link.inbox.clear();
  });

  test("handles two backlogs in turns and in order, and reports how long they waited", async () => {
    const node = startNode();
    const [first, second] = [node.connect(), node.connect()];

    first.send(20);
    second.send(20);
    while (first.handled.length < 20 * 128) await turn();

    expect(first.handled).toEqual([...first.handled.keys()]);
    expect(second.handled.length).toBeGreaterThanOrEqual(19 * 128);
    expect(first.waitedMs).toBeGreaterThan(40);
    second.inbox.clear();
  });

  test("stops reading a link with a long backlog, and reads it again later", async () => {
    const link = startNode().connect();

    link.send(2_100);
    expect(link.isPaused).toBe(true);
    while (link.handled.length < 100 * 128) await turn();

    expect(link.isPaused).toBe(false);
    link.inbox.clear();
  });

  test("handles nothing while the link has no room for replies", () => {
    const link = startNode().connect();
    link.hasRoom = false;

    link.inbox.add(new Uint8Array(3));
    expect(link).toMatchObject({ handled: [], isPaused: true });
    link.hasRoom = true;
    link.inbox.resume();

    expect(link).toMatchObject({ handled: [0, 1, 2], isPaused: false });
  });

  test("drain handles the whole backlog of a link that closes", () => {
    const link = startNode().connect();
    link.send(20);

    link.inbox.drain();

    expect(link.handled).toHaveLength(20 * 128);
    link.inbox.clear();
  });
});
