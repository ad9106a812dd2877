// Loads a node's TLS certificates and builds its servers' TLS options (TLS 1.2 or later). A client
// certificate is requested on every connection, but required only of nodes (`io/links/link-acceptor.ts`).

import { createSecureContext, type SecureContextOptions, type TlsOptions } from "node:tls";
import { optionError } from "../../base/errors.ts";
import { isPem, pemText } from "../../io/security/pem.ts";
import { requireChannelBinding } from "../../io/security/tls-channel-binding.ts";
import { readTextFile } from "./secret.ts";

/** Certificates in PEM. With them, all connections use TLS, and those between nodes use mutual TLS. */
export interface NodeTls {
  /** This node's certificate chain, which is also its client certificate when it dials other nodes. */
  readonly cert: string | Uint8Array;
  /** The private key of `cert`. */
  readonly key: string | Uint8Array;
  /** The authority that signed the certificates of all nodes. */
  readonly ca: string | Uint8Array;
}

/** The paths of the PEM files for {@link NodeTls}. The files are reloaded when they change. */
export interface NodeTlsFiles {
  readonly certFile: string;
  readonly keyFile: string;
  readonly caFile: string;
}

/** Timeout from accepting a connection to the end of its TLS handshake. */
const HANDSHAKE_MS_MAX = 2_500;

/** The secure context options for a new TLS server, or for `setSecureContext` after a reload. */
export function secureContext({ cert, key, ca }: NodeTls): SecureContextOptions {
  return { cert: pemText(cert), key: pemText(key), ca: pemText(ca), minVersion: "TLSv1.2" };
}

/** TLS server options. A client certificate is optional here, because only nodes must present one. */
export function tlsServerOptions(tls: NodeTls): TlsOptions {
  const policy = { requestCert: true, rejectUnauthorized: false, handshakeTimeout: HANDSHAKE_MS_MAX };
  return { ...secureContext(tls), ...policy };
}

export function isTlsFiles(tls: NodeTls | NodeTlsFiles): tls is NodeTlsFiles {
  return "certFile" in tls;
}

/** Reads the PEM files. @throws {CacheError} ERR_INVALID_OPTION when one is unreadable or they mismatch */
export function readTlsFiles({ certFile, keyFile, caFile }: NodeTlsFiles): NodeTls {
  const cert = readPemFile("tls.certFile", certFile);
  const ca = readPemFile("tls.caFile", caFile);
  return checkTls(withHiddenKey({ cert, ca, key: readPemFile("tls.keyFile", keyFile) }));
}

/** Returns a frozen copy whose private key is not enumerable, so that printing it does not reveal the key. */
export function withHiddenKey({ cert, ca, key }: NodeTls): NodeTls {
  return Object.freeze(Object.defineProperty({ cert, ca }, "key", { value: key })) as NodeTls;
}

function readPemFile(option: string, file: string): string {
  const text = readTextFile(option, file);
  if (isPem(text)) return text;
  throw optionError(
    option,
    `Option ${option} ${file} cannot be used: it is not in PEM, the text form (openssl x509 -inform der -in FILE -out FILE.pem converts the binary one)`,
    { file },
  );
}

/** Validates and returns the certificates. @throws {CacheError} ERR_INVALID_OPTION if OpenSSL rejects them */
export function checkTls(tls: NodeTls): NodeTls {
  requireChannelBinding();
  try {
    createSecureContext(secureContext(tls));
    return tls;
  } catch (error) {
    // OpenSSL's error messages never quote the key, so they are safe to show.
    const reason = error instanceof Error ? error.message : "unknown reason";
    throw optionError("tls", `Option tls: the certificates cannot be used (${reason})`);
  }
}
