// What a connection does after a stall of its node, and on a node that is cut off. SEED repeats one run.

import { EventEmitter } from "node:events";
import { afterEach, describe, expect, test, vi } from "vitest";
import { Prng } from "../../src/base/hashing/prng.ts";
import { nextTurn, sleep } from "../../src/io/time/real-timers.ts";
import { ClientPresence } from "../../src/redis/failover/client-presence.ts";
import { GuardedKeyspace } from "../../src/redis/failover/guarded-keyspace.ts";
import { localFailure } from "../../src/redis/protocol/errors.ts";
import { deferred } from "../../src/server/async-helpers.ts";
import { budget } from "../support/budget.ts";
import { send } from "../support/redis-words.ts";
import { SimulatedConnections } from "./world/redis-connections.ts";

// The size of a group commit would depend on the machine.
vi.mock("../../src/io/time/clock.ts", () => ({
  readNow: () => ({ monoMs: 0, wallMs: 0 }),
  monotonicMs: () => 0,
  fastMonotonicMs: () => 0,
}));

const FIRST_SEED = Number(process.env.SEED ?? 1);
const SEEDS = Number(process.env.SEEDS ?? (process.env.SEED === undefined ? budget(20) : 1));

const APPEND = "return redis.call('append', KEYS[1], ARGV[1])";

afterEach(() => {
  vi.restoreAllMocks();
});

function pass(port: SimulatedConnections, ms: number): Promise<void> {
  return port.finish(new Promise((resolve) => port.queue.after(ms, resolve)));
}

/** Resolves when the check has ended, which takes real time. */
function stall({ ports: { stalls } }: SimulatedConnections): Promise<void> {
  stalls.noteStall(5_000);
  return new Promise((resolve) => stalls.afterwards(resolve));
}

/** Every value that these commands write contains an x that no other has. */
function drawWrites(chance: Prng, index: number): string[][] {
  const value = `x${index};`;
  return chance.pick([
    [["append", "log", value]],
    [["eval", APPEND, "1", "log", value]],
    [["multi"], ["append", "log", value], ["exec"]],
    Array.from({ length: 3 }, (_, at) => ["set", `k${at}`, value]),
    Array.from({ length: 12 }, (_, at) => ["set", `{t}${at}`, value]),
    Array.from({ length: 12 }, (_, at) => ["set", "k", value.repeat(12 - at)]),
  ])!;
}

/** One client closes at some point of a stall, beside two that wait and share its commits. */
async function checkStall(seed: number, isUnordered: boolean): Promise<void> {
  const chance = new Prng(seed);
  const port = new SimulatedConnections(chance, { isUnordered, delay: () => chance.float() });
  const write = vi.spyOn(port.keyspace, "write");
  const socket = new EventEmitter();
  const commands = Array.from({ length: 200 }, (_, index) => drawWrites(chance, index)).flat();
  const waiting = [0, 1].map(() => send(port.connect(), ...Array(20).fill(["append", "log", "w"])));
  const closing = send(port.connect(socket), ...commands);
  await pass(port, 8 * chance.float());

  const checked = stall(port);
  await pass(port, 2 * chance.float());
  if (seed % 2 === 0) await checked;
  const before = write.mock.calls.splice(0).map(([, change]) => textOf(change));
  socket.emit("end");
  await checked;
  const [closed, ...waited] = await port.finish(Promise.all([closing, ...waiting]));

  const late = write.mock.calls.filter(
    ([key, change]) =>
      (key !== "log" && change.type !== "reserve") ||
      textOf(change)
        .match(/x\d+;/g)
        ?.some((x) => !before.join().includes(x)),
  );
  expect(late, `late writes with SEED=${seed}`).toEqual([]);
  expect(closed).toContain("-TIMEOUT");
  expect(waited.join("").match(/^:/gm)).toHaveLength(40);
  expect((await port.finish(send(port.connect(), ["get", "log"]))).match(/w/g)).toHaveLength(40);
}

function textOf(change: object): string {
  return Object.values(change)
    .map((field) => (field instanceof Uint8Array ? Buffer.from(field).toString() : ""))
    .join("");
}

async function checkStalls(isUnordered: boolean): Promise<void> {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) await checkStall(seed, isUnordered);
}

test.each([
  [
    "only commands that have not begun are refused",
    () =>
      vi.spyOn(GuardedKeyspace.prototype, "write").mockImplementation(function (
        this: GuardedKeyspace,
        ...given
      ) {
        this.inner.write(...given);
      }),
  ],
  [
    "a close after the check is ignored",
    () => vi.spyOn(ClientPresence.prototype, "noteInput").mockImplementation(() => {}),
  ],
])("The check of stalls catches the mutant in which %s", async (_, mutate) => {
  mutate();

  await expect(checkStalls(true)).rejects.toThrow(/late writes/);
});

test("A connection that its client has reset skips a long MGET, and runs the write behind it", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const get = vi.spyOn(port.keyspace, "get");
  const socket = new EventEmitter();
  port.connect(socket);

  socket.emit("data", Buffer.from(`APPEND log a\r\nMGET ${"unread ".repeat(40)}\r\nAPPEND log b\r\n`));
  Object.assign(socket, { errored: new Error("ECONNRESET") }).emit("close");
  await pass(port, 100);

  expect(get.mock.calls.map(([key]) => key)).not.toContain("unread");
  expect(await port.finish(send(port.connect(), ["get", "log"]))).toContain("ab");
});

test("A connection stops reading ahead at 16 MiB after a stall", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const socket = new EventEmitter();
  port.connect(socket);
  const { pause } = Object.assign(socket, { pause: vi.fn() });
  const checked = stall(port);

  let mebibytes = 0;
  for (; mebibytes < 20 && pause.mock.calls.length === 0; mebibytes++)
    socket.emit("data", Buffer.alloc(2 ** 20));

  expect(mebibytes).toBe(16);
  await checked;
});

test("The check after a stall ends after one round beside a client that sends 4 MB a second", async () => {
  const { stalls } = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 }).ports;
  stalls.noteStall(5_000);
  stalls.noteInput(80_000);

  // The first round sets its timer in a later microtask, so that this one is due just after it.
  await nextTurn();
  await sleep(20);
  for (let turn = 0; turn < 4; turn++) await nextTurn();

  expect(stalls.isRunning()).toBe(false);
});

test("A write that times out in a stall fails only the next 128 KiB of a bulk load that was read ahead", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  vi.spyOn(port.keyspace, "write").mockImplementationOnce((_key, _change, waiter) =>
    port.queue.after(2_000, () => waiter.settle(localFailure("ERR_TIMEOUT", ""))),
  );
  const redis = port.connect();
  redis.write("incr n\r\n");
  await pass(port, 1);

  const checked = stall(port);
  const replies = send(redis, ...Array(100).fill(["set", "k", "v".repeat(10_000)]));
  await checked;

  expect((await port.finish(replies)).match(/^-TIMEOUT/gm)).toHaveLength(1 + 13);
});

test.each([
  ["fails if it waited in the accept queue during the stall", true, /^-TIMEOUT/],
  ["runs if it connected after the stall, during the check", false, /^:1/],
])("A half-closed connection's write %s", async (_, isQueued, expected) => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const { stalls } = port.ports;
  const checked = stall(port);
  for (let turn = 0; turn < 6; turn++) {
    if (isQueued) stalls.noteConnection();
    // Another client's backlog keeps the check running.
    stalls.noteInput(512 * 1024);
    await nextTurn();
  }

  const socket = new EventEmitter();
  const reply = port.connect(socket).reply();
  socket.emit("data", Buffer.from("incr n\r\n"));
  socket.emit("end");
  await checked;

  expect(await port.finish(reply)).toMatch(expected);
});

test("A write waits for its node's ring, and then runs only if its client is still connected", async () => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const view = Object.assign(port.keyspace.view, { ring: undefined });
  const started = deferred<void>();
  port.ports.stalls.awaitStart(started.promise);
  const socket = new EventEmitter();
  const replies = Promise.all([port.connect(socket).ask("incr n"), port.connect().ask("incr n")]);
  await pass(port, 500);
  socket.emit("end");

  Object.assign(view, { ring: {} });
  started.resolve();

  expect(await port.finish(replies)).toEqual([expect.stringMatching(/^-TIMEOUT/), ":1\r\n"]);
});

test.each([
  ["ignores one more such stall", 900, 900, false],
  ["checks after a longer stall", 3_000, 3_000, true],
  ["checks again once it has recovered", 2_000, 900, true],
])("A node that stalls in every turn ends its check, and %s", async (_, laterMs, stallMs, isChecked) => {
  const port = new SimulatedConnections(new Prng(1), { isUnordered: false, delay: () => 1 });
  const { stalls } = port.ports;
  do {
    await pass(port, 900);
    stalls.noteStall(900);
    await nextTurn();
  } while (stalls.isRunning());

  await pass(port, laterMs);
  stalls.noteStall(stallMs);

  expect(stalls.isRunning()).toBe(isChecked);
});

describe.each([
  ["default", false],
  ["unordered", true],
])("In the %s mode", (_, isUnordered) => {
  const newPort = () => new SimulatedConnections(new Prng(1), { isUnordered, delay: () => 1 });

  test(
    "a closed connection starts no write after a stall, and waiting clients lose none",
    () => checkStalls(isUnordered),
    2_000 * SEEDS,
  );

  test("a half-closed connection's writes run when it had caught up since the stall", async () => {
    const [port, socket] = [newPort(), new EventEmitter()];
    const redis = port.connect(socket);
    const first = redis.ask("incr n");
    await stall(port);
    await port.finish(first);

    const replies = send(redis, ["incr", "n"], ["incr", "n"]);
    await pass(port, 0);
    socket.emit("end");

    expect(await port.finish(replies)).toBe(":2\r\n:3\r\n");
  });

  function refusingPort(hasQuorum: boolean): SimulatedConnections {
    const port = Object.assign(newPort(), { hasQuorum });
    port.keyspace.write = (_key, _change, waiter) =>
      port.queue.after(2_000, () => waiter.settle(localFailure("ERR_NO_QUORUM", "")));
    return port;
  }

  test.each([
    ["closes it on a node that is cut off", false, 5_000, true],
    ["leaves it open on a node with a quorum", true, 5_000, false],
    ["leaves it open while it is new", false, 0, false],
  ])("a connection's refused write %s", async (_, hasQuorum, ageMs, isClosed) => {
    const port = refusingPort(hasQuorum);
    const redis = port.connect();
    await pass(port, ageMs);

    expect(await port.finish(redis.ask("set k v"))).toMatch(/^-NOREPLICAS/);
    await pass(port, 10);

    expect(redis.isClosed).toBe(isClosed);
  });

  test("a connection's refused read closes it on a node that is cut off", async () => {
    const port = refusingPort(false);
    port.keyspace.get = (_key, _want, waiter) =>
      port.queue.after(2_000, () => waiter.settle(localFailure("ERR_NO_QUORUM", "")));
    const redis = port.connect();
    await pass(port, 5_000);

    expect(await port.finish(redis.ask("get k"))).toMatch(/^-CLUSTERDOWN/);
    await pass(port, 10);

    expect(redis.isClosed).toBe(true);
  });

  test.each(["during", "after"])(
    "a write that fails %s a stall's check leaves its connection open",
    async (when) => {
      const port = refusingPort(false);
      const redis = port.connect();
      await pass(port, 5_000);
      const reply = redis.ask("set k v");
      await pass(port, 1);

      const checked = stall(port);
      if (when === "after") await checked;
      await port.finish(reply);
      await checked;
      await pass(port, 10);

      expect(redis.isClosed).toBe(false);
    },
  );

  test("a node that is cut off answers a whole backlog at once before it closes the connection", async () => {
    const port = refusingPort(false);
    const redis = port.connect();
    await pass(port, 5_000);

    const replies = await port.finish(send(redis, ...Array(1_000).fill(["incr", "k"]), ["get", "k"]));

    expect(replies).toMatch(/^(-NOREPLICAS .*\r\n){1000}\$-1\r\n$/);
    expect(port.queue.nowMs).toBeLessThan(7_100);
  });

  test("PUBLISH runs behind a refused write on a node that is cut off", async () => {
    const port = refusingPort(false);
    Object.assign(port.ports.services.pubSub, { publish: () => 1 });
    const redis = port.connect();
    await pass(port, 5_000);

    const replies = await port.finish(send(redis, ["set", "k", "v"], ["publish", "c", "m"]));

    expect(replies).toMatch(/^-NOREPLICAS .*\r\n:1\r\n$/);
  });

  test("a node that is cut off closes a hundred connections in a second", async () => {
    const port = refusingPort(false);
    const all = Array.from({ length: 150 }, () => port.connect());
    await pass(port, 5_000);

    await port.finish(Promise.all(all.map((redis) => redis.ask("set k v"))));
    await pass(port, 10);

    expect(all.filter(({ isClosed }) => isClosed)).toHaveLength(100);
  });
});
