// Makes every kind of call at both ports, each on keys of its own, and compares the entries with the model.

import { KINDS, Model } from "../../support/entry-model/model.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { SimulatedApplication } from "../virtual/application.ts";
import { type Carry, SimulatedRedisPort } from "../virtual/redis-port.ts";
import { advance, complete, enter } from "../virtual/runtime.ts";
import type { World } from "../world/world.ts";
import {
  callsOf,
  type Episode,
  operandsOf,
  type Ports,
  perform,
  prepare,
  READS,
  STARTS,
  WATCHED_DELETE,
} from "./calls.ts";
import { modelStateOf, read } from "./race.ts";

const DELAY_MS = 0.05;
/** For the store of a `getOrSet`, which follows its return. */
const SETTLE_MS = 2_000;

type Call = (ports: Ports, prefix: string) => Promise<unknown>;

/** The calls that the model lacks. Each resolves to something truthy if it has worked. */
const OTHER_CALLS: Readonly<Record<string, Call>> = {
  get: ({ cache }, prefix) => cache.get(`${prefix}a`),
  getMany: async ({ cache }, prefix) => (await cache.getMany([`${prefix}a`, `${prefix}b`])).every(Boolean),
  keys: async ({ cache }, prefix) => (await cache.view(prefix).keys()[Symbol.asyncIterator]().next()).value,
  lock: async ({ cache }, prefix) => (await cache.lock(`${prefix}lock`)).release().then(() => true),
  // `clear` empties the slots in groups, and these two keys are in different ones.
  "RENAME across groups of slots": async ({ redis }, prefix) => {
    for (const line of [`set ${prefix}c 7`, `rename ${prefix}c ${prefix}g`, `rename ${prefix}g ${prefix}c`])
      await redis.ask(line);
    return (await redis.ask(`get ${prefix}c`)).includes("7");
  },
  MGET: async ({ redis }, prefix) => /t3.*t4/s.test(await redis.ask(`mget ${prefix}a ${prefix}b`)),
  KEYS: async ({ redis }, prefix) => (await redis.ask(`keys ${prefix}*`)).startsWith("*2"),
};

/** Each call once, with the first kind of value that has it. */
const KINDS_BY_CALL = new Map([
  ...KINDS.toReversed().flatMap((kind) => callsOf(kind).map((name) => [name, kind] as const)),
  ...[...Object.keys({ ...READS, ...OTHER_CALLS }), WATCHED_DELETE].map((name) => [name, "text"] as const),
]);

interface Planned extends Episode {
  readonly name: string;
}

export class EveryCall {
  /** One line for each failed call, and for each entry that differs from the model. */
  readonly faults: string[] = [];
  readonly cache: Ports["cache"];
  /** The scaled-down window can be one request, which a slow commit would take from all other calls. */
  readonly #transacting: Ports["cache"];
  readonly #world: World;
  readonly #process: SimulatedApplication;
  readonly #servers: readonly SimulatedRedisPort[];
  readonly #made: Planned[] = [];
  readonly #inFlight: Promise<unknown>[] = [];
  #count = 0;

  /** @param nodes Those whose Redis ports are used. */
  constructor(world: World, nodes: readonly string[]) {
    this.#world = world;
    this.#process = new SimulatedApplication("A", world);
    this.#servers = nodes.map((id) => new SimulatedRedisPort(world.node(id), world));
    this.cache = this.#process.connect();
    this.#transacting = this.#process.connect();
  }

  /** Stores the entries for one round of all calls but the flushes. */
  async prepare(): Promise<readonly Planned[]> {
    const round: Planned[] = [];
    for (const [name, kind] of KINDS_BY_CALL) {
      if (name.startsWith("flush")) continue;
      const planned = { name, kind, prefix: `${this.#count++}:`, model: new Model() };
      planned.model.beginStep(this.#process.loop.now.wallMs);
      const start =
        name in OTHER_CALLS ? "tagged" : STARTS[(this.#count + this.#world.seed) % STARTS.length]!;
      await this.run(() => prepare(start, operandsOf(planned, 0), this.cache));
      round.push(planned);
    }
    return round;
  }

  /** Begins the calls, and does not wait for them. */
  async begin(round: readonly Planned[], spacingMs: number): Promise<void> {
    for (const planned of round) {
      this.#made.push(planned);
      const ports = this.#connect(planned);
      this.#inFlight.push(enter(this.#process, () => this.#make(planned, ports)));
      await advance(this.#world.queue, spacingMs);
    }
  }

  /** Waits for the calls and checks their entries. Then makes the flushes, which would have removed them. */
  async finish(): Promise<void> {
    await this.run(() => Promise.all(this.#inFlight));
    await advance(this.#world.queue, SETTLE_MS);
    for (const planned of this.#made) await this.#check(planned);
    for (const name of [...KINDS_BY_CALL.keys()].filter((each) => each.startsWith("flush"))) {
      const planned = { name, kind: "text", prefix: "flushed:", model: new Model() } as const;
      const ports = this.#connect(planned);
      await this.run(() => prepare("tagged", operandsOf(planned, 0), this.cache));
      await this.run(() => this.#make(planned, ports));
      await this.#check(planned);
    }
  }

  run<T>(work: () => Promise<T>): Promise<T> {
    return complete(this.#process, work);
  }

  #connect({ name }: Planned): Ports {
    const carry: Carry = (_, deliver) => this.#world.queue.after(DELAY_MS, deliver);
    const server = this.#servers[this.#made.length % this.#servers.length]!;
    return {
      cache: name.startsWith("transaction") ? this.#transacting : this.cache,
      redis: new RawRedis(server.connect(this.#process, { requests: carry, replies: carry })),
    };
  }

  async #make(planned: Planned, ports: Ports): Promise<void> {
    const { name, prefix } = planned;
    const beganMs = Math.round(this.#world.nowMs);
    const { text, isFailure } = await (OTHER_CALLS[name]?.(ports, prefix).then(
      (value) => ({ text: String(value), isFailure: !value }),
      (error) => ({ text: String(error), isFailure: true }),
    ) ?? perform({ name, operands: operandsOf(planned, 0) }, ports));
    if (isFailure) this.faults.push(`${name} of ${prefix} at ${beganMs} ms: ${text}`);
  }

  async #check(planned: Planned): Promise<void> {
    const found = await this.run(() =>
      Promise.all(["a", "b"].map((own) => read(this.cache, own, planned, "quorum"))),
    );
    const expected = modelStateOf(planned);
    if (String(found) !== String(expected))
      this.faults.push(`${planned.name} of ${planned.prefix} leaves ${found}, and the model ${expected}`);
  }
}
