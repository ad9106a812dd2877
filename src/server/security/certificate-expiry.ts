// When a node's certificates expire. New connections fail from then on, while open ones hide the problem.

import type { X509Certificate } from "node:crypto";
import { certificatesIn } from "../../io/node-certificate.ts";
import { pemText } from "../../io/pem.ts";
import type { NodeTls } from "./tls.ts";

/**
 * A certificate expires soon in its last two weeks, or the last 4 % of its lifetime if that is shorter.
 * Automatic renewal comes earlier: cert-manager's with a third left, and Vault's with about a tenth.
 */
const WARNING_MS_MAX = 14 * 86_400_000;
const WARNING_SHARE = 0.04;

/** Times are Unix times in milliseconds. */
export interface CertificateExpiry {
  readonly subject: string;
  readonly expiresAt: number;
  readonly warnsAt: number;
}

/** The first to expire of the node's certificate and its issuers. Other CAs in the files do not count. */
export function firstExpiry({ cert, ca }: NodeTls): CertificateExpiry | undefined {
  const [own, ...others] = [cert, ca].flatMap((pem) => certificatesIn(pemText(pem)));
  // A renewed CA may be listed beside its old certificate.
  others.sort((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
  const chain = new Set(own === undefined ? [] : [own]);
  for (const certificate of chain)
    chain.add(others.find((other) => certificate.checkIssued(other)) ?? certificate);
  return [...chain].map(expiryOf).sort((a, b) => a.expiresAt - b.expiresAt)[0];
}

function expiryOf({ subject, validFrom, validTo }: X509Certificate): CertificateExpiry {
  const expiresAt = Date.parse(validTo);
  const lifetimeMs = Math.max(0, expiresAt - Date.parse(validFrom));
  return { subject, expiresAt, warnsAt: expiresAt - Math.min(WARNING_MS_MAX, WARNING_SHARE * lifetimeMs) };
}
