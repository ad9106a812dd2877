// Many callers at every Redis port, and SDK clients that reach one node each, through pauses, ring changes
// and a crash. Unlike a race of two, this fills group commits and makes the port retry.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import { WRITE_MODES, type WriteMode } from "../../../src/core/messages/values.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { send } from "../../support/redis-words.ts";
import { Violation } from "../checkers/violation.ts";
import { SimulatedApplication } from "../virtual/application.ts";
import { SimulatedRedisPort } from "../virtual/redis-port.ts";
import { advance, enter, seedRandomness } from "../virtual/runtime.ts";
import { sleep } from "../virtual/timers.ts";
import { prngFor } from "../world/randomness.ts";
import { WIRE_CODEC } from "../world/subjects.ts";
import { World } from "../world/world.ts";
import type { ClusterOptions } from "./cluster.ts";

const KEYS = 6;
const CONNECTIONS_PER_NODE = 3;
const PHASE_MS = 2_500;
/** Shorter than any failover, so even `async` increments must stay exact. */
const PAUSE_MS = 90;
const NEWCOMER = "n4";

/** Adds one to a counter. Resolves to the new count, or `undefined` if the call fails. */
type Increment = (key: string) => Promise<number | undefined>;

/** @throws {Violation} if a count is lost or repeated, a transfer is torn, or a call fails without a crash */
export function runCrowd(seed: number, options: ClusterOptions): Promise<void> {
  return new Crowd(seed, options).run();
}

class Crowd {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #write: WriteMode;
  readonly #application: SimulatedApplication;
  readonly #ports = new Map<string, SimulatedRedisPort>();
  /** The results of each counter's increments. */
  readonly #counts = new Map<string, (number | undefined)[]>();
  readonly #problems: string[] = [];
  #activeCount = 0;
  #isOver = false;
  #hasCrashed = false;

  constructor(seed: number, options: ClusterOptions) {
    const write = WRITE_MODES[seed % WRITE_MODES.length]!;
    this.#prng = prngFor(seed, "crowd");
    this.#write = write;
    seedRandomness(prngFor(seed, "library"));
    const codec = { ...WIRE_CODEC, dropsFields: true };
    this.#world = new World({ ...options, seed, codec, node: { defaultWrite: write }, isFull: false });
    this.#world.bootCluster(3);
    for (const node of this.#world.running)
      this.#ports.set(node.id, new SimulatedRedisPort(node, this.#world));
    this.#application = new SimulatedApplication("application", this.#world);
  }

  async run(): Promise<void> {
    const world = this.#world;
    for (const { id, address } of world.running) {
      const cache = this.#application.connect(address);
      this.#repeat(() => this.#count((key) => cache.increment(key).catch((error) => this.#failed(error))));
      for (let count = 0; count < CONNECTIONS_PER_NODE; count++) {
        const redis = this.#connect(id);
        this.#repeat(() => this.#command(redis));
      }
    }
    await this.#phase(() => world.startNode(NEWCOMER));
    await this.#phase(() => world.node(NEWCOMER).leave());
    // Only a quorum of three replicas promises to go on without loss.
    if (this.#write === "quorum") await this.#phase(() => this.#crash("n3"));
    this.#isOver = true;
    await advance(world.queue, 10_000, () => this.#activeCount === 0);
    if (this.#activeCount > 0) throw new Violation("liveness", "a call hangs");
    this.#activeCount++;
    void enter(this.#application, () => this.#checkTotals().finally(() => this.#activeCount--));
    await advance(world.queue, 10_000, () => this.#activeCount === 0);
    if (this.#problems.length > 0) throw new Violation("Redis port", this.#problems.slice(0, 3).join("\n"));
  }

  /** Begins a change, and lets the newcomer stall now and then. */
  async #phase(change: () => void): Promise<void> {
    const { queue } = this.#world;
    await advance(queue, 300);
    change();
    for (const untilMs = queue.nowMs + PHASE_MS; queue.nowMs < untilMs; ) {
      await advance(queue, PAUSE_MS + this.#prng.below(150));
      this.#world.pause(NEWCOMER, PAUSE_MS);
      await advance(queue, PAUSE_MS);
    }
  }

  #crash(id: string): void {
    this.#hasCrashed = true;
    this.#world.crash(id);
    this.#ports.get(id)!.resetConnections();
  }

  #connect(id: string): RawRedis {
    const carry = (_: Buffer, deliver: () => void) => this.#world.queue.after(0.1, deliver);
    return new RawRedis(this.#ports.get(id)!.connect(this.#application, { requests: carry, replies: carry }));
  }

  /** Makes calls until the run is over, or one returns false. */
  #repeat(call: () => Promise<unknown>): void {
    this.#activeCount++;
    void enter(this.#application, async () => {
      do await sleep(this.#prng.below(40));
      while (!this.#isOver && (await call()) !== false);
      this.#activeCount--;
    });
  }

  async #command(redis: RawRedis): Promise<boolean> {
    const ask = async (...commands: string[][]) => {
      const replies = await send(redis, ...commands);
      const last = /^-/m.test(replies) ? undefined : /:(-?\d+)\r\n$/.exec(replies)?.[1];
      return last === undefined ? this.#failed(replies) : Number(last);
    };
    const inMulti = (...commands: string[][]) => ask(["multi"], ...commands, ["exec"]);
    const choice = this.#prng.below(4);
    if (choice === 0) await inMulti(["decr", "debit"], ["incr", "credit"]);
    else if (choice === 1)
      await this.#count((key) => inMulti(["pexpire", key, "600000"], ["incr", key]), "grouped");
    else await this.#count((key) => ask(["incr", key]));
    return !redis.isClosed;
  }

  async #count(increment: Increment, key = `counter${this.#prng.below(KEYS)}`): Promise<void> {
    const count = await increment(key);
    this.#counts.set(key, [...(this.#counts.get(key) ?? []), count]);
  }

  #failed(error: unknown): undefined {
    if (!this.#hasCrashed) this.#problems.push(`a call failed at ${this.#world.nowMs} ms: ${error}`);
  }

  async #checkTotals(): Promise<void> {
    const redis = this.#connect("n1");
    const totalOf = async (key: string) => Number((await redis.ask(`incrby ${key} 0`)).slice(1));
    const [debit, credit] = [await totalOf("debit"), await totalOf("credit")];
    if (credit === 0 || debit + credit !== 0) this.#problems.push(`transfers left ${debit} and ${credit}`);
    for (const [key, results] of this.#counts) {
      const counts = results.filter((count) => count !== undefined);
      const total = await totalOf(key);
      const isExact =
        new Set(counts).size === counts.length && total >= counts.length && total <= results.length;
      if (!isExact)
        this.#problems.push(
          `${key} is ${total} after ${counts.length} of ${results.length} increments succeeded`,
        );
    }
  }
}
