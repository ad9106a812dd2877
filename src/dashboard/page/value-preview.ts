// Formats a stored value for display. The browser decodes msgpack, because nodes treat values as opaque.

import { addExtension, Unpackr } from "msgpackr/unpack-no-eval";
import { type CollectionKind, fieldOf, RecordReader } from "../../core/collections/collection-format.ts";
import { VALUE_FORMAT } from "../../core/messages/values.ts";
import type { KeyReport } from "../node-and-cluster-reports.ts";

const INDENT = 2;
const HEX_BYTES_MAX = 512;

// Register decoders for the client's own msgpack extension types: Map, negative zero and text.
addExtension({ type: 0x6d, read: mapOf });
addExtension({ type: 0x6e, unpack: () => -0 });
addExtension({ type: 0x6f, unpack: (bytes: Uint8Array) => new TextDecoder().decode(bytes) });
// Extension 0x52 is only a wrapper around values in msgpackr's record format. Return the value inside.
addExtension({ type: 0x52, read: (value: unknown) => value });

const unpackr = new Unpackr({ useRecords: false, mapsAsObjects: true });

/** Returns the value as text, or as hex if it cannot be decoded. */
export function textOfValue({ format, value, bytes = 0 }: KeyReport): string {
  if (value === undefined) return `${bytes} bytes: too long to be shown here`;
  const raw = Uint8Array.from(atob(value), (character) => character.charCodeAt(0));
  if (format === "text" || format === "number") return new TextDecoder().decode(raw);
  if (format === "bytes") return hexOf(raw);
  try {
    if (format !== undefined && format !== "msgpack") return textOfCollection(format, raw);
    return JSON.stringify(plain(unpackr.unpack(raw)), undefined, INDENT) ?? "undefined";
  } catch {
    return hexOf(raw);
  }
}

/** Formats a collection as text: one element per line, with its value or score if any. */
function textOfCollection(kind: CollectionKind, raw: Uint8Array): string {
  const reader = new RecordReader(raw);
  const starts = reader.validStarts(kind);
  if (starts === undefined) return hexOf(raw);
  const lineAt = (start: number): string => {
    const member = JSON.stringify(new TextDecoder().decode(reader.member(start)));
    if (kind === "set" || kind === "list") return member;
    return `${member}: ${kind === "hash" ? textOfField(reader.payload(start)) : reader.score(start)}`;
  };
  return Array.from(starts, lineAt).join("\n");
}

function textOfField(payload: Uint8Array): string {
  const { format, value } = fieldOf(payload);
  if (format === VALUE_FORMAT.bytes) return hexOf(value);
  if (format === VALUE_FORMAT.msgpack) return JSON.stringify(plain(unpackr.unpack(value)));
  const text = new TextDecoder().decode(value);
  return format === VALUE_FORMAT.text ? JSON.stringify(text) : text;
}

function mapOf(entries: readonly unknown[]): Map<unknown, unknown> {
  const map = new Map<unknown, unknown>();
  for (let index = 0; index + 1 < entries.length; index += 2) map.set(entries[index], entries[index + 1]);
  return map;
}

/** Converts values that JSON cannot represent into readable ones. */
function plain(value: unknown): unknown {
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "number" && !Number.isFinite(value)) return String(value);
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? "Invalid Date" : value.toISOString();
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Uint8Array) return hexOf(value);
  if (value instanceof Error) return `${value.name}: ${value.message}`;
  if (value instanceof RegExp) return String(value);
  if (value instanceof Map) return { Map: [...value].map((pair) => pair.map(plain)) };
  if (value instanceof Set) return { Set: [...value].map(plain) };
  if (Array.isArray(value)) return value.map(plain);
  if (ArrayBuffer.isView(value) && !(value instanceof DataView))
    return Array.from(value as unknown as number[]);
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, plain(each)]));
}

function hexOf(bytes: Uint8Array): string {
  const shown = Array.from(bytes.subarray(0, HEX_BYTES_MAX), (byte) => byte.toString(16).padStart(2, "0"));
  return `${shown.join(" ")}${bytes.length > HEX_BYTES_MAX ? " …" : ""}`;
}
