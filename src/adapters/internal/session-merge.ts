// Three-way merge of a session's JSON: applies what one request changed to what others have stored meanwhile.
//
// 1. A field that the request left alone keeps its stored value.
// 2. Objects are merged field by field. Anything else, even an array, is one value: the later save wins.
//    So is an object that the request assigned, if the other has changed one of the same fields: it may
//    describe another user, who must not get the first one's role.
// 3. A change does not bring back what another request removed, because that may have been a logout.

import type { SessionData } from "express-session";
import { isRecord } from "../../base/is-record.ts";

/** Cookies expire on whole seconds. `originalMaxAge` drifts by less, as express-session recomputes it. */
const COOKIE_RESOLUTION_MS = 1_000;

interface Versions<T> {
  /** What the request loaded. */
  readonly base: T;
  /** What the request saves. */
  readonly own: T;
  readonly stored: T;
}

/** @param assigned The fields that the request has assigned, and not only changed in place. */
export function mergeSession(versions: Versions<SessionData>, assigned: readonly string[] = []): SessionData {
  const merged = merge(versions, assigned) as SessionData;
  // Each request moves the expiry date, which must not outweigh another request's new `maxAge`.
  const { base, own, stored } = versions;
  if (hasSameMaxAge(base, own) && !hasSameMaxAge(base, stored)) merged.cookie = stored.cookie;
  return merged;
}

export function hasSameMaxAge(one: SessionData, other: SessionData): boolean {
  const differenceMs = (one.cookie?.originalMaxAge ?? 0) - (other.cookie?.originalMaxAge ?? 0);
  return Math.abs(differenceMs) < COOKIE_RESOLUTION_MS;
}

function merge(versions: Versions<unknown>, assigned: readonly string[] = []): unknown {
  const { base, own, stored } = versions;
  const baseText = JSON.stringify(base);
  if (JSON.stringify(own) === baseText) return stored;
  if (JSON.stringify(stored) === baseText) return own;
  if (!(isRecord(base) && isRecord(own))) return isRemoved(stored) && !isRemoved(base) ? stored : own;
  if (!isRecord(stored)) return stored;
  const fields = Object.keys({ ...stored, ...own }).map((name) => {
    const field = fieldOf(versions, name);
    return [name, assigned.includes(name) && hasConflict(field) ? field.own : merge(field)];
  });
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined));
}

/** Whether both requests have given one of an object's fields a new value, and not the same. */
function hasConflict(versions: Versions<unknown>): boolean {
  if (!Object.values(versions).every(isRecord)) return false;
  const textsOf = (name: string): unknown[] =>
    Object.values(fieldOf(versions, name)).map((value) => JSON.stringify(value));
  return Object.keys(versions.own as object).some((name) => new Set(textsOf(name)).size === 3);
}

function isRemoved(value: unknown): boolean {
  return value === undefined || value === null;
}

function fieldOf({ base, own, stored }: Versions<unknown>, name: string): Versions<unknown> {
  const read = (record: unknown): unknown => Object.getOwnPropertyDescriptor(record, name)?.value;
  return { base: read(base), own: read(own), stored: read(stored) };
}
