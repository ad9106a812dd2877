// Parses numbers and JSON without losing precision. JavaScript silently rounds integers beyond 2^53, such as
// many database ids; here they become bigints.

import { randomUUID } from "node:crypto";
import { messageOf } from "../base/errors.ts";
import { numberIn } from "../base/text/units.ts";
import { UsageError } from "./errors.ts";
import { isInteger } from "./options.ts";
import { printNote } from "./output/output.ts";

/** Parses a number; large integers become bigints. @throws {UsageError} if the text is not a number */
export function parseNumber(text: string): number | bigint {
  const value = numberIn(text);
  if (value === undefined)
    throw new UsageError(`VALUE is not a number: ${JSON.stringify(text.slice(0, 40))}`);
  if (isInteger(text)) return isLarge(text) ? BigInt(text) : value;
  if (digitsOf(text) !== digitsOf(String(value)))
    printNote(`VALUE was rounded to ${value}: --as text keeps every digit`);
  return value;
}

/**
 * Parses JSON, with large integers as bigints.
 *
 * @param subject The name of the text in error messages.
 * @throws {UsageError} if the text is not valid JSON
 */
export function parseJson(text: string, subject = "VALUE"): unknown {
  const rounded = parsedJson(text, subject);
  // Turn large integers into strings before parsing. A random prefix tells them from the input's own strings.
  const mark = randomUUID();
  let marked = "";
  let copied = 0;
  for (const { 0: token, index } of numbersIn(text)) {
    if (isLarge(token)) {
      marked += `${text.slice(copied, index)}"${mark}${token}"`;
      copied = index + token.length;
    } else if (!Number.isFinite(Number(token))) {
      throw new UsageError(
        `${subject} holds a number that is too large: write ${token.slice(0, 40)} as text`,
      );
    }
  }
  if (copied === 0) return rounded;
  return JSON.parse(marked + text.slice(copied), (_key, value: unknown) =>
    typeof value === "string" && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value,
  );
}

function parsedJson(text: string, subject: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new UsageError(`${subject} is not valid JSON: ${messageOf(error)}`);
  }
}

/** Yields the number tokens of valid JSON. Skips strings by hand: long ones overflow a regex's stack. */
function* numbersIn(json: string): Generator<RegExpExecArray> {
  const token = /"|-?\d[\d.eE+-]*/g;
  for (let found = token.exec(json); found !== null; found = token.exec(json)) {
    if (found[0] === '"') token.lastIndex = closingQuote(json, found.index) + 1;
    else yield found;
  }
}

function closingQuote(json: string, opening: number): number {
  for (let quote = json.indexOf('"', opening + 1); ; quote = json.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (json[quote - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return quote;
  }
}

function isLarge(token: string): boolean {
  return isInteger(token) && !Number.isSafeInteger(Number(token));
}

/** Returns the significant digits: no sign, point, exponent, or leading and trailing zeros. */
function digitsOf(text: string): string {
  return text
    .replace(/e.*$/i, "")
    .replaceAll(/\D/g, "")
    .replaceAll(/^0+|0+$/g, "");
}
