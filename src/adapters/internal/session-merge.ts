// Three-way merge of a session's JSON: applies what one request changed to what others have stored meanwhile.
//
// 1. A field that the request left alone keeps its stored value.
// 2. Objects are merged field by field. Anything else, even an array, is one value: the later save wins.
// 3. A change does not bring back what another request removed, because that may have been a logout.

import type { SessionData } from "express-session";

/** Cookies expire on whole seconds. `originalMaxAge` drifts by less, as express-session recomputes it. */
const COOKIE_RESOLUTION_MS = 1_000;

interface Versions<T> {
  /** What the request loaded. */
  readonly base: T;
  /** What the request saves. */
  readonly own: T;
  readonly stored: T;
}

export function mergeSession(versions: Versions<SessionData>): SessionData {
  const merged = merge(versions) as SessionData;
  // Each request moves the expiry date, which must not outweigh another request's new `maxAge`.
  const { base, own, stored } = versions;
  if (hasSameMaxAge(base, own) && !hasSameMaxAge(base, stored)) merged.cookie = stored.cookie;
  return merged;
}

export function hasSameMaxAge(one: SessionData, other: SessionData): boolean {
  const differenceMs = (one.cookie?.originalMaxAge ?? 0) - (other.cookie?.originalMaxAge ?? 0);
  return Math.abs(differenceMs) < COOKIE_RESOLUTION_MS;
}

function merge({ base, own, stored }: Versions<unknown>): unknown {
  const baseText = JSON.stringify(base);
  if (JSON.stringify(own) === baseText) return stored;
  if (JSON.stringify(stored) === baseText) return own;
  if (!(isRecord(base) && isRecord(own))) return isRemoved(stored) && !isRemoved(base) ? stored : own;
  if (!isRecord(stored)) return stored;
  const fields = Object.keys({ ...stored, ...own }).map((name) => [
    name,
    merge({ base: fieldOf(base, name), own: fieldOf(own, name), stored: fieldOf(stored, name) }),
  ]);
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

function isRemoved(value: unknown): boolean {
  return value === undefined || value === null;
}

function isRecord(value: unknown): value is object {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function fieldOf(record: object, name: string): unknown {
  return Object.getOwnPropertyDescriptor(record, name)?.value;
}
