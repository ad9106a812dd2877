// Signs of life while a large frame crosses a slow link. Heartbeats wait behind such a frame, so both ends
// would take the connection for dead.
//
// The receiver sees the bytes arrive. The sender cannot tell from its send buffer, because the operating
// systems hold megabytes, also for a frozen process. So the receiver answers with unsolicited WebSocket pongs
// (RFC 6455, section 5.5.3).

import type { Socket } from "node:net";
import type WebSocket from "ws";
import { PROGRESS_MS } from "../../core/shared/failover-timing.ts";
import { monotonicMs } from "../time/clock.ts";

/** A shorter read may consist of pongs alone, which must not be answered. */
const PART_BYTES_MIN = 512;

/** Calls `onProgress` at intervals while a frame in either direction takes longer than `PROGRESS_MS`. */
export function watchTransfers(webSocket: WebSocket, socket: Socket, onProgress: () => void): void {
  let hasFrameEnded = false;
  /** When the unfinished frame began to arrive, or was last reported. */
  let sinceMs: number | undefined;
  webSocket.on("pong", onProgress);
  webSocket.on("message", () => {
    hasFrameEnded = true;
  });
  // This listener runs after that of `ws`, which has then emitted the frames that the chunk completes.
  socket.on("data", (chunk: Buffer) => {
    if (hasFrameEnded) {
      hasFrameEnded = false;
      sinceMs = undefined;
      return;
    }
    if (chunk.length < PART_BYTES_MIN) return;
    const nowMs = monotonicMs();
    sinceMs ??= nowMs;
    if (nowMs - sinceMs < PROGRESS_MS) return;
    sinceMs = nowMs;
    if (webSocket.bufferedAmount === 0) webSocket.pong();
    onProgress();
  });
}
