// Runs code that uses promises, timers and clocks, such as `Cache` and the Redis server, on virtual time.
//
// The simulator's build replaces the product's timers and clocks by `timers.ts` and `clock.ts`, which belong
// to the process that was entered last. Each event enters at most one process, and its promises run to their
// end before the next event. So no callback runs in another process's name.

import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { Violation } from "../checkers/violation.ts";
import type { EventQueue } from "../world/event-queue.ts";
import type { ProcessLoop } from "../world/process.ts";

export interface VirtualProcess {
  readonly queue: EventQueue;
  readonly loop: Pick<ProcessLoop, "now" | "accept">;
  /** Once false, the process's timers never fire. */
  readonly isRunning: boolean;
}

let current: VirtualProcess | undefined;
let mayHavePromises = false;
let random: Prng | undefined;
let uuidCount = 0;

export function currentProcess(): VirtualProcess {
  if (current === undefined) throw new Error("A timer or clock was used outside a simulated process");
  return current;
}

/** Runs `work` as the process. */
export function enter<T>(process: VirtualProcess, work: () => T): T {
  current = process;
  mayHavePromises = true;
  return work();
}

/** Runs the events of the next `ms`, and their promises. Stops early once `isDone` holds. */
export async function advance(queue: EventQueue, ms: number, isDone?: () => boolean): Promise<void> {
  const untilMs = queue.nowMs + ms;
  do {
    if (mayHavePromises) {
      mayHavePromises = false;
      // Node.js runs a tick that a microtask has queued only after all other microtasks.
      await undefined;
      await new Promise((resolve) => process.nextTick(resolve));
    }
  } while (isDone?.() !== true && queue.step(untilMs));
}

/** Runs `work` as the process, to its end. @throws {Violation} if that takes over a minute */
export async function complete<T>(process: VirtualProcess, work: () => Promise<T>): Promise<T> {
  let isOver = false;
  const result = enter(process, work);
  const end = () => {
    isOver = true;
  };
  result.then(end, end);
  await advance(process.queue, 60_000, () => isOver);
  if (!isOver) throw new Violation("liveness", "a call hangs");
  return result;
}

/** Makes `Math.random` and the random functions of `node:crypto` draw from the generator, for good. */
export function seedRandomness(prng: Prng): void {
  if (random === undefined) install(() => random!);
  random = prng;
}

function install(prng: () => Prng): void {
  Math.random = () => prng().float();
  const randomBytes = (size: number) => Buffer.from(Array.from({ length: size }, () => prng().below(256)));
  Object.assign(crypto, {
    randomBytes,
    randomInt: () => 1 + prng().below(2 ** 31),
    // The same seed gives a transaction's record the same slot, by a hash tag, but never the same key.
    randomUUID: () => `{${prng().uint32()}}${uuidCount++}`,
  });
  syncBuiltinESMExports();
}
