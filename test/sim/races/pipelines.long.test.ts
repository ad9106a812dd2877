// Races of two Redis connections, of which one pipelines a backlog. All replies and the final values must fit
// one order of single commands that keeps the order of each connection. SEED repeats one race.

import { afterEach, expect, test, vi } from "vitest";
import type { Prng } from "../../../src/base/hashing/prng.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { CoreKeyspace } from "../../../src/redis/keyspace/keyspace.ts";
import { encode, type RawRedis } from "../../support/raw-redis.ts";
import { advance, enter } from "../virtual/runtime.ts";
import { prngFor } from "../world/randomness.ts";
import { ENTRANCES, type Entrance, RaceCluster, type RaceEvent } from "./cluster.ts";
import type { Schedule } from "./deliveries.ts";
import { MODES, type Mode } from "./matrix.ts";
import { OrderSearch } from "./orders.ts";

const FIRST_SEED = Number(process.env.SEED ?? 1);
const SEEDS = Number(process.env.SEEDS ?? (process.env.SEED === undefined ? 8 : 1));
const ORDERS = 12;
const KEYS = ["a", "b", "c"];
const DEFAULT_MODE: Mode = { write: "quorum", replicas: 3 };

type Words = readonly string[];
type Values = Readonly<Record<string, string | undefined>>;

interface Program {
  readonly commands: readonly Words[];
  readonly at: Entrance;
  readonly isPipelined: boolean;
}

const hashes = await loadHashes();

afterEach(() => {
  vi.restoreAllMocks();
});

/** Each side mostly writes one key and reads the other's, so that a read out of order shows. */
function drawCommands(prng: Prng, side: number, writeCount: number): readonly Words[] {
  const [own, other] = [KEYS[side]!, KEYS[1 - side]!];
  const reads = [
    ["get", other],
    ["get", other],
    ["get", "c"],
    ["mget", "c", other],
    ["get", own],
  ];
  if (writeCount === 0) return [0, 1, 2, 3].map(() => prng.pick(reads)!);
  return Array.from({ length: writeCount }, (_, index) => {
    const value = `${own}${index}`;
    const writes = [
      ["set", own, value],
      ["set", own, value],
      ["append", own, value],
      ["set", "c", value],
      ["del", "c"],
    ];
    return prng.chance(0.5) ? [prng.pick(writes)!, prng.pick(reads)!] : [prng.pick(writes)!];
  }).flat();
}

function drawPrograms(prng: Prng, entrances: readonly Entrance[]): readonly Program[] {
  // The rival has a backlog too, or awaits each command, or pipelines only reads.
  const writeCounts = prng.pick([
    [9, 9],
    [9, 2],
    [9, 0],
    [3, 0],
  ])!;
  return writeCounts.map((count, side) => ({
    commands: drawCommands(prng, side, count),
    at: prng.pick(entrances)!,
    isPipelined: count !== 2,
  }));
}

/** The reply of Redis, and the values afterwards. */
function apply([name, key = "", argument = ""]: Words, values: Values): readonly [string, Values] {
  const old = values[key];
  const bulk = (value?: string) => (value === undefined ? "$-1\r\n" : `$${value.length}\r\n${value}\r\n`);
  if (name === "get") return [bulk(old), values];
  if (name === "mget") return [`*2\r\n${bulk(old)}${bulk(values[argument])}`, values];
  if (name === "set") return ["+OK\r\n", { ...values, [key]: argument }];
  if (name === "del") return [`:${Number(old !== undefined)}\r\n`, { ...values, [key]: undefined }];
  const value = (old ?? "") + argument;
  return [`:${value.length}\r\n`, { ...values, [key]: value }];
}

function fitsAnOrder(programs: readonly Program[], replies: readonly Words[], final: Words): boolean {
  const tried = new Set<string>();
  const fits = (counts: readonly number[], values: Values): boolean => {
    const state = String([counts, KEYS.map((key) => values[key])]);
    if (tried.has(state)) return false;
    tried.add(state);
    if (programs.every(({ commands }, side) => counts[side] === commands.length))
      return KEYS.every((key, index) => apply(["get", key], values)[0] === final[index]);
    return programs.some(({ commands }, side) => {
      const count = counts[side]!;
      if (count === commands.length) return false;
      const [reply, next] = apply(commands[count]!, values);
      return reply === replies[side]![count] && fits(counts.with(side, count + 1), next);
    });
  };
  return fits([0, 0], {});
}

async function perform(
  redis: RawRedis,
  { commands, isPipelined }: Omit<Program, "at">,
  prefix: string,
): Promise<Words> {
  const requests = commands.map((words) =>
    encode(words.map((word) => Buffer.from(KEYS.includes(word) ? prefix + word : word))),
  );
  if (isPipelined) redis.write(Buffer.concat(requests));
  const replies: string[] = [];
  for (const request of requests) {
    if (!isPipelined) redis.write(request);
    replies.push(await redis.reply());
  }
  return replies;
}

async function race(
  cluster: RaceCluster,
  programs: readonly Program[],
  { schedule, event }: { schedule: Schedule; event?: { kind: RaceEvent; step: number } | undefined },
) {
  const prefix = cluster.nextPrefix();
  const deliveries = await cluster.hold(event);
  const replies: Words[] = [];
  for (const [side, program] of programs.entries()) {
    const { process, connections } = cluster.callers[side]!;
    void enter(process, async () => {
      replies[side] = await perform(connections[program.at], program, prefix);
    });
    await advance(cluster.world.queue, 0);
  }
  const isOver = await deliveries.run(schedule, () => 0 in replies && 1 in replies);
  cluster.release();
  const [caller] = cluster.callers;
  const reading = { commands: KEYS.map((key) => ["get", key]), isPipelined: false };
  const final = await cluster.perform(caller, () => perform(caller.connections.out, reading, prefix));
  const isOrdered = isOver && fitsAnOrder(programs, replies, final);
  return {
    steps: deliveries.done,
    fault: isOrdered ? undefined : JSON.stringify({ programs, replies, final }),
  };
}

async function findFault(mode: Mode, seeds: number): Promise<string | undefined> {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + seeds; seed++) {
    const prng = prngFor(seed, "pipelines");
    const cluster = await RaceCluster.start({ ...mode, ahead: seed % 2 ? "r1" : "out", seed }, { hashes });
    for (const programs of [1, 2, 3].map(() => drawPrograms(prng, ENTRANCES))) {
      const search = new OrderSearch(prng);
      for (
        let count = 0, schedule = search.next();
        schedule && count < ORDERS;
        count++, schedule = search.next()
      ) {
        const { steps, fault } = await race(cluster, programs, { schedule });
        if (fault !== undefined) return `SEED=${seed}: ${fault}`;
        search.ran(steps);
      }
    }
  }
  return undefined;
}

// A read may miss an acknowledged `async` write, whatever the order of the commands.
test.each(MODES.filter(({ write }) => write !== "async"))(
  "Pipelines keep their order with write $write and $replicas replicas",
  async (mode) => {
    expect(
      await findFault(mode, mode.write === "quorum" && mode.replicas === 3 ? SEEDS : Math.ceil(SEEDS / 4)),
    ).toBeUndefined();
  },
);

test.each(["crash r1", "join", "leave"] as const)(
  "Pipelines keep their order, and fail no command, in a %s",
  async (kind) => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const prng = prngFor(seed, kind);
      const cluster = await RaceCluster.start({ ...DEFAULT_MODE, ahead: "r1", seed }, { hashes });
      const plan = { schedule: { script: [] }, event: { kind, step: prng.below(40) } };

      const { fault } = await race(cluster, drawPrograms(prng, ["replica", "out"]), plan);

      expect(fault, `SEED=${seed}`).toBeUndefined();
    }
  },
);

test("The races catch the mutant in which a backlog does not check the keys that it only reads", async () => {
  const { write } = CoreKeyspace.prototype;
  vi.spyOn(CoreKeyspace.prototype, "write").mockImplementation(function (
    this: CoreKeyspace,
    key,
    change,
    waiter,
  ) {
    const items = change.type === "commit" ? change.items.filter(({ isRead }) => !isRead) : undefined;
    return write.call(
      this,
      key,
      items === undefined ? change : ({ ...change, items } as typeof change),
      waiter,
    );
  });

  expect(await findFault(DEFAULT_MODE, 40)).toBeDefined();
});
