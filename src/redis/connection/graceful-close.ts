// Graceful close (lingering close) of a client socket: pending output is sent, and the client gets a grace
// period to read it. The deadline is fixed, because a client that keeps sending would never trigger an idle
// timeout.

import type { Socket } from "node:net";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

/** Ends the socket, and destroys it if it is still open after `msMax`. Further input is discarded. */
export function endSocket(socket: Socket, msMax: number): void {
  socket.end();
  // Unread input would turn the close into a TCP reset, and the last reply would be lost.
  socket.resume();
  const timer = setTimeout(() => socket.destroy(), msMax);
  // The timer must not keep a stopped node's process alive.
  timer.unref();
  socket.once("close", () => clearTimeout(timer));
}
