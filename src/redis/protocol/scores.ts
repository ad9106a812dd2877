// Parses and prints the scores of sorted sets as Redis 7.2 and later do. A score is printed as the shortest
// text that parses to the same number. (Earlier Redis versions print 17 digits.)

import { CommandError, NOT_A_FLOAT } from "./errors.ts";
import { DoubleReply } from "./reply.ts";

const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const INFINITY = /^[+-]?inf(?:inity)?$/i;
/** Redis prints an integer score up to this magnitude in full, without an exponent. */
const INTEGER_MAX = 2 ** 62;

/** Parses the min or max of a score range. As in Redis, "" means 0, and overflow gives Infinity. */
export function parseScoreBound(text: string): number | undefined {
  if (INFINITY.test(text)) return text.startsWith("-") ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  return text === "" || DECIMAL.test(text) ? Number(text) : undefined;
}

/** Parses a score. -0 becomes 0. @throws {CommandError} for text that is no number or is out of range */
export function requireScore(text: string, error: string = NOT_A_FLOAT): number {
  const score = text === "" ? undefined : parseScoreBound(text);
  if (score === undefined) throw new CommandError(error);
  const isOutOfRange =
    score === 0 ? /^[^e]*[1-9]/i.test(text) : !Number.isFinite(score) && !INFINITY.test(text);
  if (isOutOfRange) throw new CommandError(error);
  return score + 0;
}

export function scoreReply(score: number): DoubleReply {
  return new DoubleReply(formatScore(score));
}

export function formatScore(score: number): string {
  if (Object.is(score, -0)) return "-0";
  if (Number.isSafeInteger(score)) return String(score);
  if (!Number.isFinite(score)) return score > 0 ? "inf" : "-inf";
  if (Number.isInteger(score) && Math.abs(score) <= INTEGER_MAX) return String(BigInt(score));
  if (score < 0) return `-${formatScore(-score)}`;
  const scientific = score.toExponential();
  const [mantissa = "", exponentText = ""] = scientific.split("e");
  const digits = mantissa.replace(".", "");
  const exponent = Number(exponentText);
  // The score equals the integer `digits` times 10 ** `shift`.
  const shift = exponent - digits.length + 1;
  if (shift >= 0) return shift < 8 ? digits + "0".repeat(shift) : scientific;
  return shift > -7 || Math.abs(exponent) < 4 ? String(score) : scientific;
}
