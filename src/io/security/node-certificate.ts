// Mutual TLS between nodes. A node's certificate must be signed by the nodes' CA, currently valid, usable for
// servers, and issued for the node's advertised address. So a certificate that the same CA issued only for
// clients cannot act as a node, and a node's certificate is useless at another address.
//
// A dialling node presents its server certificate as its client certificate. OpenSSL then reports an error,
// because server certificates usually lack the `clientAuth` usage. This file ignores that error. But OpenSSL
// reports only its last error, so an earlier "untrusted CA" error could be hidden. This file therefore
// verifies the chain itself. Errors in signatures, dates, weak algorithms and name constraints are never
// hidden, because OpenSSL checks those after it has checked the usage.

import { X509Certificate } from "node:crypto";
import type { Duplex } from "node:stream";
import { checkServerIdentity, type DetailedPeerCertificate, TLSSocket } from "node:tls";
import { parseAddress } from "../../base/connection/address.ts";
import { wallMs } from "../time/clock.ts";
import type { CertificateFault } from "./certificate-errors.ts";

/** OID of the `serverAuth` extended key usage (RFC 5280). A certificate that lists no usage allows all. */
const SERVER_USAGE = "1.3.6.1.5.5.7.3.1";
/** OpenSSL's error for a certificate without `clientAuth`, as Node names it. */
const NOT_FOR_CLIENTS = "INVALID_PURPOSE";
/** Maximum length of a peer's certificate chain. Further certificates are ignored. */
const CHAIN_MAX = 6;
/** The OID of the name constraints extension, in DER. */
const NAME_CONSTRAINTS = Buffer.from([0x06, 0x03, 0x55, 0x1d, 0x1e]);

const PEM = /-----BEGIN ((?:X509 )?CERTIFICATE)-----[^-]+-----END \1-----/g;

/** Why the peer's certificate is not valid for a node, given the CAs in PEM; `undefined` if it is valid. */
export function nodeCertificateFault(socket: Duplex, ca: string | Uint8Array): CertificateFault | undefined {
  const chain = socket instanceof TLSSocket ? chainOf(socket) : [];
  const [leaf] = chain;
  if (leaf === undefined) return "missing";
  const { authorized, authorizationError } = socket as TLSSocket;
  // Node's types declare `authorizationError` as an Error, but it is an error code.
  const problem = String(authorizationError);
  if (!authorized && problem !== NOT_FOR_CLIENTS)
    return /EXPIRED|NOT_YET/.test(problem) ? "date" : "untrusted";
  if (!isForServers(leaf)) return "usage";
  return authorized || isTrusted(chain, certificatesIn(ca)) ? undefined : "untrusted";
}

/** Whether the peer's certificate is valid for the host of this `host:port`. */
export function isCertifiedFor(socket: Duplex, address: string): boolean {
  // The peer's advertised address may be malformed.
  const host = parseAddress(address)?.host;
  if (!(socket instanceof TLSSocket) || host === undefined) return false;
  return checkServerIdentity(host, socket.getPeerCertificate()) === undefined;
}

/** The peer's certificate chain, leaf first. */
function chainOf(socket: TLSSocket): readonly X509Certificate[] {
  const chain: X509Certificate[] = [];
  // The object is empty if the peer sent no certificate.
  let next: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true);
  while (next?.raw !== undefined && chain.length < CHAIN_MAX) {
    chain.push(new X509Certificate(next.raw));
    next = next.issuerCertificate === next ? undefined : next.issuerCertificate;
  }
  return chain;
}

/** Parses the certificates of a PEM text, in order. Like OpenSSL, it tolerates a damaged one. */
export function certificatesIn(pem: string | Uint8Array): readonly X509Certificate[] {
  const text = typeof pem === "string" ? pem : Buffer.from(pem).toString("latin1");
  return (text.match(PEM) ?? []).flatMap((block) => {
    try {
      return [new X509Certificate(block)];
    } catch {
      return [];
    }
  });
}

/** Whether the leaf is itself a trusted CA, or chains to one directly or through intermediates. */
function isTrusted(
  [leaf, ...intermediates]: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): boolean {
  if (leaf === undefined) return false;
  if (authorities.some((authority) => authority.raw.equals(leaf.raw) || hasSigned(authority, leaf)))
    return true;
  // This code cannot verify X.509 name constraints. So with intermediates, no CA in the chain may use them.
  const unconstrained = authorities.filter(hasNoNameConstraints);
  let current = leaf;
  for (const issuer of intermediates) {
    if (!hasNoNameConstraints(issuer) || !hasSigned(issuer, current)) return false;
    if (unconstrained.some((authority) => hasSigned(authority, issuer))) return true;
    current = issuer;
  }
  return false;
}

/** Whether the CA is currently valid for issuing server certificates, and has signed this certificate. */
function hasSigned(authority: X509Certificate, certificate: X509Certificate): boolean {
  return (
    authority.ca &&
    isForServers(authority) &&
    isValidNow(authority) &&
    certificate.checkIssued(authority) &&
    certificate.verify(authority.publicKey)
  );
}

function isForServers({ keyUsage }: X509Certificate): boolean {
  // Node's types declare `keyUsage` as always present, but it may be undefined.
  const usages: readonly string[] | undefined = keyUsage;
  return usages === undefined || usages.includes(SERVER_USAGE);
}

function hasNoNameConstraints({ raw }: X509Certificate): boolean {
  return !raw.includes(NAME_CONSTRAINTS);
}

function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  const nowMs = wallMs();
  return Date.parse(validFrom) <= nowMs && nowMs <= Date.parse(validTo);
}
