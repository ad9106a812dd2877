// Adapts the embedding program's logger. Loggers differ in the order of their arguments and in their levels.

import type { NodeLogger } from "./logger.ts";

/** The members by which the loggers are told apart. */
interface KnownLogger {
  /** A name in pino and winston, a function in bunyan. */
  readonly level?: unknown;
  /** Only in winston. */
  readonly transports?: unknown;
}

const VERBOSE_LEVELS: readonly unknown[] = ["debug", "trace", "silly"];
const BUNYAN_DEBUG = 20;

/** Calls the logger as it expects, and swallows its exceptions, which some throw on a full disk. */
export function adaptLogger(logger: NodeLogger & KnownLogger): NodeLogger {
  const isWinston = logger.transports !== undefined;
  const losesErrors = isWinston || typeof logger.level === "function";
  const isTextFirst = isWinston || logger === console;
  const log =
    (level: keyof NodeLogger): NodeLogger["info"] =>
    (given, text) => {
      const facts = losesErrors ? withPlainError(given) : given;
      try {
        Reflect.apply(logger[level], logger, isTextFirst ? [text, facts] : [facts, text]);
      } catch {
        // The logger itself failed, so the error cannot be reported.
      }
    };
  return { error: log("error"), warn: log("warn"), info: log("info"), debug: log("debug") };
}

/** Whether the logger may write debug lines. One without a level filters for itself. */
export function wantsDebugLines(logger: NodeLogger & KnownLogger): boolean {
  const level: unknown = typeof logger.level === "function" ? logger.level() : (logger.level ?? "debug");
  return typeof level === "number" ? level <= BUNYAN_DEBUG : VERBOSE_LEVELS.includes(level);
}

/** JSON would drop the message and stack of an error. */
export function withPlainError(facts: object): object {
  if (!("err" in facts && facts.err instanceof Error)) return facts;
  return { ...facts, err: { ...facts.err, message: facts.err.message, stack: facts.err.stack } };
}
