// Fault domains: a node's default zone (its machine), and the largest failure that a ring survives.

import { parseAddress } from "../../base/connection/address.ts";
import type { MemberId } from "../../base/ids.ts";
import { countSlots } from "./count-slots.ts";
import type { Ring } from "./ring.ts";

const MACHINE_PREFIX = "machine.";
const ZONE_LENGTH_MAX = 64;

/** The largest single failure after which every slot can still be written. */
export type Tolerance = "zone" | "machine" | "process" | "nothing";

/** The default zone of a node, named after the host in its address; "" for the usual loopback addresses. */
export function machineZoneOf(address: string): string {
  const host = hostOf(address);
  return host === "" ? "" : (MACHINE_PREFIX + host.replaceAll(/[^\w.-]/g, "-")).slice(0, ZONE_LENGTH_MAX);
}

export function isMachineZone(zone: string): boolean {
  return zone.startsWith(MACHINE_PREFIX);
}

/** Where a member runs. `zone` is the configured one, which can differ from the ring's (`zone-groups.ts`). */
export interface MemberSite {
  readonly id: MemberId;
  readonly zone: string;
  readonly address: string;
}

/**
 * The largest failure (zone, machine or process) after which every slot still has a write quorum, and half of
 * the members are left to coordinate writes (`liveness/membership-lease.ts`).
 *
 * @param sites The ring's members.
 */
export function toleranceOf(ring: Ring, sites: readonly MemberSite[]): Tolerance {
  const zones = new Map(sites.map(({ id, zone }) => [id, zone]));
  const hosts = new Map(sites.map(({ id, address }) => [id, hostOf(address)]));
  const ids = [...zones.keys()];
  const survives = (domainOf: (member: MemberId) => string | undefined) =>
    ids.every((one) => 2 * sharing(ids, one, domainOf) <= ids.length) &&
    countSlots(ring, (list) => list.some((one) => 2 * sharing(list, one, domainOf) >= list.length)) === 0;
  if (ring.copies <= 2) return "nothing";
  const hasNamedZones = sites.some(({ zone }) => zone !== "" && !isMachineZone(zone));
  if (hasNamedZones && survives((member) => zones.get(member))) return "zone";
  return survives((member) => hosts.get(member)) ? "machine" : "process";
}

/** How many members of `list` share a fault domain (zone or machine) with the member `one`. */
function sharing(
  list: readonly MemberId[],
  one: MemberId,
  domainOf: (member: MemberId) => string | undefined,
): number {
  return list.filter((other) => domainOf(other) === domainOf(one)).length;
}

function hostOf(address: string): string {
  const host = parseAddress(address)?.host.toLowerCase() ?? "";
  return ["127.0.0.1", "::1", "localhost"].includes(host) ? "" : host;
}
