// Building blocks for command options: a helper that gives every option an environment variable, and parsers
// whose errors state the expected format. Commander adds the name of the flag or variable and the value
// received.

import { type Command, InvalidArgumentError, Option } from "commander";
import { formatAddress, parseAddress } from "../base/connection/address.ts";
import {
  type ClusterUrl,
  parseClusterUrl,
  parseJoinUrl,
  type UrlProblem,
} from "../base/connection/cluster-url.ts";
import { numberIn, parseBytes, parseCount, parseDurationSetting, remarkOnCount } from "../base/text/units.ts";
import { isFlagSet } from "./env-flags.ts";
import { UsageError } from "./errors.ts";
import { printNote } from "./output/output.ts";

/** The longest delay that Node's timers support. */
export const TIMEOUT_MS_MAX = 2 ** 31 - 1;

/** Parses an option's value. @throws {InvalidArgumentError} stating the expected format */
export type Parse<T> = (text: string) => T;

/**
 * Builds an option that falls back to the environment variable `RINGHOLD_<FLAG>`. Without a parser, the value
 * is a string, or a boolean for a flag without an argument.
 */
export function option<T>(
  flags: string,
  description: string,
  details: {
    readonly parse?: Parse<T>;
    readonly choices?: readonly string[];
    readonly fallback?: T;
    /** How `--help` displays the default value. @default the value as JSON */
    readonly fallbackText?: string;
    readonly env?: string;
  } = {},
): Option {
  const made = new Option(flags, description);
  if (details.choices !== undefined) made.choices([...details.choices]);
  if (details.parse !== undefined) made.argParser(details.parse);
  if (details.fallback !== undefined) made.default(details.fallback, details.fallbackText);
  const name = details.env ?? environmentName(made.long ?? flags);
  // Ignore an empty environment variable: container tools often pass an unset variable as "". Also ignore "0"
  // or "false" for a boolean flag, because Commander would treat any value as true.
  const text = process.env[name];
  if (text === "" || (text !== undefined && made.isBoolean() && !isFlagSet(name))) return made;
  return made.env(name);
}

export function withOptions(command: Command, options: readonly Option[]): Command {
  for (const each of options) command.addOption(each);
  return command;
}

/** Returns a flag's environment variable: `RINGHOLD_SECRET_FILE` for `--secret-file`. */
export function environmentName(longFlag: string): string {
  return `RINGHOLD_${longFlag.replace(/^--/, "").replaceAll("-", "_").toUpperCase()}`;
}

/** Parses a count such as `50m`, `200k` or `1_500`. */
export function amount(text: string): number {
  const value = parseCount(text);
  if (value === undefined) throw new InvalidArgumentError('It must be a count such as "200k" or "50m".');
  const remark = remarkOnCount(text);
  if (remark !== undefined) printNote(remark);
  return value;
}

/** Returns a parser for integers from `min` to `max`, inclusive. */
export function integer(min: number, max: number): Parse<number> {
  return (text) => {
    const value = isInteger(text) ? Number(text) : Number.NaN;
    if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`It must be an integer from ${min} to ${max}.`);
  };
}

/** The most nodes that one `ringhold node --cores` runs. */
export const CORES_MAX = 64;

export function coreCount(text: string): number | "all" {
  if (text === "all") return text;
  if (isInteger(text) && Number(text) >= 1 && Number(text) <= CORES_MAX) return Number(text);
  throw new InvalidArgumentError(`It must be an integer from 1 to ${CORES_MAX}, or "all".`);
}

/** Parses a finite number, and rejects integers that a double would round. */
export function finiteNumber(text: string): number {
  const value = numberIn(text);
  if (value === undefined) throw new InvalidArgumentError("It must be a number.");
  if (!isInteger(text) || Number.isSafeInteger(value)) return value;
  throw new InvalidArgumentError(
    `It would be rounded: the largest exact integer is ${Number.MAX_SAFE_INTEGER}.`,
  );
}

export function isInteger(text: string): boolean {
  return /^[+-]?\d+$/.test(text.trim());
}

/** Parses a positive duration into milliseconds: a bare number, or "250ms", "30s", "5m", "2h", "1d". */
export function duration(text: string): number {
  const value = parseDurationSetting(text).ms;
  if (value !== undefined && value > 0 && Number.isFinite(value)) return value;
  throw new InvalidArgumentError('It must be a duration above 0 such as "500ms", "30s", "5m" or "2h".');
}

/** Parses a duration, and warns about a bare number below 1000: the user probably meant seconds, not ms. */
export function lifetime(text: string): number {
  const { remark } = parseDurationSetting(text);
  if (remark !== undefined) printNote(remark);
  return duration(text);
}

/** Parses a duration like {@link lifetime}, but also accepts 0, which means never. */
export function interval(text: string): number {
  return /^0+(ms|s|m|h|d)?$/.test(text.trim()) ? 0 : lifetime(text);
}

/** Parses a duration into whole milliseconds, up to the maximum that Node.js timers support. */
export function timeout(text: string): number {
  const value = Math.ceil(duration(text));
  if (value <= TIMEOUT_MS_MAX) return value;
  throw new InvalidArgumentError("It must be at most 24 days.");
}

/** Parses a size such as "512kb", "256mb" or "2gb" into bytes. */
export function size(text: string): number {
  const value = parseBytes(text);
  if (value !== undefined && value > 0 && Number.isSafeInteger(value)) return value;
  throw new InvalidArgumentError('It must be a size such as "64mb", "256mb" or "2gb".');
}

/** Parses an address and returns it as `host:port`. */
export function address(text: string): string {
  const parsed = parseAddress(text);
  if (parsed !== undefined) return formatAddress(parsed);
  throw new InvalidArgumentError("It must be HOST:PORT or [IPV6]:PORT with a port from 0 to 65535.");
}

/** Parses an address and returns it as `host:port`. The port defaults to 6379. */
export function redisAddress(text: string): string {
  return /:\d+$/.test(text.trim()) ? address(text) : address(`${text.trim()}:6379`);
}

/**
 * Parses `ringhold://host:port,host:port`, `ringholds://...` for TLS, or a bare address list. Only
 * RINGHOLD_URL may also have the form `ringhold://:secret@host` or `ringhold://user:secret@host`.
 *
 * @throws {UsageError} if a command-line argument contains a secret, because other processes can read it
 */
export function serverAddress(text: string): ClusterUrl {
  const url = accepted(parseClusterUrl(text));
  if (url.login !== undefined && process.argv.some((argument) => argument.includes(text)))
    throw new UsageError(
      "--server must not contain a secret, because other users of this machine can read it: set RINGHOLD_URL, or --user and --secret-file",
    );
  return url;
}

/** Parses `host:port,host:port` or `ringhold://...` into a list of `host:port` strings. */
export function addressList(text: string): readonly string[] {
  return accepted(parseJoinUrl(text)).seeds;
}

function accepted(url: ClusterUrl | UrlProblem): ClusterUrl {
  if ("expected" in url)
    throw new InvalidArgumentError(`It must be ${url.expected.replace("host:port", "HOST:PORT")}.`);
  return url;
}
