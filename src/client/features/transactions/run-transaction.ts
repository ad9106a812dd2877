// Optimistic concurrency control: reruns a transaction until it commits with its read set unchanged.
//
// When transactions of one client conflict on a key, they are retried one at a time. If all were retried at
// once, only one would succeed each time, and the total work would be quadratic in their number.

import { randomUUID } from "node:crypto";
import { CacheError } from "../../../base/errors.ts";
import { formatBytes } from "../../../base/text/units.ts";
import type { TransactionItem } from "../../../core/messages/values.ts";
import { changeBytes } from "../../../core/replica/compute-write-effect.ts";
import { recordKeyOf } from "../../../core/store/write-intents.ts";
import { unlessAborted } from "../../../io/time/abort-signals.ts";
import { clearTimeout, setTimeout, sleep } from "../../../io/time/real-timers.ts";
import { fromApplication } from "../../calls/failed-calls.ts";
import type { PerKeyWaitQueues, Ticket } from "../../calls/per-key-wait-queues.ts";
import { Transaction, type TransactionPorts } from "./transaction.ts";

/** The most times that a transaction runs. With backoff, that many attempts take about three seconds. */
const RUNS_MAX = 40;
/** The base and the maximum of the exponential backoff between the attempts of a transaction. */
const PAUSE_MS = 2;
const PAUSE_MS_MAX = 200;
/** The longest that a transaction may block those queued behind it, in case its function hangs. */
const TURN_MS_MAX = 1_000;

export interface RunPorts extends TransactionPorts {
  /** Commits all changes atomically. Returns false on a conflict. */
  commit(record: string, items: readonly TransactionItem[]): Promise<boolean>;
  /** The size limit for all values of a transaction together. */
  bytesMax(): number;
  /** Per-key queues in which this client's conflicting transactions wait to run one at a time. */
  readonly queues: PerKeyWaitQueues;
}

/** Returns the result of the run that commits. Throws ERR_CONFLICT if none does, or what `run` throws. */
export async function runTransaction<T>(
  ports: RunPorts,
  run: (transaction: Transaction) => T | Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  let turn: Ticket | undefined;
  try {
    for (let runs = 1; ; runs++) {
      signal?.throwIfAborted();
      const { items, outcome } = await runOnce(ports, run);

      // If other transactions are queued for a key that this one writes, queue behind them.
      const mustQueue =
        turn === undefined && items.some(({ key, isRead }) => !isRead && ports.queues.has(key));
      if (outcome !== undefined && !mustQueue && (await finish(ports, items))) return outcome.result;
      if (runs === RUNS_MAX) throw conflictError();
      if (turn === undefined) turn = await takeTurn(ports.queues, items, signal);
      else await sleep(Math.random() * Math.min(PAUSE_MS_MAX, PAUSE_MS * 2 ** (runs - 1)), signal);
    }
  } finally {
    turn?.leave();
  }
}

function conflictError(): CacheError {
  const message = `The transaction conflicted with other writes in all ${RUNS_MAX} attempts`;
  return new CacheError("ERR_CONFLICT", message, { details: { runs: RUNS_MAX }, applied: "no" });
}

async function takeTurn(
  queues: PerKeyWaitQueues,
  items: readonly TransactionItem[],
  signal?: AbortSignal,
): Promise<Ticket> {
  const ticket = queues.join(items.map(({ key }) => key));
  try {
    await unlessAborted(ticket.turn, signal);
  } catch (reason) {
    ticket.leave();
    throw reason;
  }
  const timer = setTimeout(ticket.leave, TURN_MS_MAX);
  const leave = (): void => {
    clearTimeout(timer);
    ticket.leave();
  };
  return { ...ticket, leave };
}

interface Run<T> {
  readonly items: readonly TransactionItem[];
  /** The transaction function's result; `undefined` if it threw on inconsistent reads and must run again. */
  readonly outcome: { readonly result: T } | undefined;
}

async function runOnce<T>(
  ports: RunPorts,
  run: (transaction: Transaction) => T | Promise<T>,
): Promise<Run<T>> {
  const transaction = new Transaction(ports);
  try {
    const result = await run(transaction);
    return { outcome: { result }, items: await transaction.end() };
  } catch (error) {
    const items = transaction.abandon();
    if (await isConsistent(ports, items)) throw fromApplication(error);
    return { outcome: undefined, items };
  }
}

async function finish(ports: RunPorts, items: readonly TransactionItem[]): Promise<boolean> {
  // A read-only transaction only needs to check that the versions it read are unchanged. If it read a missing
  // key, there is no version to check, so it commits like any other transaction.
  const isChecked = items.every(({ isRead, condition }) => isRead && condition === "version");
  if (items.length === 0 || isChecked) return isConsistent(ports, items);
  checkSize(changeBytes({ type: "commit", items }), ports.bytesMax());
  return ports.commit(recordKeyOf(randomUUID()), items);
}

function checkSize(bytes: number, bytesMax: number): void {
  if (bytes <= bytesMax) return;
  const limit = `${bytesMax} bytes (${formatBytes(bytesMax)})`;
  const message = `The values of a transaction must be at most ${limit} together, received ${bytes}`;
  throw new CacheError("ERR_TOO_LARGE", message, { details: { bytes, bytesMax }, applied: "no" });
}

/** Whether the reads form a consistent snapshot, checked by reading their versions again. */
async function isConsistent(ports: RunPorts, items: readonly TransactionItem[]): Promise<boolean> {
  const read = items.filter(({ condition }) => condition !== "none");
  if (read.length < 2) return true;
  const isSame = await Promise.all(
    read.map(async ({ key, ifVersion }) => {
      const { found, version } = await ports.read(key);
      return found ? version === ifVersion : ifVersion === 0;
    }),
  );
  return isSame.every((each) => each);
}
