// How far a node is from this client, for `readFrom: "nearest"`: in this process, on this machine, in this
// zone, or elsewhere.

import { hostname } from "node:os";
import { isLoopbackHost, parseAddress } from "../../base/connection/address.ts";
import { localAddresses } from "../../io/network/local-addresses.ts";
import type { DistanceOf } from "../core/requests/router.ts";

const DISTANCES = { process: 0, machine: 1, zone: 2, elsewhere: 3 } as const;

/** Where the client runs. An empty string stands for unknown or none. */
export interface ClientPlace {
  readonly zone: string;
  /** The address of the node that runs in the same process as this client, if there is one. */
  readonly nodeAddress: string;
}

/** Returns a function that rates a node's distance: same process, same machine, same zone, or elsewhere. */
export function distancesFrom(place: ClientPlace, readHosts: () => readonly string[] = ownHosts): DistanceOf {
  const known = new WeakMap<object, number>();
  let hosts: readonly string[] | undefined;
  const measure: DistanceOf = ({ address, zone }) => {
    if (address === place.nodeAddress) return DISTANCES.process;
    const host = parseAddress(address)?.host ?? "";
    hosts ??= readHosts();
    if (isLoopbackHost(host) || hosts.includes(host)) return DISTANCES.machine;
    return zone !== "" && zone === place.zone ? DISTANCES.zone : DISTANCES.elsewhere;
  };
  return (member) => {
    const distance = known.get(member) ?? measure(member);
    known.set(member, distance);
    return distance;
  };
}

function ownHosts(): readonly string[] {
  try {
    const interfaces = localAddresses();
    return [hostname(), ...interfaces.map(({ address }) => address)];
  } catch {
    // Some sandboxes deny access to the interfaces.
    return [];
  }
}
