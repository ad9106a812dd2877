// TLS channel binding: a value that only the two ends of one TLS connection can compute. It is part of the
// proofs of the handshake. So a man in the middle, who has one connection with each side, cannot relay a
// proof. Source: RFC 9266, "tls-exporter".

import type { Duplex } from "node:stream";
import { TLSSocket } from "node:tls";
import { CacheError } from "../../base/errors.ts";

const LABEL = "EXPORTER-Channel-Binding";
const BYTES = 32;

/** The connection's 32-byte channel binding; empty for a connection without TLS. */
export function tlsChannelBinding(socket: Duplex): Uint8Array {
  if (!(socket instanceof TLSSocket)) return new Uint8Array(0);
  // Callers have received data by now. A mock that relays the connection, as nock 15 does, omits this flag.
  Reflect.set(socket, "_secureEstablished", true);
  return socket.exportKeyingMaterial(BYTES, LABEL, Buffer.alloc(0));
}

/** @throws {CacheError} ERR_UNSUPPORTED if this runtime cannot compute a channel binding, as Deno cannot */
export function requireChannelBinding(): void {
  if (typeof TLSSocket.prototype.exportKeyingMaterial === "function") return;
  const message = "Cannot use TLS: this runtime's node:tls lacks exportKeyingMaterial. Use Node.js or Bun";
  throw new CacheError("ERR_UNSUPPORTED", message);
}
