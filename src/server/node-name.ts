// The default node name, derived from the advertised address. A process restarted at that address is the same
// member and gets its slots back at once, instead of waiting as a new member until the old one is evicted.

import { createHash, randomBytes } from "node:crypto";
import { type Address, formatAddress } from "../base/address.ts";
import { isMemberId, type MemberId } from "../base/ids.ts";
import { advertisedAddress } from "./links/listen.ts";

/**
 * `node-HOST-PORT`, the colons of an IPv6 address as hyphens; a digest of the address if that is not a valid
 * name. Random where the port is not known before it is bound: then the address is another one each time as
 * well.
 */
export function nameByAddress(listen: Address, advertise: Address | undefined): MemberId {
  const address = knownAddress(listen, advertise);
  if (address === undefined || address.port === 0) return asName(randomBytes(4).toString("hex"));
  const host = address.host.toLowerCase().replaceAll(":", "-");
  const text = `node-${host}-${address.port}`;
  if (isMemberId(text)) return text;
  return asName(createHash("sha256").update(formatAddress(address)).digest("hex").slice(0, 16));
}

/** `undefined` if it cannot be determined; the error is reported when the node starts to listen. */
function knownAddress(listen: Address, advertise: Address | undefined): Address | undefined {
  try {
    return advertisedAddress(listen, advertise);
  } catch {
    return undefined;
  }
}

function asName(rest: string): MemberId {
  return `node-${rest}` as MemberId;
}
