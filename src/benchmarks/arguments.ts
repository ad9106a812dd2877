// Argument parsing for the benchmarks that `ringhold bench` runs. Counts, sizes and times take the units of
// the other commands.

import { parseBytes, parseCount, parseDurationMs, remarkOnCount } from "../base/text/units.ts";
import { NODES_MAX } from "../local/cluster-layout.ts";

/** A benchmark's help text, argument parser and entry point. */
export interface Benchmark<Settings> {
  /** Printed for --help, and after a usage error. */
  readonly help: string;
  /** Parses the command-line arguments; `undefined` for --help. @throws {Error} if they are invalid */
  read(args: readonly string[]): Settings | undefined;
  run(settings: Settings): Promise<void>;
}

/** Parses the arguments and runs the benchmark. Returns the exit code: 2 for invalid arguments. */
export async function runBenchmark<Settings>(
  { help, read, run }: Benchmark<Settings>,
  args: readonly string[],
): Promise<number> {
  let settings: Settings | undefined;
  try {
    settings = read(args);
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${help}`);
    return 2;
  }
  if (settings === undefined) process.stdout.write(help);
  else await run(settings);
  return 0;
}

/** Parses a number above 0. @throws {Error} naming the option */
export function parsePositive(name: string, given: string): number {
  const value = numberOr(parseCount, given);
  if (Number.isFinite(value) && value > 0) return withRemark(value, given);
  throw new Error(`--${name} must be a number above 0, received ${given}${commaAdvice(given)}`);
}

/** Parses seconds, or a duration with a unit, to at least `minMs` ms. @throws {Error} naming the option */
export function parseSecondsAsMs(name: string, given: string, minMs = 1): number {
  const ms = parseDurationMs(given) ?? Number(given.trim() || Number.NaN) * 1_000;
  if (Number.isFinite(ms) && ms >= minMs) return ms;
  throw new Error(
    `--${name} must be a number of seconds, or a duration such as "500ms" or "2m", received ${given}`,
  );
}

/** Parses a size of at least one byte. @throws {Error} naming the option */
export function parseSize(name: string, given: string): number {
  const bytes = numberOr(parseBytes, given);
  if (Number.isSafeInteger(bytes) && bytes >= 1) return bytes;
  throw new Error(`--${name} must be a size such as "100" or "1kb", received ${given}`);
}

/** Parses `--replicas`. @throws {Error} naming the option */
export function parseReplicas(given = "3"): number {
  return parsePositiveInteger("replicas", given, 7);
}

/** Parses the `--nodes` of a benchmark that starts them. @throws {Error} naming the option */
export function parseNodeCount(given: string): number {
  if (!given.includes(",")) return parsePositiveInteger("nodes", given, NODES_MAX);
  throw new Error(
    `--nodes must be one number, received ${given}: run each size in turn, or compare them with \`ringhold bench ring\``,
  );
}

/** Parses an integer from 1 to `max`. @throws {Error} naming the option */
export function parsePositiveInteger(name: string, given: string, max = Number.MAX_SAFE_INTEGER): number {
  const value = numberOr(parseCount, given);
  if (Number.isSafeInteger(value) && value >= 1 && value <= max) return withRemark(value, given);
  const upTo = max === Number.MAX_SAFE_INTEGER ? "on" : `to ${max}`;
  throw new Error(`--${name} must be a whole number from 1 ${upTo}, received ${given}${commaAdvice(given)}`);
}

/** Returns `given` if it is one of the `known` values. @throws {Error} naming the option */
export function oneOf<T extends string>(name: string, given: string, known: readonly T[]): T {
  const found = known.find((each) => each === given);
  if (found === undefined) throw new Error(`--${name} must be one of ${known.join(", ")}, received ${given}`);
  return found;
}

/** Prints a line on stderr, which keeps stdout for the results. */
export function tell(line: string): void {
  process.stderr.write(`${line}\n`);
}

function withRemark(count: number, given: string): number {
  const remark = remarkOnCount(given);
  if (remark !== undefined) tell(`note: ${remark}`);
  return count;
}

function commaAdvice(given: string): string {
  return given.includes(",") ? ": give one number, without a comma" : "";
}

/** Reads a plain number as it is, and any other text with `parse`. Returns NaN if neither applies. */
function numberOr(parse: (text: string) => number | undefined, given: string): number {
  const plain = Number(given);
  return Number.isNaN(plain) ? (parse(given) ?? Number.NaN) : plain;
}
