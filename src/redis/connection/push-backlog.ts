// Bounds the push messages (Pub/Sub, invalidations) that wait for slow readers, over all connections of a
// node. Publishers cannot be slowed down, so the connection that is furthest behind is closed instead.
//
// A large message is serialized once and counted once, however many connections it waits for.

import type { Writable } from "node:stream";
import { type Protocol, type Reply, ReplyWriter } from "../protocol/reply.ts";

/** Unsent bytes above which one connection is closed, as in Redis. */
const CONNECTION_BYTES_MAX = 32 * 1024 * 1024;
/** Unsent bytes of all connections, above which the slowest are closed. */
const TOTAL_BYTES_MAX = 40 * 1024 * 1024;
/** The memory that a queued socket write takes beside its bytes. */
const WRITE_BYTES = 512;

/** Writes push messages to sockets, and closes sockets whose backlog is too large. */
export class PushBacklog {
  readonly #unsent = new Map<Writable, Set<{ readonly bytes: Buffer }>>();
  /** For each buffer, the number of queued writes of it. */
  readonly #uses = new Map<Buffer, number>();
  readonly #serialized = { 2: new WeakMap<object, Buffer>(), 3: new WeakMap<object, Buffer>() };
  readonly #onDisconnect: () => void;
  #bytes = 0;

  constructor(onDisconnect: () => void) {
    this.#onDisconnect = onDisconnect;
  }

  /** Serializes a message. Returns the same buffer to all its receivers. */
  shared(message: Reply & object, protocol: Protocol): Buffer {
    const known = this.#serialized[protocol].get(message);
    if (known !== undefined) return known;
    const writer = new ReplyWriter();
    writer.write(message, protocol);
    const bytes = writer.take();
    this.#serialized[protocol].set(message, bytes);
    return bytes;
  }

  write(socket: Writable, bytes: Buffer): void {
    if (socket.destroyed) return;
    const write = { bytes };
    // The callback also runs when the socket is destroyed.
    socket.write(bytes, () => this.#release(socket, write));
    if (socket.writableLength === 0) return;
    this.#unsent.set(socket, (this.#unsent.get(socket) ?? new Set()).add(write));
    const uses = this.#uses.get(bytes) ?? 0;
    this.#uses.set(bytes, uses + 1);
    this.#bytes += WRITE_BYTES + (uses === 0 ? bytes.length : 0);
    if (socket.writableLength > CONNECTION_BYTES_MAX) this.#disconnect(socket);
    while (this.#bytes > TOTAL_BYTES_MAX)
      this.#disconnect(
        [...this.#unsent.keys()].reduce((a, b) => (b.writableLength > a.writableLength ? b : a)),
      );
  }

  #disconnect(socket: Writable): void {
    for (const write of this.#unsent.get(socket) ?? []) this.#release(socket, write);
    socket.destroy();
    this.#onDisconnect();
  }

  #release(socket: Writable, write: { readonly bytes: Buffer }): void {
    const writes = this.#unsent.get(socket);
    if (writes?.delete(write) !== true) return;
    if (writes.size === 0) this.#unsent.delete(socket);
    const { bytes } = write;
    const uses = (this.#uses.get(bytes) ?? 0) - 1;
    if (uses === 0) this.#uses.delete(bytes);
    else this.#uses.set(bytes, uses);
    this.#bytes -= WRITE_BYTES + (uses === 0 ? bytes.length : 0);
  }
}
