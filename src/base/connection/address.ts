// Parses and formats addresses: `host:port`, `[::1]:7400`, `ringhold://a:7400,b:7400`. Host names are not
// resolved here, so that a cluster survives DNS changes.

export const DEFAULT_PORT = 7400;

/** Maximum addresses in a seed list. Every seed is dialled, and a longer list is surely a mistake. */
export const SEEDS_MAX = 256;

/** A host (name, IPv4, or IPv6 without brackets) and a port from 0 to 65,535. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

export const PORT_MAX = 65_535;

const ADDRESS = /^(?:\[([0-9A-Fa-f:.]{2,64})\]|([A-Za-z0-9._-]{1,253}))(?::(\d{1,5}))?$/;

/** Parses `host`, `host:port` or `[ipv6]:port`; else `undefined`. The port defaults to 7400. */
export function parseAddress(text: string): Address | undefined {
  const match = ADDRESS.exec(text.trim());
  if (match === null) return undefined;
  const port = match[3] === undefined ? DEFAULT_PORT : Number(match[3]);
  return port > PORT_MAX ? undefined : { host: match[1] ?? match[2] ?? "", port };
}

/** A placeholder for a member's address. Released nodes and clients need a valid one, unique in the ring. */
export function unknownAddress(index: number): string {
  return `unknown-${index + 1}.invalid:${DEFAULT_PORT}`;
}

export function isUnknownAddress(address: string): boolean {
  return /^unknown-\d+\.invalid:/.test(address);
}

/** Formats an address as `host:port`, with an IPv6 host in brackets. */
export function formatAddress(address: Address): string {
  const host = address.host.includes(":") ? `[${address.host}]` : address.host;
  return `${host}:${address.port}`;
}

/**
 * Parses a list of seed addresses: `"a:7400,b:7400"`, `"ringhold://a,b"`, or an array of such strings.
 * Returns distinct `host:port` strings in the given order. Returns `{ bad }` instead if an address is
 * invalid, or if there are more than {@link SEEDS_MAX}.
 */
export function parseSeeds(
  input: string | readonly string[],
): { readonly seeds: readonly string[] } | { readonly bad: string } {
  const seeds = new Set<string>();
  for (const text of typeof input === "string" ? [input] : input) {
    const list = text.trim().replace(/^ringhold:\/\//, "");
    for (const part of list.replace(/\/$/, "").split(",")) {
      const address = parseAddress(part);
      if (address === undefined || address.port === 0) return { bad: part };
      seeds.add(formatAddress(address));
      if (seeds.size > SEEDS_MAX) return { bad: `more than ${SEEDS_MAX} addresses` };
    }
  }
  return { seeds: [...seeds] };
}

/** Whether the host is an IP address rather than a DNS name. */
export function isIpAddress(host: string): boolean {
  return host.includes(":") || /^\d{1,3}(\.\d{1,3}){3}$/.test(host);
}

/** Whether only processes of this machine can reach the host: 127.0.0.0/8, `::1` or `localhost`. */
export function isLoopbackHost(host: string): boolean {
  if (host === "localhost" || host === "::1") return true;
  const match = /^127\.(\d{1,3})\.(\d{1,3})\.(\d{1,3})$/.exec(host);
  return match?.slice(1).every((part) => Number(part) <= 255) ?? false;
}

/** The host of a `host:port`; "" if the address is invalid. */
export function hostOf(address: string): string {
  return parseAddress(address)?.host.toLowerCase() ?? "";
}

/** Whether two `host:port` addresses have the same host, or are both loopback addresses. */
export function isSameMachine(one: string, other: string): boolean {
  const hosts = [hostOf(one), hostOf(other)];
  return hosts[0] === hosts[1] || hosts.every(isLoopbackHost);
}
