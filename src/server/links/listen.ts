// Binds a node's port, and determines its advertised address.

import cluster from "node:cluster";
import { isIP, type Server, type Socket } from "node:net";
import { type Address, formatAddress } from "../../base/connection/address.ts";
import { CacheError, optionError } from "../../base/errors.ts";
import { ignoreError } from "../../io/network/ignore-socket-error.ts";
import { localAddresses } from "../../io/network/local-addresses.ts";
import { isWildcardHost } from "../options.ts";

/** Advice for common bind errors. */
const ADVICE: Readonly<Record<string, string>> = {
  EADDRINUSE: "another process listens there: stop it, or choose another port",
  EACCES: "this user may not listen there: choose a port above 1023",
  EADDRNOTAVAIL: "this machine has no such address: choose one of its own, or 0.0.0.0 for all",
  ENOTFOUND: "the host name is not known: use an IP address",
  EAI_AGAIN: "the host name could not be looked up: use an IP address",
};
const WORKER_ADVICE =
  "workers of node:cluster or PM2 cannot share a node's port: use createCache(), or give each worker its own port";

/**
 * Binds the server, and resolves to the bound address with its actual port.
 *
 * @param option The option that named the address, for the error's details.
 * @throws {CacheError} ERR_INVALID_OPTION with the address, the system's error code and advice
 */
export async function listen(server: Server, address: Address, option = "listen"): Promise<Address> {
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    // Without `exclusive`, workers of `node:cluster` would share one port while each has its own cache.
    server.listen({ host: address.host, port: address.port, backlog: 511, exclusive: true }, () => {
      server.off("error", reject);
      resolve();
    });
  }).catch((error: NodeJS.ErrnoException) => {
    const code = error.code ?? error.message;
    const isShared = code === "EADDRINUSE" && cluster.isWorker;
    const advice = isShared ? WORKER_ADVICE : (ADVICE[code] ?? "choose another address");
    const message = `Cannot listen on ${formatAddress(address)} (${code}): ${advice}`;
    throw new CacheError("ERR_INVALID_OPTION", message, {
      details: { option, address: formatAddress(address), systemCode: code },
      cause: error,
    });
  });
  const bound = server.address();
  const port = typeof bound === "object" && bound !== null ? bound.port : address.port;
  return { host: address.host, port };
}

/**
 * Returns the address to bind, normally the configured one. If that is `0.0.0.0` (IPv4 only) but the node
 * advertises an IPv6 address, returns `::` instead, which accepts both IPv4 and IPv6.
 */
export function bindAddress(given: Address, advertisedHost: string): Address {
  if (given.host !== "0.0.0.0" || isIP(advertisedHost) !== 6) return given;
  // Without IPv6, this machine cannot bind `::`. The advertised IPv6 address must then belong to a proxy.
  const hasIpv6 = localAddresses().some((at) => at.family === "IPv6");
  return hasIpv6 ? { host: "::", port: given.port } : given;
}

/**
 * Queues incoming connections while the node is starting. Call it before `listen`.
 *
 * @returns A function that puts the server's listeners back and returns a second function. The second one
 * hands the queued connections to the listeners. More listeners may be added between the two calls.
 */
export function holdConnections(server: Server): () => () => void {
  const listeners = server.listeners("connection") as ((socket: Socket) => void)[];
  const waiting: Socket[] = [];
  const hold = (socket: Socket) => waiting.push(socket.on("error", ignoreError));
  server.removeAllListeners("connection");
  server.on("connection", hold);
  return () => {
    server.off("connection", hold);
    for (const listener of listeners) server.on("connection", listener);
    return () => {
      for (const socket of waiting) if (!socket.destroyed) server.emit("connection", socket);
    };
  };
}

/**
 * The address that other nodes and clients dial: the `advertise` option (port 0 means the bound port), or
 * else the bound address. A bound wildcard is replaced by the machine's first non-loopback address.
 *
 * @throws {CacheError} ERR_INVALID_OPTION when bound to a wildcard on a machine with only loopback addresses
 */
export function advertisedAddress(bound: Address, option: Address | undefined): Address {
  if (option !== undefined) return { host: option.host, port: option.port === 0 ? bound.port : option.port };
  if (!isWildcardHost(bound.host)) return bound;
  const family = isIP(bound.host) === 6 ? "IPv6" : "IPv4";
  const external = localAddresses().filter(
    (address) => !address.internal && !address.address.startsWith("fe80:"),
  );
  // Prefer the IP version of the bound address, but take any: a socket bound to `::` also accepts IPv4.
  const host = (external.find((address) => address.family === family) ?? external[0])?.address;
  if (host !== undefined) return { host, port: bound.port };
  throw optionError(
    "advertise",
    `Cannot choose an address to advertise for ${formatAddress(bound)}: this machine has loopback addresses only; set --advertise HOST:PORT`,
  );
}
