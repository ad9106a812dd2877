// Checks key scans, key counts and TTL changes.
//
// - A scan returns every key that existed throughout the scan and for long enough before it that nodes could
//   detect a partition. It returns no key that was never written.
// - A count never exceeds the number of keys ever written.
// - A key with a single writer exists until its latest TTL ends, and no longer. A touch never revives it.

import { isFiller } from "../callers/full-load.ts";
import { isAccount } from "../callers/transfers.ts";
import { describeRecorded, type Recorded } from "./history.ts";
import { Violation } from "./violation.ts";

/**
 * A scan must return the writes that were acknowledged at least this long before it began. This is longer
 * than a node needs to detect a cut link.
 */
const NOTICED_MS = 2_000;
/** The clock error that is tolerated when checking expiry times. */
const EXPIRY_ALLOWANCE_MS = 1_000;

/**
 * Checks the keys that a scan returned against the history.
 *
 * @param wasEvicted Whether a store has evicted the key
 * @throws {Violation}
 */
export function checkScan(
  scan: Recorded,
  operations: readonly Recorded[],
  wasEvicted = (_key: string) => false,
): void {
  if (scan.type !== "ok" || scan.keys === undefined) return;
  const found = new Set(scan.keys);
  const written = new Set<string>();
  /** The keys that must exist, each with the write that created it. Updated in call order. */
  const present = new Map<string, Recorded>();
  for (const recorded of operations) {
    const { operation, callMs } = recorded;
    if (callMs > scan.returnMs || !isWrite(recorded) || recorded.type === "fail") continue;
    if (operation.key === "") {
      present.clear();
      continue;
    }
    if (brings(recorded)) written.add(operation.key);
    if (keeps(recorded)) {
      if (
        recorded.type === "ok" &&
        recorded.returnMs + NOTICED_MS < scan.callMs &&
        !present.has(operation.key)
      )
        present.set(operation.key, recorded);
    } else {
      present.delete(operation.key);
    }
  }
  for (const [key, write] of present) {
    // A key may be missing if it was evicted, or if a delete could have taken effect before the scan ended.
    if (found.has(key) || wasEvicted(key) || operations.some((other) => endsAfter(other, write, scan)))
      continue;
    throw new Violation(
      "a walk finds what is there",
      `${describeRecorded(scan)}: ${key} is missing\n${describeRecorded(write)}`,
    );
  }
  for (const key of found) {
    if (!written.has(key) && !isAccount(key) && !isFiller(key))
      throw new Violation("a walk finds what is there", `${key}: nobody wrote it`);
  }
}

/** Whether the operation may remove what `write` wrote before the end of the scan. */
function endsAfter(other: Recorded, write: Recorded, scan: Recorded): boolean {
  if (!isWrite(other) || other.type === "fail" || other.callMs > scan.returnMs) return false;
  if (other.operation.key !== write.operation.key && other.operation.key !== "") return false;
  if (keeps(other)) return false;
  return other.type !== "ok" || other.returnMs > write.callMs;
}

/**
 * Checks that a key count does not exceed the number of keys written.
 *
 * @param others The number of written keys that are not in the history
 * @throws {Violation}
 */
export function checkCount(count: Recorded, operations: readonly Recorded[], others = 0): void {
  if (count.type !== "ok") return;
  const written = new Set<string>();
  for (const recorded of operations) {
    if (recorded.type !== "fail" && recorded.callMs <= count.returnMs && brings(recorded))
      written.add(recorded.operation.key);
  }
  if (Number(count.outcome) <= written.size + others) return;
  throw new Violation(
    "a count is no more than there is",
    `${describeRecorded(count)} of ${written.size} ever written`,
  );
}

/** Whether this is a write. A set with a failed condition counts only if it proves that the key exists. */
function isWrite({ operation, outcome }: Recorded): boolean {
  if (operation.f === "set" && outcome === false) return operation.condition === "absent";
  return !["get", "scan", "count"].includes(operation.f);
}

/** Whether the operation may create a key. */
function brings({ operation, outcome, type }: Recorded): boolean {
  if (operation.f === "increment") return true;
  return operation.f === "set" && !(type === "ok" && outcome === false);
}

/** Whether the operation leaves the key in existence, without an expiry time. */
function keeps({ operation }: Recorded): boolean {
  if (operation.f === "increment") return true;
  return operation.f === "set" && operation.ttlMs === 0 && operation.condition !== "present";
}

/** The known state of a key between two calls of its only writer. */
interface Known {
  readonly value: string;
  /** The earliest and latest time at which the value may expire. */
  readonly fromMs: number;
  readonly untilMs: number;
}

/** Conditions under which an unexpected read result is not a violation. */
interface Excuses {
  readonly isEvicting: boolean;
  /** Whether, during the operation, a node's clock may have been behind without the node knowing it. */
  isClockLate(recorded: Recorded): boolean;
}

/**
 * Checks that a key with a single writer exists exactly until its latest TTL ends.
 *
 * @param operations The writer's calls in order, with any unknown outcomes last
 * @throws {Violation}
 */
export function checkTouched(operations: readonly Recorded[], { isEvicting, isClockLate }: Excuses): void {
  let known: Known | undefined;
  for (const recorded of operations) {
    const { operation, type, callMs, returnMs } = recorded;
    if (type === "fail") continue;
    if (type !== "ok") return;
    const isLate = isClockLate(recorded);
    const mayBeThere: boolean =
      known !== undefined && (isLate || callMs <= known.untilMs + EXPIRY_ALLOWANCE_MS);
    const mustBeThere: boolean =
      known !== undefined && returnMs < known.fromMs - EXPIRY_ALLOWANCE_MS && !isEvicting;
    const seen = operation.f === "get" ? recorded.value !== undefined : recorded.outcome === true;
    // Deletes are not checked: a retry can mistake its first attempt's tombstone for proof that the key
    // existed.
    if (operation.f === "get" || operation.f === "touch") {
      if (seen && !mayBeThere) throw new Violation("nothing expired comes back", tail(operations, recorded));
      if (!seen && mustBeThere) throw new Violation("a touched value stays", tail(operations, recorded));
    }
    if (operation.f === "get" && seen && recorded.value !== known?.value)
      throw new Violation("a touched value stays", tail(operations, recorded));
    if (operation.f === "set") known = timed(operation, recorded, isLate);
    else if (operation.f === "touch" && seen)
      known = timed({ value: known!.value, ttlMs: operation.ttlMs }, recorded, isLate);
    else if (operation.f === "delete") known = undefined;
  }
}

function timed(
  { value, ttlMs }: { readonly value: string; readonly ttlMs: number },
  { callMs, returnMs }: Recorded,
  isLate: boolean,
): Known {
  return { value, fromMs: isLate ? callMs : callMs + ttlMs, untilMs: returnMs + ttlMs };
}

function tail(operations: readonly Recorded[], until: Recorded): string {
  const end = operations.indexOf(until) + 1;
  return operations
    .slice(Math.max(0, end - 10), end)
    .map(describeRecorded)
    .join("\n");
}
