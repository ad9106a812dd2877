// Decodes hand-edited text files: UTF-8 or UTF-16, with or without a byte order mark, with Windows, Unix or
// old Mac line endings. Windows editors and shells write all of these without declaring which. This reads
// whole files; cli/import-export/line-splitter.ts reads streams by the same rules.

import { readFileSync } from "node:fs";

/** The replacement character for undecodable bytes. */
export const UNREADABLE = "\u{fffd}";
/** The end-of-file character that the Windows command `copy one+two three` appends. */
export const CTRL_Z = "\u{1a}";

/** Reads a file and decodes it with {@link decodeText}. Throws the errors of `readFileSync`. */
export function readText(file: string): string {
  return decodeText(readFileSync(file));
}

/**
 * Decodes text, removes a byte order mark, and normalises line endings to "\n". Undecodable bytes become
 * {@link UNREADABLE}. The caller decides whether to reject them: they are harmless in a comment, but not in a
 * password.
 */
export function decodeText(bytes: Uint8Array): string {
  const text = new TextDecoder(encodingOf(bytes)).decode(bytes);
  return (text.endsWith(CTRL_Z) ? text.slice(0, -1) : text).replaceAll(/\r+\n|\r/g, "\n");
}

/** Detects the encoding by the byte order mark. Without one, a zero in the first two bytes means UTF-16. */
export function encodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && second !== undefined))
    return "utf-16be";
  return "utf-8";
}
