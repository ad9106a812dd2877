// Records each key's writes during a load test, with their outcomes, so that a final read can detect lost
// writes.
//
// Each key has one writer that makes one write at a time, with increasing sequence numbers. At the end a key
// may therefore hold only the last acknowledged write, or a later indeterminate one (a write that failed with
// `applied: "maybe"`). An older value or a missing key is a loss. A value that was never written, or whose
// write failed with `applied: "no"`, is a phantom.

/** A write in flight; pass it to {@link Ledger.settle} when it ends. */
export interface LedgerWrite {
  readonly key: string;
  readonly sequence: number;
  readonly isDelete: boolean;
}

/** The outcome of a write: acknowledged, indeterminate (`maybe`), or definitely not applied (`no`). */
export type WriteOutcome = "acknowledged" | "maybe" | "no";

/** The result of checking a key's final value against the recorded writes. */
export type Finding = "ok" | "lost" | "phantom";

/** A key's last acknowledged write when a read was sent. The read is stale if it returns an earlier write. */
export interface ReadMark {
  readonly key: string;
  readonly acknowledged: number;
}

interface KeyRecord {
  /** Sequence number of the last write or delete sent for the key. */
  issued: number;
  /** Sequence number of the last delete sent for the key. */
  deleteIssued: number;
  acknowledged: LedgerWrite | undefined;
  /** Writes with an unknown outcome that were sent after the last acknowledged write. */
  maybes: LedgerWrite[];
}

/**
 * The most writes with an unknown outcome that are remembered per key. Beyond that the oldest is dropped; if
 * the key ends up holding that write's value, the final check fails.
 */
const MAYBES_MAX = 64;

/** Returns the value to write: `key|sequence|`, padded with dots to at least `bytes` characters. */
export function ledgerValue(key: string, sequence: number, bytes: number): string {
  return `${key}|${sequence}|`.padEnd(bytes, ".");
}

/** Records writes and checks reads against them. Memory use grows with the number of distinct keys. */
export class Ledger {
  readonly #records = new Map<string, KeyRecord>();
  #acknowledgedCount = 0;

  /** Keys that were ever written, in the order of their first write. */
  keys(): IterableIterator<string> {
    return this.#records.keys();
  }

  get acknowledgedCount(): number {
    return this.#acknowledgedCount;
  }

  /** Records a write before it is sent. The key's next write must not begin until this one has ended. */
  begin(key: string, options: { readonly isDelete: boolean }): LedgerWrite {
    let record = this.#records.get(key);
    if (record === undefined) {
      record = { issued: 0, deleteIssued: 0, acknowledged: undefined, maybes: [] };
      this.#records.set(key, record);
    }
    record.issued++;
    if (options.isDelete) record.deleteIssued = record.issued;
    return { key, sequence: record.issued, isDelete: options.isDelete };
  }

  settle(write: LedgerWrite, end: WriteOutcome): void {
    const record = this.#records.get(write.key);
    if (record === undefined) return;
    if (end === "acknowledged") {
      record.acknowledged = write;
      record.maybes = [];
      this.#acknowledgedCount++;
    } else if (end === "maybe") {
      record.maybes.push(write);
      if (record.maybes.length > MAYBES_MAX) record.maybes.shift();
    }
  }

  /** Returns the key's last acknowledged write, for {@link judgeRead}. Call it before sending a read. */
  markRead(key: string): ReadMark {
    return { key, acknowledged: this.#records.get(key)?.acknowledged?.sequence ?? 0 };
  }

  /** Returns "stale" if the value is older than the last write acknowledged before the read was sent. */
  judgeRead(mark: ReadMark, value: unknown): "ok" | "stale" {
    if (mark.acknowledged === 0) return "ok";
    if (value === undefined) {
      const deleteIssued = this.#records.get(mark.key)?.deleteIssued ?? 0;
      return deleteIssued >= mark.acknowledged ? "ok" : "stale";
    }
    return (sequenceOf(mark.key, value) ?? -1) >= mark.acknowledged ? "ok" : "stale";
  }

  /** Checks a key's final value (`undefined` if absent) after all its writes have ended. */
  check(key: string, value: unknown): Finding {
    const record = this.#records.get(key);
    if (record === undefined) return value === undefined ? "ok" : "phantom";
    const { acknowledged, maybes } = record;
    if (value === undefined) {
      const mayBeAbsent =
        acknowledged === undefined || acknowledged.isDelete || maybes.some((write) => write.isDelete);
      return mayBeAbsent ? "ok" : "lost";
    }
    const sequence = sequenceOf(key, value);
    if (sequence === undefined) return "phantom";
    const wrote = (write: LedgerWrite | undefined) => write?.sequence === sequence && !write.isDelete;
    if (wrote(acknowledged) || maybes.some(wrote)) return "ok";
    return sequence <= (acknowledged?.sequence ?? 0) ? "lost" : "phantom";
  }
}

/** Checks that each counter includes all acknowledged increments, and at most all indeterminate ones too. */
export class CounterLedger {
  readonly #counters = new Map<string, { acknowledged: number; maybe: number }>();
  #acknowledgedCount = 0;

  get acknowledgedCount(): number {
    return this.#acknowledgedCount;
  }

  /** Returns the keys of all counters that were ever incremented. */
  keys(): IterableIterator<string> {
    return this.#counters.keys();
  }

  settle(key: string, end: WriteOutcome): void {
    const counter = this.#counters.get(key) ?? { acknowledged: 0, maybe: 0 };
    this.#counters.set(key, counter);
    if (end === "acknowledged") {
      counter.acknowledged++;
      this.#acknowledgedCount++;
    }
    if (end === "maybe") counter.maybe++;
  }

  /** Checks a counter's final value: `lost` if increments are missing, `phantom` if it is too high. */
  check(key: string, value: unknown): Finding {
    const { acknowledged, maybe } = this.#counters.get(key) ?? { acknowledged: 0, maybe: 0 };
    const held = value === undefined ? 0 : value;
    if (typeof held !== "number" || held > acknowledged + maybe) return "phantom";
    return held < acknowledged ? "lost" : "ok";
  }
}

function sequenceOf(key: string, value: unknown): number | undefined {
  if (typeof value !== "string" || !value.startsWith(`${key}|`)) return undefined;
  const sequence = Number.parseInt(value.slice(key.length + 1), 10);
  return Number.isSafeInteger(sequence) ? sequence : undefined;
}
