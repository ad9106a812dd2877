// Human-readable reasons for certificate failures. One side of a connection detects the fault, but the other
// must fix it, so a node that rejects a certificate sends the reason in a response header.

/** The response header that names the fault when a node's certificate is rejected. */
export const FAULT_HEADER = "ringhold-certificate";

/** Faults that the peer found in this node's certificate. */
export const CERTIFICATE_FAULTS = Object.freeze({
  missing: "the peer requires a certificate, and this node presented none",
  untrusted:
    "the peer does not trust the CA of this node's certificate, or an intermediate certificate is missing",
  date: "this node's certificate has expired, or is not valid yet, by the peer's clock",
  usage:
    "this node has a client certificate, but nodes need a server certificate (extendedKeyUsage serverAuth)",
});

export type CertificateFault = keyof typeof CERTIFICATE_FAULTS;

/** Explains why a peer rejected this node's certificate, from its response header, if it sent one. */
export function certificateFaultOf(header: unknown): string {
  const isKnown = typeof header === "string" && Object.hasOwn(CERTIFICATE_FAULTS, header);
  if (isKnown) return CERTIFICATE_FAULTS[header as CertificateFault];
  return "the peer rejects this node's certificate: it may trust another CA, or require clientAuth as well (extendedKeyUsage)";
}

const UNTRUSTED =
  "the peer's certificate is not from a trusted CA, or its intermediate certificates are missing";

/** Faults in the peer's certificate, by Node's error code. */
const PEER_CERTIFICATE_ERRORS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "its certificate has expired, by this machine's clock",
  CERT_NOT_YET_VALID: "its certificate is not valid yet, by this machine's clock",
  ERR_TLS_CERT_ALTNAME_INVALID: "its certificate is not for this address",
  INVALID_PURPOSE: "its certificate is not a server certificate (extendedKeyUsage serverAuth)",
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
};

/** Explains an error code about the peer's certificate; `undefined` for any other code. */
export function describeCertificateError(code: string): string | undefined {
  const known = PEER_CERTIFICATE_ERRORS[code];
  if (known !== undefined) return known;
  if (/ALERT/.test(code)) return "it ended the TLS handshake";
  return /CERT|CRL|INVALID_CA|PATH_LENGTH|UNABLE_TO|UNSPECIFIED/.test(code)
    ? "its certificate was not accepted"
    : undefined;
}
