// What commands write: data on stdout, words on stderr, colour only on a terminal (NO_COLOR and FORCE_COLOR
// are honoured).

import { styleText } from "node:util";
import { type Paint, plainPaint } from "../../base/text-table.ts";
import { isFlagSet } from "../flags.ts";
import { escapeControls, escapeWithinLines } from "./terminal-text.ts";

/** Writes one line of data. */
export function printLine(text: string): void {
  process.stdout.write(`${text}\n`);
}

/** Writes data as one line of JSON. */
export function printJson(data: unknown): void {
  printLine(escapeControls(JSON.stringify(data, jsonValue)));
}

/** Writes a key as a line: unchanged for a program, with its control characters escaped for a terminal. */
export function printKey(key: string): void {
  printLine(process.stdout.isTTY ? escapeControls(key) : key);
}

/** Writes one line for people. Messages quote keys and input, so control characters are escaped. */
export function tell(text: string): void {
  process.stderr.write(`${escapeWithinLines(text)}\n`);
}

/** Whether a program asked, and wants JSON on stderr as well. */
export function isJsonAsked(args: readonly string[] = process.argv): boolean {
  return args.includes("--json") || isFlagSet("RINGHOLD_JSON");
}

/** Says that something was done otherwise than may have been meant. */
export function note(text: string): void {
  tell(isJsonAsked() ? JSON.stringify({ note: text }) : `note: ${text}`);
}

/** Colours for a stream, or none when it is no terminal. */
export function paintFor(stream: NodeJS.WriteStream): Paint {
  if (!stream.isTTY && process.env.FORCE_COLOR === undefined) return plainPaint;
  return (look, text) => styleText(look, text, { stream });
}

/**
 * A value as a person wants to see it: text and numbers as they are, everything else as JSON. Bytes are not
 * for this: see {@link writeValue}.
 */
export function valueText(value: unknown): string {
  if (typeof value === "string") return value;
  // JSON has no NaN and no infinity: it would say null, which is another value.
  if (typeof value === "number" || typeof value === "bigint") return String(value);
  return JSON.stringify(value, jsonValue) ?? String(value);
}

/**
 * Writes a value to stdout: bytes as they are, anything else as a line of text. A terminal gets control
 * characters escaped.
 */
export function writeValue(value: unknown): void {
  const data = value instanceof Uint8Array ? value : `${valueText(value)}\n`;
  process.stdout.write(process.stdout.isTTY ? escapeWithinLines(Buffer.from(data).toString()) : data);
}

/**
 * JSON has no bytes, no bigint, no Map and no Set: bytes become `{ "base64": ... }`, the others what comes
 * closest. Bytes are looked for where they stand, because a Buffer has turned itself into an object before a
 * replacer is given it.
 */
function jsonValue(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const held = this[key];
  if (held instanceof Uint8Array) return { base64: Buffer.from(held).toString("base64") };
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  return value;
}
