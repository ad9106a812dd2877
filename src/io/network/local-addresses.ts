// The IP addresses of this machine.

import { type NetworkInterfaceInfo, networkInterfaces } from "node:os";

/** Lists the addresses of all network interfaces, including loopback. */
export function localAddresses(): readonly NetworkInterfaceInfo[] {
  return Object.values(networkInterfaces()).flatMap((list) => list ?? []);
}
