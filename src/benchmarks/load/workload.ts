// A workload: its description, its keys and values, and each client process's share of its calls.

import { Prng } from "../../base/hashing/prng.ts";
import { zipf } from "../traffic/zipf.ts";
import { forEachIndex, retry } from "./bulk-retries.ts";
import type { Operation, Target } from "./client-interface.ts";
import { causeOf, type Load, type Pace } from "./load-driver.ts";
import { drawOperations, type Mix, operationsOf } from "./mix.ts";

/** The workload of one measurement. */
export interface Work {
  readonly operation: Operation | Mix;
  readonly valueBytes: number;
  /** Number of distinct keys. */
  readonly keys: number;
  /** The Zipf exponent of the keys' popularity. @default 0, for uniformly chosen keys */
  readonly zipf?: number;
  /** Number of client processes, which share `outstanding` or `rate`. @default 1 */
  readonly processes?: number;
  /** Number of concurrent callers in a closed loop. */
  readonly outstanding: number;
  /** Keys per call of `getMany` and `setMany`. */
  readonly batch?: number;
  /** Calls per second. If set, the load is an open loop instead of a closed loop. */
  readonly rate?: number | undefined;
  /** With several processes, the time in which the load rises from a tenth of `rate`. @default 0 */
  readonly rampMs?: number;
  readonly warmupMs: number;
  readonly measureMs: number;
}

/** Limit on the calls in flight in an open loop. */
const IN_FLIGHT_MAX = 50_000;
/** Several processes send their due calls at this interval: polling the clock would take a core each. */
const TICK_MS = 4;
/** The fraction of the rate at which a ramp starts. */
const RAMP_START = 0.1;

/** Returns a 24-byte key. It includes the value size, so runs with different sizes use different keys. */
export function keyOf(valueBytes: number, index: number): string {
  return `key:${String(valueBytes).padStart(7, "0")}:${String(index).padStart(12, "0")}`;
}

/** Writes every key once. */
export function fill(target: Target, { keys, valueBytes }: Pick<Work, "keys" | "valueBytes">): Promise<void> {
  const value = textOf(valueBytes);
  const callers = Math.max(8, Math.min(512, Math.floor(1_000_000 / valueBytes)));
  return forEachIndex({ count: keys, callers }, (index) =>
    retry(() => target.set(keyOf(valueBytes, index), value)),
  );
}

/** Returns the value that every write stores. */
export function textOf(bytes: number): string {
  return "abcdefghij".repeat(Math.ceil(bytes / 10)).slice(0, bytes);
}

/**
 * Returns one process's share of the calls. {@link fill} must have written the keys first.
 *
 * @throws {Error} if the client does not support one of the operations
 */
export function loadOf(target: Target, work: Work, processIndex = 0): Load {
  const { batch = 100 } = work;
  const operations = operationsOf(work.operation);
  const missing = operations.find((operation) => target[operation] === undefined);
  if (missing !== undefined) throw new Error(`This client does not support ${missing}`);
  const prng = new Prng(processIndex);
  const nextOperation = drawOperations(work.operation, prng);
  const nextKey = drawKeys(work, prng);
  const value = textOf(work.valueBytes);
  const send = (operation: Operation): Promise<unknown> | undefined => {
    if (operation === "get" || operation === "delete") return target[operation](nextKey());
    if (operation === "increment") return target.increment(`${nextKey()}:count`);
    if (operation === "getMany") return target.getMany(Array.from({ length: batch }, nextKey));
    if (operation === "setMany")
      return target.setMany(Array.from({ length: batch }, () => [nextKey(), value]));
    return target[operation]?.(nextKey(), value);
  };
  // A read fails if its value has the wrong length, or is missing although nothing deletes.
  const check = (read: unknown): void => {
    if (typeof read === "string" && read.length === value.length) return;
    if (read !== undefined && read !== null) throw "with a wrong value";
    if (!operations.includes("delete")) throw "without a value";
  };
  const make = async (): Promise<number> => {
    const operation = nextOperation();
    try {
      const result = await send(operation);
      if (operation === "get") check(result);
      if (operation === "getMany") for (const read of result as readonly unknown[]) check(read);
      return operation === "getMany" || operation === "setMany" ? batch : 1;
    } catch (error) {
      throw `${operation} ${causeOf(error)}`;
    }
  };
  return { ...paceOf(work, processIndex, prng), make, weigh: Number, inFlightMax: IN_FLIGHT_MAX };
}

function paceOf(
  { rate, outstanding, processes = 1, rampMs = 0 }: Work,
  processIndex: number,
  prng: Prng,
): Pace {
  if (rate === undefined) return { callers: Math.ceil((outstanding - processIndex) / processes) };
  if (processes === 1) return { rate, isPrecise: true };
  const rateShare = (atMs: number): number =>
    atMs < rampMs ? RAMP_START + ((1 - RAMP_START) * atMs) / rampMs : 1;
  // Poisson arrivals, as from independent callers. With even gaps, all processes would call in step.
  return {
    rate: rate / processes,
    tickMs: TICK_MS,
    gap: (atMs) => -Math.log(1 - prng.float()) / rateShare(atMs),
  };
}

/** Returns a generator of keys. The same keys are popular in every process. */
function drawKeys({ keys, valueBytes, zipf: exponent = 0 }: Work, prng: Prng): () => string {
  const names = Array.from({ length: keys }, (_, index) => keyOf(valueBytes, index));
  const nextRank = exponent === 0 ? (): number => prng.below(keys) : zipf({ keys, exponent }, prng);
  return () => names[nextRank()]!;
}
