// The history of calls that the checkers examine. Each caller has one operation in flight at a time, and
// takes a new name after an unknown outcome. Written values are unique. An operation ends in one of three
// ways:
// - ok: it was applied, and its result is recorded;
// - fail: it was definitely not applied, and never will be;
// - info: the outcome is unknown. It may have been applied, or may be applied later, so it must never be
//   treated as a failure.

import type { ErrorCode } from "../../../src/base/errors.ts";
import type { Operation, Settled } from "../world/client-adapter.ts";

export interface Recorded {
  readonly id: number;
  /** The caller's name. Each caller has at most one operation in flight. */
  readonly caller: string;
  /** Host of the client that carried it. */
  readonly host: string;
  readonly operation: Operation;
  /** When the call began, in virtual ms. */
  readonly callMs: number;
  /** When the call returned or the caller gave up, in virtual ms. Infinity while it is in flight. */
  returnMs: number;
  type: "ok" | "fail" | "info" | "open";
  /** The value that a successful get returned. */
  value: string | undefined;
  outcome: boolean | number | undefined;
  /** The keys that a successful scan returned. */
  keys?: readonly string[];
  code: ErrorCode | undefined;
}

/** All operations of a run, in the order of their calls. */
export class History {
  readonly operations: Recorded[] = [];
  onSuccess: (recorded: Recorded) => void = () => {};

  begin(caller: string, host: string, operation: Operation, callMs: number): Recorded {
    const recorded: Recorded = {
      id: this.operations.length,
      caller,
      host,
      operation,
      callMs,
      returnMs: Number.POSITIVE_INFINITY,
      type: "open",
      value: undefined,
      outcome: undefined,
      code: undefined,
    };
    this.operations.push(recorded);
    return recorded;
  }

  end(recorded: Recorded, settled: Settled, returnMs: number): void {
    recorded.returnMs = returnMs;
    if (settled.ok) {
      recorded.type = "ok";
      recorded.value = settled.value;
      recorded.outcome = settled.outcome;
      if (settled.keys !== undefined) recorded.keys = settled.keys;
      this.onSuccess(recorded);
      return;
    }
    recorded.code = settled.code;
    const isRead = ["get", "scan", "count"].includes(recorded.operation.f);
    recorded.type = isRead || settled.applied === "no" ? "fail" : "info";
  }

  /**
   * Groups the operations by key, in call order. A `clear` appears in every key's list. The keys are in the
   * order of their first use.
   */
  byKey(): Map<string, Recorded[]> {
    const byKey = new Map<string, Recorded[]>();
    const onAll: Recorded[] = [];
    for (const recorded of this.operations) {
      const { key, f } = recorded.operation;
      if (key === "") {
        if (f === "clear") onAll.push(recorded);
        continue;
      }
      const list = byKey.get(key);
      if (list === undefined) byKey.set(key, [recorded]);
      else list.push(recorded);
    }
    if (onAll.length > 0) {
      for (const list of byKey.values()) list.push(...onAll);
      for (const list of byKey.values()) list.sort((a, b) => a.id - b.id);
    }
    return byKey;
  }
}

/** Formats an operation as one line, for failure messages. */
export function describeRecorded(recorded: Recorded): string {
  const { operation, type } = recorded;
  const arg =
    operation.f === "set"
      ? ` ${operation.value}${operation.ttlMs > 0 ? ` for ${operation.ttlMs}` : ""}`
      : operation.f === "increment"
        ? ` ${operation.by}`
        : operation.f === "touch"
          ? ` for ${operation.ttlMs}`
          : "";
  const mode = "read" in operation ? operation.read : "write" in operation ? operation.write : "";
  const out =
    type === "ok" ? String(operation.f === "get" ? recorded.value : recorded.outcome) : (recorded.code ?? "");
  const span = `${recorded.callMs.toFixed(2)}..${recorded.returnMs.toFixed(2)}`;
  return `[${span}] ${recorded.caller} ${operation.f}/${mode} ${operation.key}${arg} -> ${type} ${out}`;
}
