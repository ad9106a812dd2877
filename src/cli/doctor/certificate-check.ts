// The `ringhold doctor` check of the nodes' TLS certificates. Pure.

import type { Finding } from "./finding.ts";

/** With less time left, the expiry is urgent, whether the node warns or not. */
const LEFT_MS_MIN = 5 * 60_000;

/** The first to expire of a node's certificate and its issuers. */
export interface CertificateState {
  /** Unix time in milliseconds. */
  readonly expiresAt: number;
  readonly leftMs: number;
  /** Whether the node itself warns of the expiry. */
  readonly isExpiring: boolean;
}

/** Reports a certificate that has expired or soon will. */
export function checkCertificate(
  id: string,
  { expiresAt, leftMs, isExpiring }: CertificateState,
): readonly Finding[] {
  if (!isExpiring && leftMs > LEFT_MS_MIN) return [];
  const at = new Date(expiresAt).toISOString().replace(".000", "");
  const isUrgent = leftMs <= LEFT_MS_MIN;
  const expires = isUrgent ? `expires in ${Math.ceil(leftMs / 1_000)} s,` : "expires";
  const what = `the certificate of ${id}, or of its issuer, ${leftMs > 0 ? expires : "expired"} at ${at}: new connections fail from then on`;
  const cure = "renew it: the node reloads its certificate files without a restart";
  return [{ degree: isUrgent ? "wrong" : "risk", what, cure }];
}
