// Parses the expiry arguments of commands. Redis stores an expiry time as 64-bit milliseconds. Ringhold's
// limit is 2^53 - 1 milliseconds (the year 287,396), and later times are clamped to it.

import { CommandError } from "./errors.ts";
import { isInt64, requireInt64 } from "./numbers.ts";

/** Redis' expiry options: seconds or milliseconds from now (EX, PX) or since the epoch (EXAT, PXAT). */
export type ExpiryUnit = "ex" | "px" | "exat" | "pxat";

export function expiryUnit(word: string): ExpiryUnit | undefined {
  return word === "ex" || word === "px" || word === "exat" || word === "pxat" ? word : undefined;
}

/** Parses the expiry of SET or GETEX into Unix milliseconds. @throws {CommandError} unless it is positive */
export function deadlineOf(text: string, unit: ExpiryUnit, nowMs: number, command: string): number {
  const value = requireInt64(text);
  if (value <= 0n) throw invalid(command);
  return instant(value, unit, nowMs, command);
}

/** Parses the argument of EXPIRE or its variants into Unix milliseconds. Accepts 0 and negative numbers. */
export function instantOf(text: string, unit: ExpiryUnit, nowMs: number, command: string): number {
  return instant(requireInt64(text), unit, nowMs, command);
}

function instant(value: bigint, unit: ExpiryUnit, nowMs: number, command: string): number {
  const isSeconds = unit === "ex" || unit === "exat";
  const isRelative = unit === "ex" || unit === "px";
  const milliseconds = isSeconds ? value * 1000n : value;
  const absolute = isRelative ? milliseconds + BigInt(Math.floor(nowMs)) : milliseconds;
  if (!isInt64(milliseconds) || !isInt64(absolute)) throw invalid(command);
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(absolute)));
}

function invalid(command: string): CommandError {
  return new CommandError(`ERR invalid expire time in '${command}' command`);
}
