import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { expect, test, vi } from "vitest";
import { RoundRobinScheduler } from "../../../../src/io/flow-control/round-robin-scheduler.ts";
import { Connection, type ConnectionPorts } from "../../../../src/redis/connection/connection.ts";
import { InputBudget } from "../../../../src/redis/connection/input-budget.ts";
import { StallCheck } from "../../../../src/redis/failover/stall-check.ts";
import { COMMANDS } from "../../../../src/redis/protocol/command-table.ts";
import { deferred } from "../../../../src/server/async-helpers.ts";

function setUp(over: object = {}) {
  const socket = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() });
  const keyspace = { isFull: false, view: { ring: {} } };
  const held: Connection[] = [];
  const ports = {
    services: {
      isSecured: false,
      wallMs: () => 0,
      isLoading: () => false,
      keyspace,
      counters: {},
      pubSub: { forget: () => {} },
    },
    limits: { argumentsMax: 10, argumentBytesMax: 1024 * 1024, requestBytesMax: 1024 * 1024 },
    stalls: new StallCheck({ detectStall: () => {}, connections: () => [], nowMs: () => 0 }),
    input: new InputBudget(),
    nowMs: () => 0,
    turns: new RoundRobinScheduler({ nowMs: () => 0 }),
    onRead: () => {},
    barrier: { pass: (handle: () => void) => handle() },
    commandOf: () => undefined,
    wake: () => {},
    hold: (connection: Connection) => held.push(connection),
    onClose: () => {},
    ...over,
  } as unknown as ConnectionPorts;
  return { socket, keyspace, held, connection: new Connection(1, socket as Socket, ports) };
}

test("Connection leaves in the socket what comes while the node has enough to do, and goes on reading later", async () => {
  const { socket, keyspace, held, connection } = setUp();
  keyspace.isFull = true;

  socket.push("*2\r\n$3\r\nSET\r\n$6000000\r\n");
  socket.push("x".repeat(5_000_000));
  await vi.waitFor(() => expect(socket.isPaused()).toBe(true));
  expect(held).toContain(connection);

  keyspace.isFull = false;
  connection.resume();
  expect(socket.isPaused()).toBe(false);
});

test("Connection yields to the event loop within a pipeline that outlasts its share of time", async () => {
  let commands = 0;
  const { socket } = setUp({
    turns: new RoundRobinScheduler({ nowMs: () => commands / 100 }),
    commandOf: () => void commands++,
  });

  socket.emit("data", Buffer.from("UNKNOWN\r\n".repeat(1_000)));

  expect(commands).toBeGreaterThan(0);
  expect(commands).toBeLessThan(200);
  await vi.waitFor(() => expect(commands).toBe(1_000));
});

test("Connection parses only a few requests while those of other connections fill the node's budget", () => {
  const input = new InputBudget();
  const hanging = { spec: COMMANDS.get("incr"), handler: () => undefined };
  const open = () => {
    const { socket, connection } = setUp({ input, isUnordered: true, commandOf: () => hanging });
    socket.emit("data", Buffer.from("INCR n\r\n".repeat(100)));
    return connection;
  };
  const first = Array.from({ length: 256 }, open);

  expect(first.at(-1)!.pending).toBe(32);
  expect(open().pending).toBe(16);
});

test("Connection gives its parsed requests back to the node's budget when it closes", async () => {
  const [input, closed] = [new InputBudget(), deferred<void>()];
  const { socket } = setUp({
    input,
    isUnordered: true,
    commandOf: () => ({ spec: COMMANDS.get("incr"), handler: () => undefined }),
    onClose: () => closed.resolve(),
  });
  socket.emit("data", Buffer.from("INCR n\r\n".repeat(10)));
  expect(input.parsedCount).toBe(10);

  socket.destroy();
  await closed.promise;

  expect(input.parsedCount).toBe(0);
});

test.each([
  ["runs the commands that wait for its turn when the client resets it", new Error("ECONNRESET"), true],
  ["drops the commands that wait for its turn when the node destroys it", undefined, false],
])("Connection %s", async (_title, error, areAllRun) => {
  let commands = 0;
  const closed = deferred<void>();
  const { socket } = setUp({
    turns: new RoundRobinScheduler({ nowMs: () => commands / 100 }),
    commandOf: () => void commands++,
    onClose: () => closed.resolve(),
    wake: (connection: Connection) =>
      setImmediate(() => {
        connection.resume();
        connection.flush();
      }),
  });
  socket.emit("data", Buffer.from("UNKNOWN\r\n".repeat(1_000)));

  socket.destroy(error);
  await closed.promise;

  expect(commands === 1_000).toBe(areAllRun);
});
