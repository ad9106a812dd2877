// The order of a Redis connection's commands, and what it costs, on virtual time. SEED repeats one run.

import { EventEmitter } from "node:events";
import { afterEach, describe, expect, test, vi } from "vitest";
import { WORKLOADS, type Workload } from "../../bench/production/workloads.ts";
import { Prng } from "../../src/base/hashing/prng.ts";
import { WHOLE_IF_SMALL } from "../../src/core/collections/selection.ts";
import type { Call } from "../../src/redis/calls/command-call.ts";
import type { Answer } from "../../src/redis/keyspace/keyspace.ts";
import { type Claim, CommandOrder } from "../../src/redis/order/command-order.ts";
import { SharedLookups } from "../../src/redis/pipelining/shared-lookups.ts";
import { localFailure } from "../../src/redis/protocol/errors.ts";
import type { Request } from "../../src/redis/protocol/request.ts";
import { ScriptCache } from "../../src/redis/scripts/script-cache.ts";
import { budget, firstIfQuick, IS_QUICK_TIER } from "../support/budget.ts";
import { findDisorder, type Recorded, recordHistory } from "../support/redis-suite/order-history.ts";
import { bulkStrings, send } from "../support/redis-words.ts";
import { SimulatedConnections } from "./world/redis-connections.ts";

// Commands yield to the event loop after some milliseconds of work, which would depend on the machine.
vi.mock("../../src/io/time/clock.ts", () => ({
  readNow: () => ({ monoMs: 0, wallMs: 0 }),
  monotonicMs: () => 0,
  fastMonotonicMs: () => 0,
}));

const FIRST_SEED = Number(process.env.SEED ?? 1);
const SEEDS = Number(process.env.SEEDS ?? (process.env.SEED === undefined ? budget(20, 1) : 1));
const MUTANT_SEEDS_MAX = 40;

type Mutant = (port: SimulatedConnections) => void;
type Lanes = Extract<Claim, { kind: "lanes" }>;

const { enter } = CommandOrder.prototype;

function changeLanes(change: (claim: Lanes, call: Call) => Partial<Lanes>): void {
  vi.spyOn(CommandOrder.prototype, "enter").mockImplementation(function (this: unknown, step, claim) {
    const { call } = step as { call: Call };
    return enter.call(this, step, claim.kind === "lanes" ? { ...claim, ...change(claim, call) } : claim);
  });
}

/** Each with the mode whose promise it breaks, and the complaint that it must draw. */
const MUTANTS: readonly [name: string, isUnordered: boolean, Mutant, RegExp][] = [
  [
    "reads of one key run concurrently",
    true,
    ({ keyspace }) =>
      vi.spyOn(SharedLookups.prototype, "get").mockImplementation(keyspace.get.bind(keyspace)),
    /back in time/,
  ],
  [
    "a read joins a lookup of an earlier turn",
    false,
    () => vi.spyOn(SharedLookups.prototype, "closeRounds").mockImplementation(() => {}),
    /missed/,
  ],
  [
    "lookups of two fields need not show one version",
    true,
    ({ keyspace }) => {
      const get = keyspace.get.bind(keyspace);
      keyspace.get = (key, want, waiter) =>
        get(
          key,
          typeof want === "string" || want.length === 0 || want === WHOLE_IF_SMALL ? want : "value",
          waiter,
        );
    },
    /hash went back in time/,
  ],
  [
    "the default mode runs unordered",
    false,
    ({ ports }) => Object.assign(ports, { isUnordered: true }),
    /missed/,
  ],
  [
    "a lookup that shows a new write leaves those behind it alone",
    false,
    ({ keyspace }) => {
      const get = keyspace.get.bind(keyspace);
      keyspace.get = (key, want, waiter) =>
        get(key, want, { settle: (answer) => waiter.settle({ ...answer, heldVersion: 0 } as Answer) });
    },
    /missed/,
  ],
  ["writes share their lane", true, () => changeLanes(() => ({ isShared: true })), /./],
  [
    "a key's lane ignores its hash tag",
    true,
    () =>
      changeLanes(({ names }, { spec, request }) => ({
        names: spec.name === "set" && names[0] !== request.text(1) ? [request.text(1)] : names,
      })),
    /\{/,
  ],
  [
    "a read passes an MGET that waits for another key",
    true,
    () =>
      vi.spyOn(CommandOrder.prototype, "enter").mockImplementation(function (this: unknown, step, claim) {
        const ticket = enter.call(this, step, claim);
        for (const group of ticket.groups) group.isShared = (claim as Lanes).isShared;
        return ticket;
      }),
    /back in time.*mget/,
  ],
  [
    "every script is taken to stay within KEYS",
    true,
    () => vi.spyOn(ScriptCache.prototype, "isConfined").mockReturnValue(true),
    /ARGV\[2\]/,
  ],
  [
    "PING runs beside other commands",
    true,
    ({ ports }) => {
      const { commandOf } = ports;
      ports.commandOf = (request: Request) => {
        const command = commandOf(request)!;
        return command.spec.name === "ping"
          ? { ...command, spec: { ...command.spec, hasOneKey: true } }
          : command;
      };
    },
    /missed/,
  ],
];

function simulate(seed: number, isUnordered: boolean, mutant?: Mutant): Promise<readonly Recorded[]> {
  const chance = new Prng(seed);
  const port = new SimulatedConnections(chance, { isUnordered, delay: () => 10 * chance.float() ** 4 });
  port.keyspace.isLocal = (key) => seed % 2 === 0 && /[ac]$/.test(key);
  mutant?.(port);
  const connections = [port.connect(), port.connect(), port.connect()];
  const pause = () => new Promise<void>((resolve) => port.queue.after(4 * chance.float(), resolve));
  return port.finish(recordHistory(connections, { name: "k", count: 100, chance, pause }));
}

afterEach(() => {
  vi.restoreAllMocks();
});

describe.each([
  ["default", false],
  ["unordered", true],
])("In the %s mode", (_, isUnordered) => {
  test(
    "connections keep the promised order under any delays",
    async () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
        expect(findDisorder(await simulate(seed, isUnordered), isUnordered), `SEED=${seed}`).toBeUndefined();
    },
    10_000 * SEEDS,
  );

  test("a seed repeats its history", async () => {
    expect(await simulate(1, isUnordered)).toEqual(await simulate(1, isUnordered));
  });

  test.each([
    ["GETs of one key", () => [["get", "k"]], { reads: 1, ms: 2 }],
    ["MGETs with one key in common", (index: number) => [["mget", "k", `k${index}`]], { reads: 21, ms: 2 }],
    [
      "GETs and TTLs of one key",
      (index: number) => [[index % 2 === 0 ? "get" : "ttl", "k"]],
      { reads: 3, ms: 4 },
    ],
  ])("twenty pipelined %s share their lookups", async (_, commandsOf, expected) => {
    const { port, ms } = await timePipeline(isUnordered, commandsOf);

    expect({ reads: port.keyspace.rounds.reads, ms }).toEqual(expected);
  });
});

test.skipIf(IS_QUICK_TIER).each(MUTANTS)(
  "findDisorder catches the mutant in which %s",
  async (_, isUnordered, mutant, complaint) => {
    let disorder = "";
    for (let seed = 1; seed <= MUTANT_SEEDS_MAX && !complaint.test(disorder); seed++) {
      disorder = findDisorder(await simulate(seed, isUnordered, mutant), isUnordered) ?? "";
      vi.restoreAllMocks();
    }

    expect(disorder).toMatch(complaint);
  },
  120_000,
);

test.each([
  ["GETs", (index: number) => ["get", `k${index}`]],
  ["MGETs", (index: number) => ["mget", `k${index}`, `k${index + 30}`]],
])(
  "Thirty pipelined %s take under three passes, if the node lacks their new values",
  async (_, commandOf) => {
    const chance = new Prng(1);
    const port = new SimulatedConnections(chance, { isUnordered: false, delay: () => chance.float() });
    const redis = port.connect();
    const commands = Array.from({ length: 30 }, (_, index) => commandOf(index));
    const keys = commands.flatMap((words) => words.slice(1));
    for (const key of keys) await port.finish(send(redis, ["set", key, "v"]));
    vi.spyOn(port.keyspace, "ownVersion").mockReturnValue(0);
    const get = vi.spyOn(SharedLookups.prototype, "get");

    await port.finish(send(redis, ...commands));

    expect(get.mock.calls.length).toBeLessThan(3 * keys.length);
  },
);

test("A GET behind a local read of a flag does not join a lookup that began before the flag was set", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const { keyspace, queue } = port;
  const get = keyspace.get.bind(keyspace);
  keyspace.isLocal = (key) => key === "flag";
  keyspace.get = (key, want, waiter) => {
    const ms = key === "first" ? 10 : 20;
    get(key, want, key === "flag" ? waiter : { settle: (got) => queue.after(ms, () => waiter.settle(got)) });
  };
  // These fill a new connection's window.
  const earlier = [["get", "first"], ...Array(31).fill(["get", "value"])];

  const read = send(port.connect(), ...earlier, ["get", "flag"], ["get", "value"]);
  queue.after(2, () => void send(port.connect(), ["set", "value", "new"], ["set", "flag", "up"]));

  expect(await port.finish(read)).toMatch(/up\r\n\$3\r\nnew\r\n$/);
});

const COUNT = "local hits = redis.call('incr', KEYS[1]) return { hits, redis.call('pttl', KEYS[1]) }";

test.each([
  ["scripts", (index: number) => [["eval", COUNT, "1", `k${index}`]], { runs: 20, ms: 3 }],
  [
    "transactions",
    (index: number) => [["multi"], ["incr", `k${index}`], ["pexpire", `k${index}`, "9"], ["exec"]],
    { runs: 0, ms: 4 },
  ],
])(
  "Twenty %s on different keys run side by side in the unordered mode, in one round each",
  async (_, commandsOf, { runs, ms }) => {
    const timed = await timePipeline(true, commandsOf);

    expect(timed.port.keyspace.rounds).toEqual({ reads: 0, writes: 20 });
    expect(timed.port.scriptRuns).toBe(runs);
    expect(timed.ms).toBeLessThanOrEqual(ms);
  },
);

const STEPS = [
  "return redis.call('incr', KEYS[1])",
  "redis.call('hset', KEYS[1], ARGV[1], 1) return redis.call('hgetall', KEYS[1])",
  "redis.call('set', KEYS[1], ARGV[1]) return redis.call('pttl', KEYS[1])",
  "return { redis.call('pexpire', KEYS[1], ARGV[1]), redis.call('exists', KEYS[1]) }",
  "return redis.call('del', KEYS[1])",
  "redis.call('del', KEYS[1]) error('undone')",
  "return redis.call('append', KEYS[1], string.rep('v', ARGV[1] * 5000))",
  "#!lua flags=no-writes\nreturn redis.call('type', KEYS[1])",
  "redis.call('incr', 'undeclared') return redis.call('type', KEYS[1])",
];

describe.each([
  ["default", false],
  ["unordered", true],
])("In the %s mode, pipelined scripts", (_, isUnordered) => {
  test("on one key share their commit", async () => {
    const { port, ms } = await timePipeline(isUnordered, () => [["eval", COUNT, "1", "k"]], 60);

    expect({ writes: port.keyspace.rounds.writes, runs: port.scriptRuns }).toEqual({
      writes: isUnordered ? 3 : 2,
      runs: 60,
    });
    expect(ms).toBeLessThan(15);
  });

  test("get the replies of single commands", async () => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const chance = new Prng(seed);
      const steps = STEPS.slice(0, 3 + (seed % 7));
      const commands = Array.from({ length: 60 }, () => {
        const key = chance.chance(0.9) ? "{t}a" : "{t}b";
        if (chance.chance(0.05)) return ["set", key, "5"];
        return ["eval", chance.pick(steps)!, "1", key, String(chance.below(4))];
      });

      await expectRepliesOfSingleCommands(commands, seed, () => portWithDelays(chance, isUnordered));
    }
  });
});

test("EVALs of many connections are sent to the thread at most three times each if they read undeclared keys", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const script = "redis.call('set', ARGV[1], redis.call('incr', KEYS[1]), 'nx')";
  const calls = Array.from({ length: 40 }, (_, index) =>
    send(port.connect(), ["eval", script, "1", "id", `job${index}`]),
  );

  expect((await port.finish(Promise.all(calls))).join("")).not.toMatch(/^-/m);
  expect(port.scriptRuns).toBeLessThanOrEqual(3 * calls.length);
});

test.each([
  ["in the default mode", false, (index: number) => [["getset", `k${index}`, "v"], ["ping"]], true],
  [
    "in the default mode, unless its writes share commits",
    false,
    (index: number) => [["incr", `k${index}`]],
    false,
  ],
  [
    "in the unordered mode, if it writes one key",
    true,
    () => [
      ["incr", "k"],
      ["exists", "k", "j"],
    ],
    true,
  ],
  [
    "in the unordered mode, unless it writes many keys",
    true,
    (index: number) => [["incr", `k${index}`]],
    false,
  ],
])(
  "A connection with a long backlog is reported as held up %s",
  { skip: IS_QUICK_TIER },
  async (_, isUnordered, commandsOf, isHeldUp) => {
    const { port } = await timePipeline(isUnordered, commandsOf, 1_200);

    expect(port.heldUpMs >= 2_000).toBe(isHeldUp);
  },
);

test.each([
  ["GETs", false, ["get", "large"]],
  ["MGETs", false, ["mget", "large", "small"]],
  ["scripts", true, ["eval", "return redis.call('get', KEYS[1])", "1", "large"]],
  ["ordered scripts", false, ["eval", "return redis.call('get', KEYS[1])", "1", "large"]],
])(
  "Hundreds of waiting %s of one large value stop while the client does not read",
  { skip: IS_QUICK_TIER },
  async (_, isUnordered, command) => {
    const port = new SimulatedConnections(new Prng(1), { isUnordered, delay: () => 1 });
    const socket = new EventEmitter() as EventEmitter & {
      writableLength: number;
      write(bytes: Buffer): void;
    };
    const redis = port.connect(socket);
    // Small replies open the connection's window to its full size.
    await port.finish(
      send(redis, ["set", "large", "v".repeat(500_000)], ...Array(200).fill(["get", "small"])),
    );
    let sentBytes = 0;
    socket.write = ({ length }) => {
      socket.writableLength += length;
      sentBytes += length;
    };
    const idle = () => port.finish(new Promise((resolve) => port.queue.after(1_000, () => resolve(0))));

    void send(redis, ...Array(200).fill(command));
    await idle();

    expect(sentBytes).toBeLessThan(10 * 2 ** 20);
    while (socket.writableLength > 0) {
      socket.writableLength = 0;
      socket.emit("drain");
      await idle();
    }
    expect(Math.floor(sentBytes / 500_000)).toBe(200);
  },
);

describe.each([
  ["default", false],
  ["unordered", true],
])("In the %s mode, if a round takes 20 ms", (_, isUnordered) => {
  test.each(firstIfQuick(Object.keys(WORKLOADS)))("a client of workload %s keeps up", async (name) => {
    expect(await slowestCallMs(WORKLOADS[name]!, { isUnordered, roundMs: 20 })).toBeLessThan(500);
  });
});

/** One of four clients sends its share for two seconds. Work takes no time, so only the order counts. */
async function slowestCallMs(
  { rate, zipf, operation }: Workload,
  { isUnordered, roundMs }: { readonly isUnordered: boolean; readonly roundMs: number },
): Promise<number> {
  const chance = new Prng(1);
  const port = new SimulatedConnections(chance, { isUnordered, delay: () => roundMs / 2 });
  const redis = port.connect();
  const names = Object.entries(operation).flatMap(([name, weight]) => Array<string>(weight).fill(name));
  const sentMs = Array.from({ length: rate / 2 }, () => 2_000 * chance.float()).sort(
    (left, right) => left - right,
  );
  for (const atMs of sentMs) {
    const rank = Math.floor((1 + chance.float() * (20_000 ** (1 - zipf) - 1)) ** (1 / (1 - zipf)));
    const lines: Record<string, string> = {
      get: `get k${rank}`,
      set: `set k${rank} v`,
      delete: `del k${rank}`,
      increment: `incr n${rank}`,
    };
    port.queue.at(atMs, () => redis.write(`${lines[chance.pick(names)!]}\r\n`));
  }
  let slowestMs = 0;
  const receive = async (): Promise<void> => {
    for (const atMs of sentMs) {
      expect(await redis.reply()).not.toMatch(/^-/);
      slowestMs = Math.max(slowestMs, port.queue.nowMs - atMs);
    }
  };
  await port.finish(receive());
  return slowestMs;
}

const BACKLOG = [1, 2, 3, 4, 5].flatMap((n) => [`set k ${n}`, "get k", "del k", "del k", "get k"]);

test.each([
  ["is stored once", BACKLOG, { writes: 2, lastValue: "$-1" }],
  ["may have an invalid command", [...BACKLOG, "set k 6", "set k 7 ex 0"], { writes: 2, lastValue: "6" }],
  ["may have other commands", [...BACKLOG, "set k 6", "incr k"], { writes: 2, lastValue: "7" }],
])(
  "A backlog of plain writes on one key %s, and gets the default mode's replies",
  async (_, lines, expected) => {
    const commands = ["set k 0", ...lines, "get k"].map((line) => line.split(" "));
    const [ordered, unordered] = [false, true].map(
      (isUnordered) => new SimulatedConnections(new Prng(1), { isUnordered, delay: () => 1 }),
    );

    const replies = await unordered!.finish(send(unordered!.connect(), ...commands));

    expect(replies).toBe(await ordered!.finish(send(ordered!.connect(), ...commands)));
    expect({ writes: unordered!.keyspace.rounds.writes, lastValue: replies.split("\r\n").at(-2) }).toEqual(
      expected,
    );
  },
);

test("A backlog's writes all fail and its reads see the stored value, when its last write fails", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: true, delay: () => 1 });
  const write = port.keyspace.write.bind(port.keyspace);
  port.keyspace.write = (key, change, waiter) =>
    port.keyspace.rounds.writes === 0
      ? write(key, change, waiter)
      : waiter.settle(localFailure("ERR_NO_QUORUM", ""));

  const replies = await port.finish(
    send(port.connect(), ...["set k 0", ...BACKLOG].map((line) => line.split(" "))),
  );

  expect([replies.match(/^-NOREPLICAS/gm)?.length, bulkStrings(replies)]).toEqual([15, Array(10).fill("0")]);
});

test("A backlog's reads fail when a write that was sent after them may have been applied", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: true, delay: () => 1 });
  const write = port.keyspace.write.bind(port.keyspace);
  port.keyspace.write = (key, change, waiter) =>
    write(key, change, {
      settle: () => waiter.settle({ ...localFailure("ERR_TIMEOUT", ""), applied: "maybe" }),
    });

  const lines = ["set k 0", ...BACKLOG, "set k 6"];
  const replies = await port.finish(send(port.connect(), ...lines.map((line) => line.split(" "))));

  expect(replies.match(/^-TIMEOUT/gm)).toHaveLength(lines.length);
});

test.each([
  ["default", false],
  ["unordered", true],
])(
  "In the %s mode, a backlog gets the replies of single commands when large values are refused",
  async (_, isUnordered) => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const chance = new Prng(seed);
      const names = Array.from({ length: 60 }, (_, index) => `{t}${index}`);
      const writes = names.map((key) => {
        const set = ["set", key, "v".repeat(1 + chance.below(3 + (seed % 5)))];
        if (chance.chance(0.05))
          return chance.pick([
            ["get", key],
            [...set, "ex", "0"],
          ])!;
        return chance.pick([set, [...set, "ex", "9"], [...set, "pxat", "1"], ["del", key]])!;
      });
      const commands = [["select", String(seed % 2)], ...writes, ["mget", ...names]];

      await expectRepliesOfSingleCommands(commands, seed, () => portWithLimits(isUnordered));
    }
  },
);

/** A port that refuses values of over six bytes, and of over four without a TTL. */
function portWithLimits(isUnordered: boolean): SimulatedConnections {
  const port = new SimulatedConnections(new Prng(1), { isUnordered, delay: () => 1 });
  const write = port.keyspace.write.bind(port.keyspace);
  port.keyspace.write = (key, change, waiter) => {
    const isRefused = (change.type === "commit" ? change.items : [change]).some(
      (each) =>
        "value" in each && (each.value?.length ?? 0) > ("expiresAt" in each && each.expiresAt ? 6 : 4),
    );
    if (isRefused) port.queue.after(1, () => waiter.settle(localFailure("ERR_FULL", "")));
    else write(key, change, waiter);
  };
  return port;
}

const MIXED: readonly (readonly string[])[][] = [
  ...[
    "set a 1",
    "incr a",
    "get a",
    "del a b",
    "setnx b 2",
    "sadd a m",
    "mget a b",
    "set a 1 ex 0",
    "rename a b",
    "publish c m",
  ].map((line) => [line.split(" ")]),
  [["multi"], ["incr", "a"], ["sadd", "a", "m"], ["get", "b"], ["exec"]],
  [["multi"], ["incr", "a"], ["setrange", "b", "2000000", "v"], ["exec"]],
  [["setrange", "b", "2000000", "v"]],
  [["eval", COUNT, "1", "a"]],
  [["eval", "redis.call('set', ARGV[1], 7) return redis.call('get', 'a')", "0", "b"]],
  [["eval", "redis.call('set', KEYS[1], 8) error('undone')", "1", "b"]],
];

test.each([
  ["default", false],
  ["unordered", true],
])(
  "In the %s mode, an error or a limit of one command leaves the others of its backlog alone",
  async (_, isUnordered) => {
    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
      const chance = new Prng(seed);
      const kinds = MIXED.filter(() => chance.chance(0.7));
      const commands = Array.from({ length: 60 }, () => chance.pick(kinds)!).flat();

      await expectRepliesOfSingleCommands(commands, seed, () => portWithDelays(chance, isUnordered));
    }
  },
);

test("A backlog whose commits all conflict runs one command at a time, and fails none", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const write = port.keyspace.write.bind(port.keyspace);
  port.keyspace.write = (key, change, waiter) =>
    change.type === "commit"
      ? waiter.settle({ kind: "written", id: 0, outcome: false })
      : write(key, change, waiter);
  const commands = Array.from({ length: 20 }, (_, index) => ["incr", `k${index % 10}`]);

  expect(await port.finish(send(port.connect(), ...commands))).toBe(
    ":1\r\n".repeat(10) + ":2\r\n".repeat(10),
  );
});

test("The backlogs of four connections share one commit when they have a key in common", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const backlogOf = (name: string) =>
    Array.from({ length: 10 }, (_, index) => ["incr", index === 5 ? "popular" : name]);

  await port.finish(Promise.all([..."abcd"].map((name) => send(port.connect(), ...backlogOf(name)))));

  expect(port.keyspace.rounds.writes).toBeLessThanOrEqual(2);
  expect(await port.finish(send(port.connect(), ["get", "popular"]))).toBe("$1\r\n4\r\n");
});

test.each([["get k"], ["set k v"], ["ping"]])(
  "PUBLISH does not hold up %s while a node is late with its count",
  async (line) => {
    const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
    port.ports.services.listeners.receiversElsewhere = () =>
      new Promise((resolve) => port.queue.after(400, () => resolve(0)));

    await port.finish(
      send(
        port.connect(),
        ...Array(5)
          .fill([["publish", "c", "m"], line.split(" ")])
          .flat(),
      ),
    );

    expect(port.queue.nowMs).toBeLessThan(800);
  },
);

test("SETs of 40 kB under one hash tag are stored singly in the unordered mode", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: true, delay: () => 1 });
  const sets = Array.from({ length: 10 }, (_, index) => ["set", `{app}:${index}`, "v".repeat(40_000)]);

  await port.finish(send(port.connect(), ...sets));

  expect(port.keyspace.rounds.writes).toBe(10);
});

test("A thousand SETs under one hash tag take under twenty rounds in the unordered mode, in the order sent", async () => {
  const port = portWithDelays(new Prng(1), true);
  const keys = Array.from({ length: 1_000 }, (_, index) => `{app}:${index}`);
  const write = port.keyspace.write.bind(port.keyspace);
  const stored: string[] = [];
  port.keyspace.write = (key, change, waiter) =>
    write(key, change, {
      settle: (answer) => {
        const together = change.type === "commit" ? change.items.map((item) => item.key) : [key];
        stored.push(...keys.filter((each) => together.includes(each)));
        waiter.settle(answer);
      },
    });

  await port.finish(send(port.connect(), ...keys.map((key) => ["set", key, "v"])));

  expect(stored).toEqual(keys);
  expect(port.keyspace.rounds.writes).toBeLessThan(20);
});

test.each([
  ["TYPE", [], ["type", "value"], "string"],
  ["OBJECT", [], ["object", "encoding", "value"], "embstr"],
  ["a long MGET", [], ["mget", ...Array<string>(40).fill("value")], "ready"],
  ["a tracked GET", [["client", "tracking", "on"]], ["get", "value"], "ready"],
])("%s does not pass the read of a flag that was sent before it", async (_, setup, read, expected) => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const get = port.keyspace.get.bind(port.keyspace);
  port.keyspace.get = (key, ...rest) => port.queue.after(key === "flag" ? 20 : 0, () => get(key, ...rest));
  const [reader, writer] = [port.connect(), port.connect()];
  for (const command of setup) await port.finish(send(reader, command));
  port.queue.after(5, () => void send(writer, ["set", "value", "ready"], ["set", "flag", "up"]));

  expect(await port.finish(send(reader, ["get", "flag"], read))).toMatch(new RegExp(`up.*${expected}`, "s"));
});

function portWithDelays(chance: Prng, isUnordered: boolean): SimulatedConnections {
  return new SimulatedConnections(chance, { isUnordered, delay: () => chance.float() });
}

/** Compares a pipeline's replies with those that its commands get one at a time on another port. */
async function expectRepliesOfSingleCommands(
  commands: readonly (readonly string[])[],
  seed: number,
  newPort: () => SimulatedConnections,
): Promise<void> {
  const [pipelined, single] = [newPort(), newPort()];
  const redis = single.connect();
  let expected = "";
  for (const command of commands) expected += await single.finish(send(redis, command));

  expect(await pipelined.finish(send(pipelined.connect(), ...commands)), `SEED=${seed}`).toBe(expected);
}

/** Sends the commands in one write. Every hop takes a millisecond, so a round takes two. */
async function timePipeline(isUnordered: boolean, commandsOf: (index: number) => string[][], count = 20) {
  const port = new SimulatedConnections(new Prng(1), { isUnordered, delay: () => 1 });
  const commands = Array.from({ length: count }, (_, index) => commandsOf(index)).flat();
  expect(await port.finish(send(port.connect(), ...commands))).not.toMatch(/^-/m);
  return { port, ms: port.queue.nowMs };
}
