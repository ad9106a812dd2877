// Reserves TCP ports against the test clusters of other processes.
//
// A killed node's port must refuse connections, so nothing may listen on it. If another test file's cluster
// took it, the node could not restart, and the two clusters would meet and merge. So every test cluster binds
// the UDP port of the same number first, which the operating system frees however the process ends.

import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isPortFree, RESERVABLE_PORTS } from "../local/free-port.ts";

const ATTEMPTS_MAX = 1_000;

/** Returns a free loopback port, which stays reserved until this process ends. */
export async function reservePort(): Promise<number> {
  const { first, end } = RESERVABLE_PORTS;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(first, end);
    const socket = createSocket("udp4").bind(port, "127.0.0.1").unref();
    const isBound = await once(socket, "listening").then(Boolean, () => false);
    if (isBound && (await isPortFree(port))) return port;
    socket.close();
  }
  throw new Error(`Cannot find a free port from ${first} to ${end}`);
}
