// Keys as the dashboard prints them, and back: a key that is typed as it was printed finds that key. Pure.

import { namespaceOf, pathOf } from "../base/keys/nested-names.ts";
import { DATABASE_COUNT, databaseOf, databasePrefix, describeKey } from "../base/keys/redis-key-encoding.ts";
import { escapeControls } from "../base/text/escape-controls.ts";

const ESCAPE = /\\u([0-9a-f]{4})/g;
const DATABASE = /^\(db ([1-9]\d?)\) /;
/** A longer key is abbreviated in lists. */
const WHOLE_LENGTH_MAX = 48;
/** How many characters an abbreviation keeps at either end, and on either side of a difference. */
const END_LENGTH = 14;
const CONTEXT_LENGTH = 5;

/** Prints a stored key. Unescaped, a line break or a direction mark could make it look like other keys. */
export function textOfKey(stored: string): string {
  // Text that only looks like an escape, or like the name of a database, gets its first character escaped.
  const plain = describeKey(stored).replaceAll(ESCAPE, (text: string, digits: string) =>
    escapedBy(digits) === undefined ? text : `\\u005c${text.slice(1)}`,
  );
  const isLookalike = databaseOf(stored) === 0 && DATABASE.test(plain);
  return escapeControls(isLookalike ? `\\u0028${plain.slice(1)}` : plain);
}

/** The inverse of {@link textOfKey}, except for a Redis key that is stored shortened. */
export function keyOfText(text: string): string {
  const [name = "", database = "0"] = DATABASE.exec(text) ?? [];
  const qualified =
    Number(database) < DATABASE_COUNT ? databasePrefix(Number(database)) + text.slice(name.length) : text;
  return qualified.replaceAll(ESCAPE, (same: string, digits: string) => escapedBy(digits) ?? same);
}

/** The character that {@link textOfKey} prints as these digits, if any. Keys with JSON have other escapes. */
function escapedBy(digits: string): string | undefined {
  const character = String.fromCharCode(Number.parseInt(digits, 16));
  return "\\(".includes(character) || escapeControls(character) !== character ? character : undefined;
}

/** Prints a stored prefix. A namespace is printed as the names that the application gave. */
export function textOfPrefix(stored: string): string {
  const text = textOfKey(stored);
  return namespaceOf(text) === "" ? text : pathOf(text).join(" › ");
}

/** Abbreviates long keys to their namespace, their ends, and where each first differs from each other key. */
export function abbreviated(texts: readonly string[]): readonly string[] {
  const all = texts.map((text) => [...text]);
  return all.map((own, index) => {
    const start = [...namespaceOf(texts[index]!)].length;
    if (own.length - start <= WHOLE_LENGTH_MAX) return own.join("");
    const differences = all
      .map((other) => own.findIndex((character, at) => character !== other[at]))
      .filter((at) => at >= END_LENGTH);
    const isKept = (at: number): boolean =>
      at < start + END_LENGTH ||
      at >= own.length - END_LENGTH ||
      differences.some((difference) => Math.abs(difference - at) <= CONTEXT_LENGTH);
    return own.map((character, at) => (isKept(at) ? character : isKept(at - 1) ? "…" : "")).join("");
  });
}
