// Command output: data on stdout, messages on stderr, colour only on a terminal (NO_COLOR and FORCE_COLOR are
// honoured).

import { styleText } from "node:util";
import { escapeControls, escapeExceptColours, escapeWithinLines } from "../../base/text/escape-controls.ts";
import { type Paint, plainPaint } from "../../base/text/text-table.ts";
import { isFlagSet } from "../env-flags.ts";

export function printLine(text: string): void {
  process.stdout.write(`${escapeExceptColours(text)}\n`);
}

export function printJson(data: unknown): void {
  printLine(escapeControls(JSON.stringify(data, jsonValue)));
}

/** Prints a command's result: `data` with `--json`, otherwise the lines of `text`. */
export function printResult({ json }: { readonly json?: boolean }, data: unknown, ...text: string[]): void {
  if (json) printJson(data);
  else for (const line of text) printLine(line);
}

/** Prints a key on its own line. Control characters are escaped only if stdout is a terminal. */
export function printKey(key: string): void {
  process.stdout.write(`${process.stdout.isTTY ? escapeControls(key) : key}\n`);
}

/** Writes a message to stderr. Messages quote keys and input, so control characters are escaped. */
export function printMessage(text: string): void {
  process.stderr.write(`${escapeWithinLines(text)}\n`);
}

/** Returns whether the user asked for JSON output. Errors and notes on stderr are then JSON too. */
export function isJsonAsked(args: readonly string[] = process.argv): boolean {
  return args.includes("--json") || isFlagSet("RINGHOLD_JSON");
}

/** What the user must type to run this program. npm puts it on the PATH only for its own children. */
export function commandName(): string {
  return process.env.npm_lifecycle_event === undefined ? "ringhold" : "npx ringhold";
}

/** Prints a warning on stderr, such as that the input may have been misinterpreted. */
export function printNote(text: string): void {
  printMessage(isJsonAsked() ? JSON.stringify({ note: text }) : `note: ${text}`);
}

/** Returns a function that colours text for the stream, or leaves it plain if it is not a terminal. */
export function paintFor(stream: NodeJS.WriteStream): Paint {
  if (!stream.isTTY && process.env.FORCE_COLOR === undefined) return plainPaint;
  return (look, text) => styleText(look, text, { stream });
}

/** Formats a value for display: strings and numbers as they are, everything else as JSON. */
export function valueText(value: unknown): string {
  if (typeof value === "string") return value;
  // `JSON.stringify` would print NaN and Infinity as null.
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
 * JSON replacer: bytes become `{ "base64": ... }`, a bigint a string, a Map an object and a Set an array. An
 * error becomes an object with its name and message, and a RegExp its source text.
 * Bytes are read from `this[key]`, because `Buffer.toJSON` has already converted `value`.
 */
function jsonValue(this: Readonly<Record<string, unknown>>, key: string, value: unknown): unknown {
  const held = this[key];
  if (held instanceof Uint8Array) return { base64: Buffer.from(held).toString("base64") };
  if (held instanceof ArrayBuffer) return { base64: Buffer.from(held).toString("base64") };
  if (held instanceof DataView)
    return { base64: Buffer.from(held.buffer, held.byteOffset, held.byteLength).toString("base64") };
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Map) return Object.fromEntries(value);
  if (value instanceof Set) return [...value];
  if (value instanceof RegExp) return String(value);
  if (value instanceof Error) {
    const { name, message, cause, errors } = value as Partial<AggregateError>;
    return Object.assign({ name, message, cause, errors }, value);
  }
  return value;
}
