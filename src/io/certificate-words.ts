// Human-readable reasons for certificate failures. One side of a connection detects the fault, but the other
// must fix it, so a node that rejects a certificate sends the reason in a response header.

/** The response header that names the fault when a node's certificate is rejected. */
export const FAULT_HEADER = "ringhold-certificate";

/** Faults that the peer found in this node's certificate. */
export const CERTIFICATE_FAULTS = Object.freeze({
  missing: "it asks nodes for a certificate, and this one showed none",
  untrusted:
    "it does not trust the authority of this node's certificate, or a certificate between the two is missing",
  date: "this node's certificate has expired, or is not valid yet, by its clock",
  usage:
    "this node's certificate is one for clients: nodes need one for servers (extendedKeyUsage serverAuth)",
});

export type CertificateFault = keyof typeof CERTIFICATE_FAULTS;

/** Explains the fault header. Earlier releases omit it, and also reject certificates without `clientAuth`. */
export function certificateFaultOf(header: unknown): string {
  const isKnown = typeof header === "string" && Object.hasOwn(CERTIFICATE_FAULTS, header);
  if (isKnown) return CERTIFICATE_FAULTS[header as CertificateFault];
  return "it does not take this node's certificate: it may trust another authority, or ask for clientAuth as well (extendedKeyUsage)";
}

const UNTRUSTED =
  "its certificate is not of an authority that is trusted here, or it does not show the certificates between the two";

/** Faults in the peer's certificate, by Node's error code. */
const PEER_CERTIFICATE_ERRORS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: "its certificate has expired, by the clock here",
  CERT_NOT_YET_VALID: "its certificate is not valid yet, by the clock here",
  ERR_TLS_CERT_ALTNAME_INVALID: "its certificate is not for this address",
  INVALID_PURPOSE: "its certificate is not one for servers (extendedKeyUsage serverAuth)",
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
};

/** Explains an error code about the peer's certificate; `undefined` for any other code. */
export function certificateObjection(code: string): string | undefined {
  const known = PEER_CERTIFICATE_ERRORS[code];
  if (known !== undefined) return known;
  if (/ALERT/.test(code)) return "it ended the TLS handshake";
  return /CERT|CRL|INVALID_CA|PATH_LENGTH|UNABLE_TO|UNSPECIFIED/.test(code)
    ? "its certificate was not accepted"
    : undefined;
}
