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
  const sharing = { turns, unread: new OutputBufferLimit(1, () => nowMs) };
  const connect = () => {
    const link = { handled: [] as number[], waitedMs: 0, isPaused: false, hasRoom: true, sent: 0 };
    const inbox = new RequestInbox(sharing, {
      decode: (frame) => Array.from(frame, (): Message => ({ kind: "ping", sentMs: link.sent++ })),
      handle(requests, waitedMs) {
        for (const request of requests) if (request.kind === "ping") link.handled.push(request.sentMs);
        link.waitedMs = waitedMs;
        nowMs += requests.length / 100;
      },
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

describe("RequestInbox", () => {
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
