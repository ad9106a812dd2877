// Decodes hand-edited text files: UTF-8 or UTF-16, with or without a byte order mark, with Windows, Unix or
// old Mac line endings. Windows editors and shells write all of these without declaring which. This reads
// whole files; cli/import-export/text-lines.ts reads streams by the same rules.

import { readFileSync } from "node:fs";

/** The replacement character for undecodable bytes. */
export const UNREADABLE = "\u{fffd}";
/** What `copy one+two three` in a Windows shell ends the new file with. */
export const CTRL_Z = "\u{1a}";

/**
 * The text of a file, decoded, with "\n" between its lines.
 *
 * @throws {NodeJS.ErrnoException} as `readFileSync` does
 */
export function readText(file: string): string {
  return decodeText(readFileSync(file));
}

/**
 * The text in some bytes, without a byte order mark and with "\n" between its lines. Undecodable bytes, such
 * as the umlauts of an old Windows code page, become {@link UNREADABLE}: only the caller knows whether they
 * are in a comment or in a password.
 */
export function decodeText(bytes: Uint8Array): string {
  const text = new TextDecoder(encodingOf(bytes)).decode(bytes);
  return (text.endsWith(CTRL_Z) ? text.slice(0, -1) : text).replaceAll(/\r+\n|\r/g, "\n");
}

/**
 * These files start with an ASCII character, so in UTF-16 one of the first two bytes is 0 (the detection of
 * RFC 4627).
 */
export function encodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && second !== undefined))
    return "utf-16be";
  return "utf-8";
}
