// Unreachable addresses for tests of connection failures. The test process reserves them, so a test never
// connects to an unrelated program by accident.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";

/** A host name that cannot resolve. Its first label exceeds the DNS limit, so no query is even sent. */
export const NO_SUCH_HOST = `${"x".repeat(64)}.invalid`;

let server: Promise<Server> | undefined;

/**
 * Returns a `127.0.0.1:PORT` that refuses connections while this process runs. The port is the local end of
 * an open connection, so no other program can listen on it.
 */
export async function closedAddress(): Promise<string> {
  server ??= startServer();
  const { port } = (await server).address() as AddressInfo;
  const holder = connect(port, "127.0.0.1").unref();
  await once(holder, "connect");
  return `127.0.0.1:${holder.localPort}`;
}

async function startServer(): Promise<Server> {
  const holding = createServer((socket) => socket.unref()).listen(0, "127.0.0.1");
  await once(holding, "listening");
  return holding.unref();
}
