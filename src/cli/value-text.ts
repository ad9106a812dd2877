// Numbers and JSON as people type them, whole: JavaScript rounds integers beyond 2^53, such as the ids of
// many databases, and says nothing. They become a bigint.

import { randomUUID } from "node:crypto";
import { UsageError } from "./failure.ts";
import { isInteger, numberIn } from "./options.ts";
import { note } from "./output/output.ts";

/** The number that the text is. @throws {UsageError} where it is none */
export function parseNumber(text: string): number | bigint {
  const value = numberIn(text);
  if (value === undefined) throw new UsageError(`VALUE is no number: ${JSON.stringify(text.slice(0, 40))}`);
  if (isInteger(text)) return exactInteger(text.trim());
  if (digitsOf(text) !== digitsOf(String(value)))
    note(`VALUE was rounded to ${value}: --as text keeps every digit`);
  return value;
}

/**
 * The value that the JSON text describes.
 *
 * @param subject What an error calls the text.
 * @throws {UsageError} where it is none
 */
export function parseJson(text: string, subject = "VALUE"): unknown {
  const rounded = parsedJson(text, subject);
  // Stands before the large integers while they are texts. No text of the user's can begin so.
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
    throw new UsageError(`${subject} is no JSON: ${error instanceof Error ? error.message : String(error)}`);
  }
}

/** The numbers of valid JSON. Strings are stepped over: a pattern for long ones overflows the stack. */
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

function exactInteger(text: string): number | bigint {
  const value = Number(text);
  return Number.isSafeInteger(value) ? value : BigInt(text.replace(/^\+/, ""));
}

/** The digits that count: without sign, point, exponent and zeros around them. */
function digitsOf(text: string): string {
  return text
    .replace(/e.*$/i, "")
    .replaceAll(/\D/g, "")
    .replaceAll(/^0+|0+$/g, "");
}
