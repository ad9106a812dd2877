// Checks that all operations on a key, conditional writes and removals included, are linearizable together.

import { checkKey, type KeyOperation } from "../../../cluster/linearizability.ts";
import type { Operation } from "../world/client-adapter.ts";
import { describeRecorded, type Recorded } from "./history.ts";
import { Violation } from "./violation.ts";

/** The model state of a key that does not exist. */
const ABSENT = "";

/**
 * Checks that the operations on one key are linearizable.
 *
 * @returns whether the search gave up without a result
 * @throws {Violation} with the history of the key
 */
export function checkChanges(key: string, operations: readonly Recorded[]): boolean {
  const verdict = checkKey(toKeyOperations(operations), ABSENT);
  if (verdict !== "violated") return verdict === "unknown";
  const shortest = shortestViolation(operations);
  throw new Violation("changes are linearizable", `key ${key}\n${shortest.map(describeRecorded).join("\n")}`);
}

/** Converts a history for the checker. Omits failed operations, and unanswered ones that change no value. */
function toKeyOperations(operations: readonly Recorded[]): KeyOperation<string>[] {
  return operations
    .filter(
      ({ operation, type }) => type === "ok" || (type !== "fail" && !["get", "touch"].includes(operation.f)),
    )
    .map(({ operation, type, callMs, returnMs, outcome, value }) => ({
      callMs,
      returnMs: type === "ok" ? returnMs : Number.POSITIVE_INFINITY,
      next: (state) => {
        if (operation.f === "get") return (value ?? ABSENT) === state ? state : undefined;
        const after = applied(operation, state);
        if (type !== "ok" || after.outcome === outcome) return after.state;
        return isSpurious(operation, outcome) ? state : undefined;
      },
    }));
}

/**
 * Whether this is a failed compare-and-set. Such a failure is always allowed, because a node may store an
 * unchanged value again under a new version.
 */
function isSpurious(operation: Operation, outcome: Recorded["outcome"]): boolean {
  return operation.f === "set" && operation.condition === "version" && outcome === false;
}

function applied(operation: Operation, state: string): { state: string; outcome: boolean | number } {
  const isThere = state !== ABSENT;
  switch (operation.f) {
    case "set": {
      const { condition, expected, value } = operation;
      const holds =
        condition === "none" ||
        (condition === "absent" && !isThere) ||
        (condition === "present" && isThere) ||
        (condition === "version" && isThere && state === expected);
      return holds ? { state: value, outcome: true } : { state, outcome: false };
    }
    case "delete":
      return { state: ABSENT, outcome: isThere };
    case "clear":
      return { state: ABSENT, outcome: true };
    case "touch":
      return { state, outcome: isThere };
    case "increment": {
      const sum = Number(state) + operation.by;
      return { state: String(sum), outcome: sum };
    }
    default:
      throw new Error(`${operation.f} is no change`);
  }
}

/** Returns the shortest prefix of the history, by return time, that is not linearizable. */
function shortestViolation(operations: readonly Recorded[]): readonly Recorded[] {
  const ends = operations.filter(({ type }) => type === "ok").map(({ returnMs }) => returnMs);
  ends.sort((a, b) => a - b);
  let [low, high] = [0, ends.length - 1];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (checkKey(toKeyOperations(until(operations, ends[middle]!)), ABSENT) === "violated") high = middle;
    else low = middle + 1;
  }
  return until(operations, ends[low] ?? Number.POSITIVE_INFINITY).slice(-40);
}

/** Returns the history as of `endMs`. Writes that had not returned by then get an unknown outcome. */
function until(operations: readonly Recorded[], endMs: number): readonly Recorded[] {
  return operations
    .filter(({ callMs }) => callMs <= endMs)
    .map((each): Recorded => {
      const isKnown = each.returnMs <= endMs || each.type === "fail";
      return isKnown ? each : { ...each, type: each.operation.f === "get" ? "fail" : "info" };
    });
}
