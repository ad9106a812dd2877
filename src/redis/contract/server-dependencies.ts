// The parts of the node that the Redis server uses, as interfaces. `src/server` implements them and imports
// this folder, so nothing here imports `src/server`.

import type { Server } from "node:net";
import type { ErrorCode } from "../../base/errors.ts";
import type { MetricLabel } from "../../core/requests/request-kinds.ts";
import type { ConnectionLimit } from "../../io/flow-control/connection-limits.ts";
import type { Access } from "../../io/links/link.ts";

export interface Credentials {
  /** Whether connections must authenticate. */
  readonly isSecured: boolean;
  /** Checks a user name and secret. Returns `undefined` if they are wrong. */
  accessOf(name: string, secret: Uint8Array): Access | undefined;
}

/** The node's connection limiter, to which the Redis server reports successful and failed logins. */
export interface ConnectionGate {
  /** Returns the limit for which the connection from `host:port` must be refused, if any. */
  maybeRefuse(remoteAddress: string, isClient: boolean): ConnectionLimit | undefined;
  attach(server: Server, isOpen: boolean): void;
  markAuthenticated(remoteAddress: string): void;
  recordAuthFailure(remoteAddress: string): void;
}

export interface RequestMetrics {
  readonly hotKeys: { read(key: string): void };
  read(isFound: boolean): void;
  observe(kind: MetricLabel, outcome: "ok" | ErrorCode, ms: number): void;
}

export type Logger = Readonly<Record<"info" | "warn" | "error", (facts: object, text: string) => void>>;
