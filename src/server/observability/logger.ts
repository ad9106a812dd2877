// The node's logger: pino with JSON lines on stderr, or a logger from the embedding program. Messages are
// fixed and variable data goes in fields, so that lines are searchable. Values and secrets are never logged.

import { pino } from "pino";
import { escapeWithinLines } from "../../base/text/escape-controls.ts";
import { LogSink, stderrWriter } from "./log-sink.ts";

/** The log levels, least verbose first. `"silent"` logs nothing. */
export const LOG_LEVELS = ["silent", "error", "warn", "info", "debug"] as const;

export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * The subset of pino's logger that a node uses. Each method takes structured fields, then a fixed message.
 */
export interface NodeLogger {
  error(facts: object, text: string): void;
  warn(facts: object, text: string): void;
  info(facts: object, text: string): void;
  debug(facts: object, text: string): void;
}

/**
 * Creates a pino logger whose lines carry the node's name. Lines are written synchronously, so that the last
 * one survives a crash, but blocked output does not block the node. Tests may pass a `destination`.
 */
export function createLogger(
  level: LogLevel,
  name: string,
  destination?: { write(line: string): void },
): NodeLogger {
  const options = { level, base: { node: name }, timestamp: pino.stdTimeFunctions.isoTime };
  if (level === "silent") return pino(options, { write: () => {} });
  const logGap = (lines: number) =>
    logger[level === "error" ? "error" : "warn"](
      { lines },
      "log lines were dropped here, because the log output was blocked",
    );
  const sink = destination ?? new LogSink(stderrWriter(), logGap);
  // Lines quote keys and names, and JSON leaves some characters raw that a terminal acts on.
  const logger = pino(options, { write: (line) => sink.write(escapeWithinLines(line)) });
  return logger;
}
