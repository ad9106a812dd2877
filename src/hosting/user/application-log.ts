// Writes the log lines and warnings of a host's node in the application's process.

import { adaptLogger, wantsDebugLines } from "../../server/observability/application-logger.ts";
import { createLogger, type LogLevel, type NodeLogger } from "../../server/observability/logger.ts";
import type { NodeOptions } from "../../server/options.ts";
import type { HostMessage } from "../channel/host-messages.ts";
import { warn, warnNow } from "../warn.ts";

export class ApplicationLog {
  /** The most verbose level that the application wants; `undefined` if it has no log. */
  readonly level: LogLevel | undefined;
  #logger: NodeLogger | undefined;

  constructor({ logger, logLevel }: NodeOptions) {
    this.level = logger === undefined ? logLevel : wantsDebugLines(logger) ? "debug" : "info";
    this.#logger = logger && adaptLogger(logger);
  }

  /** Writes a log line or a warning, and ignores other messages. */
  write(message: HostMessage): void {
    if (message.kind === "warning") warn(message.text);
    if (message.kind !== "log") return;
    this.#logger ??= createLogger(this.level ?? "silent", message.node);
    this.#logger[message.level](message.facts, message.text);
  }

  /** Like {@link write}, for a process whose event loop will not run again. */
  writeNow(message: HostMessage): void {
    if (message.kind === "warning") warnNow(message.text);
    else this.write(message);
  }
}
