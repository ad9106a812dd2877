// Normalises PEM text for OpenSSL, which needs unindented lines that end in "\n". Otherwise OpenSSL silently
// finds no certificate in the CA file, and every node is rejected with an error that blames the node.

import { decodeText } from "./text-file.ts";

/**
 * Removes indentation (from template strings) and normalises line endings: those of Windows and old Macs, and
 * the literal `\n` of environment variables.
 */
export function pemText(pem: string | Uint8Array): string {
  const text = typeof pem === "string" ? pem : decodeText(pem);
  return text.replaceAll(/\r+\n|\r|\\n/g, "\n").replaceAll(/^[^\S\n]+/gm, "");
}

/** Whether the input contains a PEM block. DER, the binary form that Windows exports, does not. */
export function isPem(pem: string | Uint8Array): boolean {
  return pemText(pem).includes("-----BEGIN ");
}
