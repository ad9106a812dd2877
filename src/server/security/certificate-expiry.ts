// When a node's certificates expire. New connections fail from then on, while open ones hide the problem.

import type { X509Certificate } from "node:crypto";
import { certificatesIn } from "../../io/security/node-certificate.ts";
import { pemText } from "../../io/security/pem.ts";
import type { NodeTls } from "./tls.ts";

/**
 * A certificate expires soon in its last two weeks, or the last quarter of its lifetime if that is shorter.
 * That leaves 15 minutes of an hour, and still follows cert-manager's renewal, with a third left.
 */
const WARNING_MS_MAX = 14 * 86_400_000;
const WARNING_SHARE = 0.25;

/** Times are Unix times in milliseconds. */
interface Expiry {
  readonly subject: string;
  readonly expiresAt: number;
  readonly warnsAt: number;
}

export interface CertificateExpiry extends Expiry {
  /** The certificate that `warnsAt` is about. A CA needs a warning long before it is the first to expire. */
  readonly warning?: Expiry;
}

/** The first to expire of the node's certificate and its issuers. Other CAs in the files do not count. */
export function firstExpiry({ cert, ca }: NodeTls): CertificateExpiry | undefined {
  const [own, ...others] = [cert, ca].flatMap((pem) => certificatesIn(pemText(pem)));
  // A renewed CA may be listed beside its old certificate.
  others.sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
  const chain = new Set(own === undefined ? [] : [own]);
  for (const certificate of chain)
    chain.add(others.find((other) => certificate.checkIssued(other)) ?? certificate);
  const expiries = [...chain].map(expiryOf);
  const [first] = expiries.sort((a, b) => a.expiresAt - b.expiresAt);
  const [warning] = expiries.sort((a, b) => a.warnsAt - b.warnsAt);
  return first && warning && { ...first, warnsAt: warning.warnsAt, warning };
}

function expiryOf({ subject, validFrom, validTo }: X509Certificate): Expiry {
  const expiresAt = Date.parse(validTo);
  const lifetimeMs = Math.max(0, expiresAt - Date.parse(validFrom));
  return { subject, expiresAt, warnsAt: expiresAt - Math.min(WARNING_MS_MAX, WARNING_SHARE * lifetimeMs) };
}
