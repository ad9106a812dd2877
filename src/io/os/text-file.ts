// Decodes hand-edited text files: UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.

import { readFileSync } from "node:fs";

/** The replacement character for undecodable bytes. */
export const UNREADABLE = "\u{fffd}";

/** Reads a file and decodes it with {@link decodeText}. Throws the errors of `readFileSync`. */
export function readText(file: string): string {
  return decodeText(readFileSync(file));
}

/**
 * Decodes text, without its byte order mark. Undecodable bytes become {@link UNREADABLE}. The caller decides
 * whether to reject them: they are harmless in a comment, but not in a password.
 */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes);
}

/** The encoding that a byte order mark declares; UTF-8 without one. */
export function encodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}
