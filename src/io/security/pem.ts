// Normalises PEM text for OpenSSL, which needs unindented lines that end in "\n". Otherwise OpenSSL silently
// finds no certificate in the CA file, and every peer's valid certificate is rejected as untrusted.

import { decodeText } from "../os/text-file.ts";

/** Removes indentation, and turns a literal `\n` into a newline. */
export function pemText(pem: string | Uint8Array): string {
  const text = typeof pem === "string" ? pem : decodeText(pem);
  return text.replaceAll("\\n", "\n").replaceAll(/^[^\S\n]+/gm, "");
}

/** Whether the input contains a PEM block. DER, the binary form that Windows exports, does not. */
export function isPem(pem: string | Uint8Array): boolean {
  return pemText(pem).includes("-----BEGIN ");
}
