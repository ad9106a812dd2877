// A WebSocket relay in front of a node, which lets a test change the frames of its links.

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import type { TestContext } from "vitest";
import WebSocket, { WebSocketServer } from "ws";

export interface FramePlace {
  readonly path: string;
  readonly from: "dialer" | "acceptor";
  /** Counts one side's frames on one link. With a secret, 0 and 1 are the handshake. */
  readonly index: number;
}

/** Returns the frames to send in place of one. */
export type FrameChange = (frame: Buffer, place: FramePlace) => readonly Uint8Array[];

/** Returns what a relay can do to the frames of one direction. Each call gets a fresh state. */
export const FRAME_FAULTS = {
  changed: () => (frame) => [frame.map((byte, at) => (at === frame.length >> 2 ? byte ^ 1 : byte))],
  "cut short": () => (frame) => [frame.subarray(0, 5)],
  repeated: () => (frame) => [frame, frame],
  reordered: () => {
    let held: Buffer | undefined;
    return (frame) => {
      const earlier = held;
      held = earlier === undefined ? frame : undefined;
      return earlier === undefined ? [] : [frame, earlier];
    };
  },
} as const satisfies Record<string, () => FrameChange>;

export interface FrameRelay {
  readonly address: string;
  /** Every frame that has arrived, in either direction. */
  readonly frames: Buffer[];
  /** How many links have closed. */
  closedCount: number;
  change: FrameChange;
}

/** Starts a relay to `target` (`host:port`), which stops when the test finishes. */
export async function frameRelay(
  { onTestFinished }: Pick<TestContext, "onTestFinished">,
  target: string,
): Promise<FrameRelay> {
  const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
  await once(server, "listening");
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const relay: FrameRelay = { address, frames: [], closedCount: 0, change: (frame) => [frame] };
  server.on("connection", (dialer, { url: path = "" }) => {
    const acceptor = new WebSocket(`ws://${target}${path}`);
    dialer.pause();
    acceptor.on("open", () => dialer.resume());
    dialer.on("close", () => relay.closedCount++);
    for (const [from, source, sink] of [
      ["dialer", dialer, acceptor],
      ["acceptor", acceptor, dialer],
    ] as const) {
      let index = 0;
      source.on("message", (frame: Buffer) => {
        relay.frames.push(frame);
        for (const each of relay.change(frame, { path, from, index: index++ })) sink.send(each);
      });
      source.on("error", () => {}).on("close", () => sink.terminate());
    }
  });
  onTestFinished(() => {
    for (const client of server.clients) client.terminate();
    server.close();
  });
  return relay;
}
