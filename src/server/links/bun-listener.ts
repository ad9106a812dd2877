// Makes a node's HTTP server work on Bun. Bun's `http.Server` parses the connections that it accepts in
// native code. If `connection-limiter.ts` waits for the first bytes, that parser also reads the WebSocket
// frames, and answers them with "400 Bad Request". Connections that a `net.Server` accepts and passes on do
// not reach it.

import type { Server } from "node:http";
import { createServer } from "node:net";
import { CacheError } from "../../base/errors.ts";

/**
 * Replaces the server's `listen`, `address` and `close` with those of a TCP server that feeds it.
 *
 * @throws {CacheError} ERR_UNSUPPORTED on a version of Bun whose HTTP server cannot take such connections
 */
export function listenThroughTcpServer(server: Server): void {
  if (server.listenerCount("connection") === 0) {
    const message = `Cannot start a node on Bun ${process.versions.bun}: use Bun 1.5 or later, or Node.js`;
    throw new CacheError("ERR_UNSUPPORTED", message);
  }
  const tcp = createServer({ noDelay: true, allowHalfOpen: true });
  tcp.maxConnections = server.maxConnections;
  // The HTTP server starts to enforce its timeouts on "listening".
  for (const event of ["connection", "listening", "error"])
    tcp.on(event, (argument: unknown) => server.emit(event, argument));
  const closeHttp = server.close.bind(server);
  Object.assign(server, {
    listen: tcp.listen.bind(tcp),
    address: tcp.address.bind(tcp),
    close() {
      tcp.close();
      return closeHttp();
    },
  });
}
