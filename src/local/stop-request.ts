// Asks a node process on this machine to stop gracefully. On Windows every signal kills outright, so there a
// named pipe takes the place of SIGTERM. By default only its creator and administrators may write to a pipe,
// as with a signal. A command on the node's port would let any client of an open cluster end the process.

import { connect, createServer } from "node:net";
import { ignoreError } from "../io/network/ignore-socket-error.ts";

/** On Windows, calls `stop` for each request until this process exits. Does not keep the process alive. */
export function onStopRequest(stop: () => void): void {
  if (process.platform !== "win32") return;
  // Anyone may connect to read, so a connection alone is no request.
  createServer((socket) => socket.on("error", ignoreError).once("data", stop).unref())
    .on("error", ({ message }) => process.emitWarning(`Cannot listen for stop requests: ${message}`))
    .listen({ path: pipeOf(process.pid), exclusive: true })
    .unref();
}

/**
 * Sends a stop request, without waiting for its effect.
 *
 * @param terminate Sends SIGTERM. On Windows it ends a node that has no pipe yet.
 */
export function requestStop(pid: number, terminate: () => void): void {
  if (process.platform !== "win32") {
    terminate();
    return;
  }
  const socket = connect({ path: pipeOf(pid) }, () => socket.off("error", terminate).end("stop"));
  socket.on("error", ignoreError).once("error", terminate).unref();
}

function pipeOf(pid: number): string {
  return `\\\\.\\pipe\\ringhold-stop-${pid}`;
}
