// Where log lines go: pino, as JSON lines on stderr, or whatever logger the embedding program gives. Texts
// are fixed and facts are fields, so that lines can be counted and searched; values of entries and secrets
// never get here.

import { pino } from "pino";
import { LogSink, stderrWriter } from "./log-sink.ts";

/** In order of verbosity. `"silent"` logs nothing. */
export const LOG_LEVELS = ["silent", "error", "warn", "info", "debug"] as const;

/** See {@link LOG_LEVELS}. */
export type LogLevel = (typeof LOG_LEVELS)[number];

/** The part of pino's interface that a node uses: facts first, then a fixed text. */
export interface NodeLogger {
  error(facts: object, text: string): void;
  warn(facts: object, text: string): void;
  info(facts: object, text: string): void;
  debug(facts: object, text: string): void;
}

/**
 * A pino logger whose lines carry the node's name. A line is written at once: a node logs little, and the
 * last line before a crash is the one that matters. Blocked output does not block the node (log-sink.ts).
 *
 * @param destination where to, instead of stderr; for tests
 */
export function createLogger(
  level: LogLevel,
  name: string,
  destination?: { write(line: string): void },
): NodeLogger {
  const options = { level, base: { node: name }, timestamp: pino.stdTimeFunctions.isoTime };
  if (level === "silent") return pino(options, { write: () => {} });
  const tellGap = (lines: number) =>
    logger[level === "error" ? "error" : "warn"](
      { lines },
      "lines are missing here: the log could not be written",
    );
  const logger = pino(options, destination ?? new LogSink(stderrWriter(), tellGap));
  return logger;
}

/** Wraps a logger and swallows its exceptions, which some throw on a full disk. */
export function harmless(logger: NodeLogger): NodeLogger {
  const log =
    (level: "error" | "warn" | "info" | "debug") =>
    (facts: object, text: string): void => {
      try {
        logger[level](facts, text);
      } catch {
        // The logger itself failed, so the error cannot be reported.
      }
    };
  return { error: log("error"), warn: log("warn"), info: log("info"), debug: log("debug") };
}
