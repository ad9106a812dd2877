// The general workload: callers that each have one operation in flight at a time, and record its result in
// the history.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { ReadMode, WriteMode } from "../../../src/core/messages/values.ts";
import type { History, Recorded } from "../checkers/history.ts";
import { Violation } from "../checkers/violation.ts";
import type { Operation, Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { EventQueue } from "../world/event-queue.ts";
import { prngFor } from "../world/randomness.ts";

/**
 * The options of a group of callers. A letter in each key's name gives its kind: `r` for plain values, `n`
 * for counters, `t` for values with a TTL, and `m` for keys that get every kind of write.
 */
export interface WorkloadOptions {
  /** The prefix of the callers' names, of their keys, and of their random generators' names. */
  readonly name: string;
  readonly callers: number;
  /** The number of the first caller, where several workloads share a name and its keys. @default 0 */
  readonly firstCaller?: number;
  /** The number of shared keys of each kind. */
  readonly keys: number;
  /** Mean pause between two operations of one caller. */
  readonly pauseMs: number;
  /**
   * The mean number of operations in a burst. Between bursts a caller rests for `restMs` on average. With 0,
   * callers never rest.
   */
  readonly burst: number;
  readonly restMs: number;
  /** The indexes of the callers to run. Used to shrink a failing run. @default all */
  readonly only?: readonly number[];
  /** The share of gets that read several keys at once. @default 0 */
  readonly bulkReads?: number;
  /**
   * The share of operations during which the client crashes, after sending to only some nodes.
   * @default 0
   */
  readonly deaths?: number;
  readonly timeoutMs: number;
  readonly write: WriteMode;
  readonly read: ReadMode;
  readonly readFrom?: "nearest";
  /** Whether `change` writes values that are long enough to have a head, and touches instead of adding. */
  readonly hasLargeValues?: boolean;
  /** Relative frequencies. */
  readonly weights: {
    readonly get?: number;
    readonly set?: number;
    readonly delete?: number;
    /** Increments of counters that all callers share. */
    readonly increment?: number;
    /** Increments of a counter that only this caller writes. */
    readonly ownIncrement?: number;
    /** Sets with a ttl. */
    readonly ttl?: number;
    /** Sets that succeed only if the key is absent. */
    readonly ifAbsent?: number;
    /** Clears of the whole cache. */
    readonly clear?: number;
    /** A mix of increments, conditional sets, deletes, touches, plain sets and reads, on separate keys. */
    readonly change?: number;
  };
}

export const WORKLOAD: WorkloadOptions = {
  name: "w",
  callers: 6,
  keys: 8,
  pauseMs: 20,
  burst: 0,
  restMs: 0,
  timeoutMs: 2000,
  write: "quorum",
  read: "quorum",
  weights: { get: 5, set: 4, delete: 1 },
};

type Kind = keyof WorkloadOptions["weights"];

/** A call that returns more than this long after its timeout counts as hung. */
const SETTLE_ALLOWANCE_MS = 60;
/** The maximum number of keys in a multi-key read. The minimum is two. */
const BULK_KEYS_MAX = 8;

/** Runs callers until stopped. */
export class Workload {
  readonly #queue: EventQueue;
  readonly #history: History;
  readonly #options: WorkloadOptions;
  readonly #deaths: Prng;
  #isStopped = false;
  #active = 0;

  constructor(parts: {
    seed: number;
    queue: EventQueue;
    history: History;
    clients: readonly ClientProcess[];
    options: WorkloadOptions;
  }) {
    this.#queue = parts.queue;
    this.#history = parts.history;
    this.#options = parts.options;
    this.#deaths = prngFor(parts.seed, `deaths ${parts.options.name}`);
    for (let index = 0; index < parts.options.callers; index++) {
      if (parts.options.only?.includes(index) === false) continue;
      const client = parts.clients[index % parts.clients.length]!;
      const name = `${parts.options.name}${(parts.options.firstCaller ?? 0) + index}`;
      const caller: Caller = {
        name,
        index,
        client,
        prng: prngFor(parts.seed, `caller ${name}`),
        bulk: prngFor(parts.seed, `bulk ${name}`),
        operations: 0,
        lives: 0,
        left: 0,
        seen: undefined,
      };
      this.#queue.after(caller.prng.float() * parts.options.pauseMs, () => this.#next(caller));
    }
  }

  /** The number of operations in flight. */
  get active(): number {
    return this.#active;
  }

  /** Stops the callers from starting new operations. */
  stop(): void {
    this.#isStopped = true;
  }

  #next(caller: Caller): void {
    if (this.#isStopped) return;
    // A caller makes no calls while its client is paused or suspended.
    if (!caller.client.isResponsive) {
      this.#goOn(caller);
      return;
    }
    const { timeoutMs, bulkReads = 0, deaths = 0 } = this.#options;
    if (deaths > 0 && this.#deaths.chance(deaths)) caller.client.dieBetweenNodes();
    const operation = this.#draw(caller);
    if (operation.f === "get" && caller.bulk.chance(bulkReads)) {
      this.#readMany(caller, operation);
      return;
    }
    const recorded = this.#begin(caller, operation);
    const { sleptMs } = caller.client;
    caller.client.call(operation, timeoutMs, (settled) => {
      this.#end(recorded, settled, caller.client.sleptMs - sleptMs);
      if (settled.ok && (settled.version ?? 0) > 0)
        caller.seen = { key: operation.key, version: settled.version!, value: settled.value ?? "" };
      if (recorded.type === "info") caller.lives++;
      this.#goOn(caller);
    });
  }

  /** Reads several keys at once. The history records each key's read under a separate caller name. */
  #readMany(caller: Caller, first: Operation & { readonly f: "get" }): void {
    const { keys, timeoutMs } = this.#options;
    const { bulk } = caller;
    const gets = [first];
    for (let count = 1 + bulk.below(BULK_KEYS_MAX - 1); count > 0; count--)
      gets.push({ ...first, key: this.#anyKey(caller, bulk.below(keys), bulk) });
    const recorded = gets.map((get, index) => this.#begin(caller, get, index === 0 ? "" : `+${index}`));
    let left = gets.length;
    const names = gets.map(({ key }) => key);
    const { sleptMs } = caller.client;
    caller.client.getMany(names, { read: first.read, timeoutMs }, (index, settled) => {
      this.#end(recorded[index]!, settled, caller.client.sleptMs - sleptMs);
      left--;
      if (left === 0) this.#goOn(caller);
    });
  }

  #begin(caller: Caller, operation: Operation, suffix = ""): Recorded {
    this.#active++;
    const name = `${caller.name}.${caller.lives}${suffix}`;
    return this.#history.begin(name, caller.client.host, operation, this.#queue.nowMs);
  }

  #end(recorded: Recorded, settled: Settled, sleptMs: number): void {
    const { nowMs } = this.#queue;
    const { timeoutMs } = this.#options;
    this.#active--;
    this.#history.end(recorded, settled, nowMs);
    const waitedMs = nowMs - recorded.callMs - sleptMs;
    if (waitedMs > timeoutMs + SETTLE_ALLOWANCE_MS) {
      throw new Violation("deadline", `${recorded.caller} waited ${waitedMs} ms of ${timeoutMs}`);
    }
  }

  /** Schedules the caller's next call as a separate event, so that it never runs inside the client's step. */
  #goOn(caller: Caller): void {
    this.#queue.after(this.#drawPauseMs(caller), () => this.#next(caller));
  }

  #drawPauseMs(caller: Caller): number {
    const { pauseMs, burst, restMs } = this.#options;
    const { prng } = caller;
    if (burst === 0 || caller.left-- > 0) return prng.float() * 2 * pauseMs;
    caller.left = prng.below(2 * burst);
    return prng.float() * 2 * restMs;
  }

  #draw(caller: Caller): Operation {
    const { keys, name, read, readFrom, write } = this.#options;
    const { prng } = caller;
    const kind = drawKind(prng, this.#options.weights);
    const number = prng.below(keys);
    const value = `${caller.name}:${++caller.operations}`;
    const register = `${name}-r${number}`;
    const set = { f: "set", value, write, ttlMs: 0, condition: "none" } as const;
    switch (kind) {
      case "get":
        return { f: "get", key: this.#anyKey(caller, number), read, ...(readFrom && { readFrom }) };
      case "set":
        return { ...set, key: register };
      case "clear":
        return { f: "clear", key: "", write };
      case "delete":
        return { f: "delete", key: register, write };
      case "increment":
        return { f: "increment", key: `${name}-n${number}`, by: 1, write };
      case "ownIncrement":
        return { f: "increment", key: `${name}-o${caller.name}`, by: 1, write };
      case "ttl":
        return { ...set, key: `${name}-t${number}`, ttlMs: 200 + prng.below(3000) };
      case "ifAbsent":
        return { ...set, key: `${name}-a${number}`, condition: "absent" };
      case "change":
        return this.#drawChange(caller, `${name}-m${number}`);
    }
  }

  /**
   * Draws a random operation. Set values are unique numbers, far enough apart that increments cannot collide.
   */
  #drawChange(caller: Caller, key: string): Operation {
    const { read, write, hasLargeValues = false } = this.#options;
    const { prng, seen } = caller;
    const value = String((1 + caller.index) * 1e12 + caller.operations * 1e6).padEnd(
      hasLargeValues ? 48 : 0,
      ".",
    );
    const set = { f: "set", key, value, write, ttlMs: 0 } as const;
    const kind = prng.below(10);
    if (kind < 2) return { f: "get", key, read, wantsVersion: true };
    if (kind < 4 && seen?.key === key)
      return { ...set, condition: "version", ifVersion: seen.version, expected: seen.value };
    if (kind < 7 && !hasLargeValues) return { f: "increment", key, by: 1, write };
    if (kind === 7) return { ...set, condition: prng.pick(["absent", "present", "none"])! };
    if (kind === 8) return { f: "delete", key, write };
    return { f: "touch", key, ttlMs: 0, write };
  }

  /** Picks a key of one of the kinds that this workload writes, in proportion to their weights. */
  #anyKey(caller: Caller, number: number, prng = caller.prng): string {
    const { name, weights } = this.#options;
    const { set = 0, ifAbsent = 0, increment = 0, ownIncrement = 0, ttl = 0 } = weights;
    const kind = drawKind(prng, { set, ifAbsent, increment, ownIncrement, ttl });
    if (kind === "ownIncrement") return `${name}-o${caller.name}`;
    const prefix = { set: "r", ifAbsent: "a", increment: "n", ttl: "t" } as const;
    return `${name}-${prefix[kind as keyof typeof prefix]}${number}`;
  }
}

interface Caller {
  readonly name: string;
  readonly index: number;
  readonly client: ClientProcess;
  readonly prng: Prng;
  /** The random generator for multi-key reads. */
  readonly bulk: Prng;
  operations: number;
  /** Incremented after an unknown outcome, so that the history treats later calls as a new caller's. */
  lives: number;
  /** Operations left of the present burst. */
  left: number;
  /** The caller's latest read that returned a version, for use in a compare-and-set. */
  seen: { readonly key: string; readonly version: number; readonly value: string } | undefined;
}

function drawKind(prng: Prng, weights: WorkloadOptions["weights"]): Kind {
  const entries = Object.entries(weights) as [Kind, number][];
  let left = prng.float() * entries.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [kind, weight] of entries) {
    left -= weight;
    if (left < 0) return kind;
  }
  return entries.at(-1)![0];
}
