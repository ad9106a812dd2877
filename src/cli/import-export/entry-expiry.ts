// Parses the expiry of an imported entry. Other programs use many formats: this file accepts the unambiguous
// ones and rejects the others with a reason. `Date.parse` alone would guess: it reads 03.04.2027 as March 4,
// February 30 as March 2, and a time without a zone in the zone of this machine.

import { parseDurationMs } from "../../base/text/units.ts";
import { wallMs } from "../../io/time/clock.ts";

/** Options for parsing the expiry fields of an imported line. */
export interface ExpiryOptions {
  /** The Unix time in milliseconds to which a TTL is added. @default now */
  readonly nowMs?: number;
  /** The unit of a `ttl` without one, as in `"ttl": 30`. If unset, a line with such a `ttl` is rejected. */
  readonly ttlUnit?: "s" | "ms" | undefined;
  /** The time zone for timestamps without one. If unset, lines with such a timestamp are rejected. */
  readonly timeZone?: "utc" | "local" | undefined;
  /** Receives a warning when an expiry field is ignored or may have been misinterpreted. */
  readonly onNote?: (text: string) => void;
}

/** One property of an imported JSON object. */
export type Field = readonly [name: string, raw: unknown];

/** Field names for an expiry time and (`TTL_NAME`) for a TTL, in lower case and without separators. */
const INSTANT_NAME = /^(?:expires?at|expiresatms|expires(?:on)?|expir(?:y|ation)(?:date)?)$/;
const TTL_NAME = /^(?:pttl|(?:ttl|timetolive|expires?in)(ms|millis|milliseconds|s|secs?|seconds)?)$/;
/**
 * Matches any field name that suggests a TTL or expiry. If the import cannot parse such a field, it rejects
 * the line, because ignoring the field would store an entry that never expires.
 */
const LIFETIME_NAME = /^p?ttl|ttl$|expir|^(?:ex|px|exp|exat|pxat|maxage|lifetime|timeout|validuntil)$/;

/**
 * Ranges for guessing the unit of a Unix timestamp. Numbers from 1e9 to 1e11 are seconds (years 2001 to
 * 5138), and numbers from 1e12 are milliseconds (from 2001). Numbers in between are rejected as ambiguous.
 */
const SECONDS_MIN = 1e9;
const SECONDS_MAX = 1e11;
const MS_MIN = 1e12;
/** Upper limit for a Unix time in ms. Larger numbers are probably microseconds, and are rejected. */
const MS_MAX = 1e15;

const CLOCK = String.raw`(?<clock>\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?)`;
const ZONE = String.raw`(?<zone>Z|UTC|GMT|(?:UTC|GMT)?[+-]\d\d(?::?\d\d)?)`;
const TIME = `(?:[T ]${CLOCK} ?${ZONE}?)?`;
const MONTH = "(?<month>[a-z]{3,9})";
const WEEKDAY = "(?:[a-z]{3,9},? )?";
/** Accepted date formats, none of which can confuse day and month: ISO 8601, HTTP/email, `String(date)`. */
const DATE_FORMS: readonly RegExp[] = [
  String.raw`(?<year>\d{4}|\+\d{6})[-/](?<month>\d\d?)[-/](?<day>\d\d?)${TIME}`,
  String.raw`${WEEKDAY}(?<day>\d\d?)[ -]${MONTH}[ -](?<year>\d{4})${TIME}`,
  String.raw`${WEEKDAY}${MONTH} (?<day>\d\d?),? (?<year>\d{4})${TIME}(?: \([^()]*\))?`,
].map((form) => new RegExp(`^${form}$`, "i"));
const MONTHS = "january february march april may june july august september october november december";
/** Matches ambiguous numbers such as 20270101 or 20270101120000, which could be a date or a Unix time. */
const DIGITS_OF_DATE = /^20\d\d(?:0[1-9]|1[0-2])[0-3]\d(?:[0-2]\d[0-5]\d[0-5]\d)?$/;

/** Returns whether the field name suggests an expiry time or a TTL. */
export function isLifetimeField(name: string): boolean {
  const plain = plainName(name);
  return INSTANT_NAME.test(plain) || TTL_NAME.test(plain) || LIFETIME_NAME.test(plain);
}

/**
 * Returns the entry's expiry as a Unix time in milliseconds, or `undefined` if it never expires.
 *
 * @param fields The fields of the line that match {@link isLifetimeField}.
 * @throws {Error} naming the field, its value and what to write instead
 */
export function expiryOf(fields: readonly Field[], options: ExpiryOptions): number | undefined {
  const given = fields.filter(([, raw]) => raw !== null);
  const field = given.find(([name]) => name === "expiresAt") ?? given[0];
  if (field === undefined) return undefined;
  for (const [other] of given.filter((each) => each !== field)) {
    if (field[0] !== "expiresAt")
      throw new Error(`the line has ${shown(field[0])} and ${shown(other)}: keep one`);
    options.onNote?.(`${shown(other)} is ignored on lines that have "expiresAt"`);
  }
  const name = plainName(field[0]);
  if (INSTANT_NAME.test(name)) return instantOf(field, options);
  if (TTL_NAME.test(name)) return endOfTtl(field, options);
  throw new Error(`${shown(field[0])} is not understood: name it "expiresAt" (a date) or "ttl" (a duration)`);
}

/** Formats a field name or value for an error message, truncated to 50 characters. */
export function shown(raw: unknown): string {
  if (typeof raw === "string") return JSON.stringify(raw.length > 50 ? `${raw.slice(0, 50)}...` : raw);
  return typeof raw === "object" ? "an object" : String(raw).slice(0, 50);
}

function plainName(name: string): string {
  return name.toLowerCase().replaceAll(/[\s_-]/g, "");
}

function refusal([name, raw]: Field, why: string): Error {
  return new Error(`${shown(name)} is ${why}, received ${shown(raw)}`);
}

function endOfTtl(field: Field, { nowMs = wallMs(), ttlUnit }: ExpiryOptions): number | undefined {
  const [name, raw] = field;
  const count = numberOf(raw);
  // Redis's TTL and PTTL commands return -1 for a key that never expires.
  if (count === -1) return undefined;
  const withUnit = typeof raw === "string" ? parseDurationMs(raw) : undefined;
  const amount = withUnit ?? count;
  if (amount === undefined || amount <= 0)
    throw refusal(field, 'not a positive duration such as "30s" (null is for never)');
  if (withUnit !== undefined) return nowMs + withUnit;
  const unit = unitIn(plainName(name)) ?? ttlUnit;
  if (unit === undefined)
    throw refusal(field, 'missing a unit: write it as "30s", or give --ttl-unit s or ms');
  // DynamoDB and Memcached store a Unix time in the ttl field.
  if (unit === "s" && amount >= SECONDS_MIN) throw refusal(field, 'a Unix time: name the field "expiresAt"');
  return nowMs + (unit === "s" ? amount * 1_000 : amount);
}

function unitIn(name: string): "s" | "ms" | undefined {
  if (name === "pttl") return "ms";
  const suffix = TTL_NAME.exec(name)?.[1];
  if (suffix === undefined) return undefined;
  return suffix.startsWith("m") ? "ms" : "s";
}

function numberOf(raw: unknown): number | undefined {
  if (typeof raw === "number" || typeof raw === "bigint") return Number(raw);
  return typeof raw === "string" && /^-?\d+(?:\.\d+)?$/.test(raw.trim()) ? Number(raw) : undefined;
}

function instantOf(field: Field, options: ExpiryOptions): number {
  const [name, raw] = field;
  const count = numberOf(raw);
  const isSmall = count !== undefined && count < SECONDS_MIN;
  // A small number may be a duration. Read it as a Unix time only if the field's name ends in "at", as in
  // `expiresAt`: such a name implies a point in time.
  const isReadable = !isSmall || (typeof raw === "number" && plainName(name).endsWith("at"));
  if (count !== undefined && isReadable) return unixTime(field, count, options);
  const text = typeof raw === "string" && raw.length < 100 ? raw.trim() : "";
  const parts = DATE_FORMS.map((form) => form.exec(text)?.groups).find((groups) => groups !== undefined);
  if (parts === undefined)
    throw refusal(field, "neither a date such as 2027-01-31T00:00:00Z nor a Unix time");
  if (parts.clock !== undefined && parts.zone === undefined && options.timeZone === undefined)
    throw refusal(field, "missing a time zone: end it with Z or +01:00, or give --time-zone utc or local");
  const ms = calendarTime(parts, options.timeZone === "local");
  if (Number.isNaN(ms)) throw refusal(field, "a date or time that does not exist");
  return ms;
}

function unixTime(field: Field, count: number, { onNote }: ExpiryOptions): number {
  if (count <= 0) throw refusal(field, "not above 0: write null for an entry that never expires");
  const isAmbiguous = (count >= SECONDS_MAX && count < MS_MIN) || DIGITS_OF_DATE.test(String(count));
  if (isAmbiguous || count >= MS_MAX)
    throw refusal(field, "not clearly Unix seconds or milliseconds: write it as 2027-01-31T00:00:00Z");
  if (count < SECONDS_MIN)
    onNote?.(`${shown(field[0])} is a time before 2001, so the entry has expired: "ttl" takes a duration`);
  return count < SECONDS_MAX ? count * 1_000 : count;
}

/** Converts date parts to a Unix time in ms, or NaN for an invalid date. The time defaults to midnight. */
function calendarTime(parts: Readonly<Record<string, string | undefined>>, isLocal: boolean): number {
  const { year = "", month = "", day = "", clock = "00:00", zone } = parts;
  const monthNumber =
    Number(month) || 1 + MONTHS.split(" ").findIndex((each) => each.startsWith(month.toLowerCase()));
  const date = `${year}-${String(monthNumber).padStart(2, "0")}-${day.padStart(2, "0")}`;
  if (new Date(`${date}T00:00Z`).getUTCDate() !== Number(day)) return Number.NaN;
  const [, hours = "+00", minutes = "00"] = /([+-]\d\d):?(\d\d)?$/.exec(zone ?? "") ?? [];
  const offset = zone === undefined && isLocal ? "" : `${hours}:${minutes}`;
  return Date.parse(`${date}T${clock.replace(",", ".")}${offset}`);
}
