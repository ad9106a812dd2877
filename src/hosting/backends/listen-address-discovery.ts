// Finds the addresses at which an embedded node should listen, from its seeds.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isIPv4 } from "node:net";
import {
  type Address,
  DEFAULT_PORT,
  formatAddress,
  isIpAddress,
  isLoopbackHost,
  parseAddress,
} from "../../base/connection/address.ts";
import { localAddresses } from "../../io/network/local-addresses.ts";
import { lookUp } from "../../server/links/dns.ts";
import { isWildcardHost, type NodeOptions, type ResolvedNodeOptions } from "../../server/options.ts";

/** Returns the listen addresses to try, in order. The last uses port 0, so the OS picks a free port. */
export async function placesOf(given: NodeOptions, resolved: ResolvedNodeOptions): Promise<NodeOptions[]> {
  const listens = given.listen === undefined ? await defaultListens(resolved) : [resolved.listen];
  // `listens` is never empty.
  const first = listens[0]!;
  let { advertise } = resolved;
  if (advertise === undefined && isWildcardHost(first.host))
    advertise = { host: (await ownAddresses(resolved.seeds))[0]!.host, port: 0 };
  const at = (listen: Address, advertised: Address | undefined): NodeOptions => ({
    listen: formatAddress(listen),
    advertise: advertised && formatAddress(advertised),
  });
  const free = at({ ...first, port: 0 }, advertise && { ...advertise, port: 0 });
  return [...listens.map((listen) => at(listen, advertise)), free];
}

async function defaultListens({ advertise, seeds }: ResolvedNodeOptions): Promise<readonly Address[]> {
  if (advertise === undefined) return ownAddresses(seeds);
  if (isLoopbackHost(advertise.host)) return [advertise];
  // Listen on all interfaces: behind NAT, the advertised address is not one of this machine's.
  return [{ host: advertise.host.includes(":") ? "::" : "0.0.0.0", port: advertise.port }];
}

/**
 * Returns one or more addresses on which this node could listen, the best first. If some seed addresses
 * belong to this machine, returns those: a new cluster forms only when a node answers at every seed address.
 * Otherwise returns the local IP address that routes to a seed, with that seed's port.
 */
async function ownAddresses(seeds: readonly string[]): Promise<readonly Address[]> {
  const parsed = seeds.flatMap((seed) => parseAddress(seed) ?? []);
  const all = (await Promise.all(parsed.map(resolveSeed))).flat();
  // Prefer non-loopback addresses. A machine's own name often resolves to loopback, which other machines
  // cannot reach.
  const targets = preferring(all, ({ host }) => !isLoopbackHost(host));
  const interfaces = localAddresses();
  const own = targets.filter(
    ({ host }) => isLoopbackHost(host) || interfaces.some((at) => at.address === host),
  );
  if (own.length > 0) return own;
  for (const target of targets) {
    const host = await sourceOfRoute(target);
    if (host !== undefined) return [{ host, port: target.port }];
  }
  // No seed is routable, so use any external interface. That is normal for the first instance of a new
  // service, whose DNS name may not resolve yet.
  const external = interfaces.filter(({ internal, address }) => !internal && !address.startsWith("fe80:"));
  const host = preferring(external, ({ address }) => isIPv4(address))[0]?.address ?? "127.0.0.1";
  return [{ host, port: parsed[0]?.port ?? DEFAULT_PORT }];
}

/** Resolves a seed's host name, preferring IPv4. Returns no addresses if the lookup fails. */
async function resolveSeed({ host, port }: Address): Promise<readonly Address[]> {
  const ips = isIpAddress(host) ? [host] : await lookUp(host).catch(() => []);
  return preferring(ips, isIPv4).map((ip) => ({ host: ip, port }));
}

/** Returns the local IP address that routes to the target, by connecting a UDP socket (sends nothing). */
async function sourceOfRoute({ host, port }: Address): Promise<string | undefined> {
  const socket = createSocket(isIPv4(host) ? "udp4" : "udp6");
  try {
    await once(socket.bind({ port: 0, exclusive: true }), "listening");
    socket.connect(port, host);
    await once(socket, "connect");
    return socket.address().address;
  } catch {
    return undefined;
  } finally {
    socket.close();
  }
}

/** Returns the items that match, or all of them if none does. */
function preferring<T>(items: readonly T[], matches: (item: T) => boolean): readonly T[] {
  return items.some(matches) ? items.filter(matches) : items;
}
