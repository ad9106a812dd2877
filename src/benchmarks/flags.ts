// The flags of `ringhold bench`, and of the repository's other benchmarks and cluster tests. A table of flags
// gives both the help and the type of the parsed values. No flag has an environment variable.

import { Command, InvalidArgumentError, Option } from "commander";
import { flagOf } from "../base/node-option-table.ts";
import { numberIn, parseBytes, parseCount, parseDurationMs, remarkOnCount } from "../base/text/units.ts";
import { tell } from "./progress.ts";

const EXIT_USAGE = 2;

/** A kind of value: its placeholder in the help, and a parser that throws for invalid text. */
export interface Kind<T> {
  readonly name: string;
  parse(given: string): T;
}

export interface Flag<T> {
  readonly help: string;
  readonly kind?: Kind<T>;
  readonly fallback?: string | undefined;
  /** Another name, such as `--bytes`. */
  readonly alias?: string;
}

export type Flags = Readonly<Record<string, Flag<unknown>>>;
export type Values<Table> = { readonly [Name in keyof Table]: Table[Name] extends Flag<infer T> ? T : never };

export const SIZE: Kind<number> = {
  name: "size",
  parse: (given) => parseBytes(given) || refuse('a size such as "100" or "1kb"'),
};
export const POSITIVE = numberKind("number", "a number above 0", (value) => value > 0);
export const NON_NEGATIVE = numberKind("number", "a number from 0 on", (value) => value >= 0);

export function flag<T>(help: string, kind: Kind<T>, fallback: string): Flag<T>;
export function flag<T>(help: string, kind: Kind<T>): Flag<T | undefined>;
export function flag<T>(help: string, kind: Kind<T>, fallback?: string): Flag<T> {
  return { help, kind, fallback };
}

/** Returns a flag without a value. */
export function toggle(help: string): Flag<boolean> {
  return { help };
}

export function text(name: string): Kind<string> {
  return { name, parse: (given) => given };
}

export function count(max = Number.MAX_SAFE_INTEGER): Kind<number> {
  const expected = `a whole number from 1 ${max === Number.MAX_SAFE_INTEGER ? "on" : `to ${max}`}`;
  return numberKind("count", expected, (value) => Number.isInteger(value) && value >= 1 && value <= max);
}

/** Seconds, or a duration with a unit. The value is in whole milliseconds. */
export function seconds(msMin = 1): Kind<number> {
  const parse = (given: string): number => {
    const ms = parseDurationMs(given) ?? 1_000 * (numberIn(given) ?? Number.NaN);
    return ms >= msMin ? Math.ceil(ms) : refuse('a number of seconds, or a duration such as "500ms" or "2m"');
  };
  return { name: "seconds", parse };
}

export function oneOf<const Name extends string>(known: readonly Name[]): Kind<Name> {
  return {
    name: "name",
    parse: (given) => known.find((each) => each === given) ?? refuse(`one of ${known.join(", ")}`),
  };
}

export function listOf<T>({ name, parse }: Kind<T>): Kind<T[]> {
  // PowerShell turns the commas of an unquoted argument into spaces.
  const itemsOf = (list: string): string[] => list.replaceAll(/\s*\+\s*/g, "+").match(/[^\s,]+/g) ?? [list];
  return { name: `${name},...`, parse: (list) => itemsOf(list).map((item) => parse(item)) };
}

/** Returns a command with these flags, which shows its help after a usage error. */
export function commandWith(name: string, flags: Flags): Command {
  const command = new Command(name).showHelpAfterError();
  for (const [key, { help, kind, fallback, alias }] of Object.entries(flags)) {
    const names = alias === undefined ? flagOf(key) : `${alias}, ${flagOf(key)}`;
    const option = new Option(kind === undefined ? names : `${names} <${kind.name}>`, help);
    if (kind === undefined) command.setOptionValue(key, false);
    else option.argParser((given) => parseOrRefuse(kind, given));
    if (fallback !== undefined) option.default(kind?.parse(fallback), fallback);
    command.addOption(option);
  }
  return command;
}

/** Parses this process's arguments. Exits after the help, and with code 2 after a usage error. */
export function readFlags<Table extends Flags>(name: string, flags: Table, helpEnd = ""): Values<Table> {
  return commandWith(name, flags)
    .addHelpText("after", helpEnd)
    .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : EXIT_USAGE))
    .parse()
    .opts();
}

/** Ends a program whose flags cannot be combined, or need something that is missing. */
export function exitWithUsageError(message: string): never {
  process.stderr.write(`error: ${message}\n`);
  process.exit(EXIT_USAGE);
}

function numberKind(name: string, expected: string, isValid: (value: number) => boolean): Kind<number> {
  const parse = (given: string): number => {
    const value = numberIn(given) ?? parseCount(given) ?? Number.NaN;
    if (!isValid(value))
      refuse(given.includes(",") ? `${expected}: give one number, without a comma` : expected);
    const remark = remarkOnCount(given);
    if (remark !== undefined) tell(`note: ${remark}`);
    return value;
  };
  return { name, parse };
}

function parseOrRefuse<T>({ parse }: Kind<T>, given: string): T {
  try {
    return parse(given);
  } catch (error) {
    throw new InvalidArgumentError((error as Error).message);
  }
}

function refuse(expected: string): never {
  throw new InvalidArgumentError(`It must be ${expected}.`);
}
