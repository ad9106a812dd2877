// Makes a node's HTTP server work on Bun. Bun's `http.Server` parses accepted connections in native code.
// When `connection-limiter.ts` holds a connection until its first bytes arrive, that native parser also reads
// the WebSocket frames, and answers "400 Bad Request". So a plain `net.Server` accepts the connections
// instead and passes them to the HTTP server, which bypasses the native parser.

import type { Server } from "node:http";
import { createServer } from "node:net";
import { CacheError } from "../../base/errors.ts";

/**
 * Makes a plain TCP server accept connections and pass them to the HTTP server `server`. Replaces the
 * `listen`, `address`, `unref` and `close` methods of `server`.
 *
 * @throws {CacheError} ERR_UNSUPPORTED on a version of Bun whose HTTP server cannot be passed a connection
 */
export function listenThroughTcpServer(server: Server): void {
  if (server.listenerCount("connection") === 0) {
    const message = `Cannot start a node on Bun ${process.versions.bun}: use Bun 1.5 or later, or Node.js`;
    throw new CacheError("ERR_UNSUPPORTED", message);
  }
  const tcp = createServer({ noDelay: true, allowHalfOpen: true });
  tcp.maxConnections = server.maxConnections;
  // Forward the TCP server's events. The HTTP server needs "listening" to start enforcing its timeouts.
  for (const event of ["connection", "listening", "error"])
    tcp.on(event, (argument: unknown) => server.emit(event, argument));
  const closeHttp = server.close.bind(server);
  Object.assign(server, {
    listen: tcp.listen.bind(tcp),
    address: tcp.address.bind(tcp),
    unref: tcp.unref.bind(tcp),
    close() {
      tcp.close();
      return closeHttp();
    },
  });
}
