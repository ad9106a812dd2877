// Tells from a socket's addresses whether its traffic stays on this machine.

import type { Socket } from "node:net";
import { isLoopbackHost } from "../../base/connection/address.ts";

/** Whether a socket's IP address is on loopback. A server on `::` sees IPv4 addresses in mapped form. */
export function isLoopbackIp(ip: string): boolean {
  return isLoopbackHost(unmapped(ip));
}

/**
 * Names a loopback connection by its two ends; "" for any other. One from an address to itself counts too, as
 * from an application to its machine's node. Both sides get the same name unless a proxy or a port forward
 * lies between them, which may lead anywhere.
 */
export function loopbackName({
  localAddress = "",
  localPort,
  remoteAddress = "",
  remotePort,
}: Socket): string {
  const isToItself = localAddress !== "" && localAddress === remoteAddress;
  if (!isToItself && !(isLoopbackIp(localAddress) && isLoopbackIp(remoteAddress))) return "";
  return [`${unmapped(localAddress)}:${localPort}`, `${unmapped(remoteAddress)}:${remotePort}`].sort().join();
}

function unmapped(ip: string): string {
  return ip.replace(/^::ffff:/, "");
}
