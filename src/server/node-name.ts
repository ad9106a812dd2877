// The default node name, derived from the advertised address. A process that restarts at the same address
// thus has the same name, and gets its hash slots back at once. Under a new name, it would have to wait until
// the cluster had removed the old member.

import { createHash, randomBytes } from "node:crypto";
import { type Address, formatAddress } from "../base/connection/address.ts";
import { isMemberId, type MemberId } from "../base/ids.ts";
import { advertisedAddress } from "./links/listen.ts";

/**
 * Returns `node-HOST-PORT` (IPv6 colons become hyphens), or a digest of the address if that name is invalid.
 * With port 0 the name is random, since the address then also changes with each start.
 */
export function nameByAddress(listen: Address, advertise: Address | undefined): MemberId {
  const address = knownAddress(listen, advertise);
  if (address === undefined || address.port === 0) return asName(randomBytes(4).toString("hex"));
  const host = address.host.toLowerCase().replaceAll(":", "-");
  const text = `node-${host}-${address.port}`;
  if (isMemberId(text)) return text;
  return asName(createHash("sha256").update(formatAddress(address)).digest("hex").slice(0, 16));
}

/** The advertised address, or `undefined` if none can be chosen. Startup reports that error later. */
export function knownAddress(listen: Address, advertise: Address | undefined): Address | undefined {
  try {
    return advertisedAddress(listen, advertise);
  } catch {
    return undefined;
  }
}

function asName(rest: string): MemberId {
  return `node-${rest}` as MemberId;
}
