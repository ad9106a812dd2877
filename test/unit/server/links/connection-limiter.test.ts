import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { afterEach, describe, expect, test, vi } from "vitest";
import {
  addressOf,
  ConnectionGate,
  type GateOptions,
} from "../../../../src/server/links/connection-limiter.ts";
import { affordableConnections } from "../../../../src/server/resources/file-descriptors.ts";

const open: { destroy(): unknown }[] = [];
const servers: Server[] = [];
afterEach(() => {
  for (const socket of open.splice(0)) socket.destroy();
  for (const server of servers.splice(0)) server.close();
});

async function setUp(options: Partial<GateOptions> = {}, isOpen = false) {
  const refused: string[] = [];
  const clock = { nowMs: 0 };
  const gate = new ConnectionGate({
    connectionsMax: 100,
    connectionsPerAddressMax: 100,
    reservedMax: 0,
    nowMs: () => clock.nowMs,
    onRefused: (reason) => refused.push(reason),
    ...options,
  });
  const accepted: Socket[] = [];
  const server = createServer((socket) => {
    open.push(socket.on("error", () => {}));
    accepted.push(socket);
  });
  gate.attach(server, isOpen);
  servers.push(server);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const dial = async () => {
    const socket = connect(port, "127.0.0.1");
    open.push(socket.on("error", () => {}));
    await once(socket, "connect");
    // Read from the socket, so that it closes if the server refuses it. Accepted sockets stay open.
    return socket.resume();
  };
  const remoteOf = (socket: Socket) => `127.0.0.1:${socket.localPort}`;
  return { gate, refused, clock, dial, remoteOf, accepted };
}

describe("ConnectionGate", () => {
  test("drops the oldest connection of a full reserve, unless it has authenticated", async () => {
    const { gate, dial, remoteOf } = await setUp({ connectionsMax: 1, reservedMax: 1 });
    const [client, silent] = [await dial(), await dial()];

    const [peer] = await Promise.all([dial(), once(silent, "close")]);
    gate.markAuthenticated(remoteOf(peer));
    await once(await dial(), "close");

    expect([client.destroyed, peer.destroyed, gate.count]).toEqual([false, false, 2]);
  });

  test("drops connections at the total limit, and accepts them again after one closes", async () => {
    const { gate, refused, dial } = await setUp({ connectionsMax: 2 });
    const [first] = [await dial(), await dial()];

    const third = await dial();
    await once(third, "close");
    first!.destroy();
    await vi.waitFor(() => expect(gate.count).toBe(1));
    await dial();

    await vi.waitFor(() => expect(gate.count).toBe(2));
    expect(refused).toEqual(["total"]);
  });

  test("drops connections at the limit per address", async () => {
    const { refused, dial } = await setUp({ connectionsPerAddressMax: 1 });
    await dial();

    await once(await dial(), "close");

    expect(refused).toEqual(["address"]);
  });

  // Only Linux lets two sockets bind one local port.
  test("tracks connections from one source port to two servers separately", { tags: "linux" }, async () => {
    const { gate, refused, clock } = await setUp();
    const other = createServer();
    gate.attach(other);
    servers.push(other);
    await once(other.listen(0, "127.0.0.1"), "listening");
    const free = createServer();
    await once(free.listen(0, "127.0.0.1"), "listening");
    const localPort = (free.address() as AddressInfo).port;
    await new Promise((resolve) => free.close(resolve));
    const sockets = servers.slice(-2).map((server) => {
      const { port } = server.address() as AddressInfo;
      return connect({ port, host: "127.0.0.1", localPort, localAddress: "127.0.0.1" }).resume();
    });
    open.push(...sockets);
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(2));

    clock.nowMs = 5_000;
    await Promise.all(sockets.map((socket) => once(socket, "close")));

    expect(refused).toEqual(["time", "time"]);
    expect(gate.unauthenticatedCount).toBe(0);
  });

  test("counts an accept error, and keeps accepting connections", async () => {
    const { gate, refused, dial } = await setUp();

    servers.at(-1)!.emit("error", new Error("accept EMFILE"));
    await dial();

    await vi.waitFor(() => expect(gate.count).toBe(1));
    expect(refused).toEqual(["accept"]);
  });

  test("passes one connection per event loop turn to the server when many send at once", async () => {
    const { gate, dial, accepted } = await setUp();
    const sockets = [await dial(), await dial(), await dial(), await dial(), await dial()];
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(sockets.length));
    const perTurn: number[] = [];
    let before = 0;
    const count = () => {
      perTurn.push(accepted.length - before);
      before = accepted.length;
      if (before < sockets.length) setImmediate(count);
    };

    for (const socket of sockets) socket.write("x");
    setImmediate(count);

    await vi.waitFor(() => expect(accepted).toHaveLength(sockets.length));
    expect(Math.max(...perTurn)).toBe(1);
  });

  test("closes only the connections that take too long to authenticate", async () => {
    const { gate, refused, clock, dial, remoteOf } = await setUp();
    const [stranger, friend] = [await dial(), await dial()];
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(2));
    gate.markAuthenticated(remoteOf(friend));

    clock.nowMs = 4_499;
    const late = await dial();
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(2));
    clock.nowMs = 4_500;
    await once(stranger, "close");

    expect(refused).toEqual(["time"]);
    expect([friend.destroyed, late.destroyed]).toEqual([false, false]);
  });

  test("drops unauthenticated connections beyond the limit of one address", async () => {
    const { gate, refused, dial } = await setUp({ connectionsMax: 1_000, connectionsPerAddressMax: 1_000 });
    await Promise.all(Array.from({ length: 512 }, dial));
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(512));

    await once(await dial(), "close");

    expect(refused).toEqual(["unauthenticated"]);
  });

  test("refuses new connections from an address during its back-off after failed authentications", async () => {
    const { gate, refused, clock, dial, remoteOf } = await setUp();
    const before = await dial();
    for (let index = 0; index < 100; index++) gate.recordAuthFailure("127.0.0.1:1");

    await once(await dial(), "close");
    gate.markAuthenticated(remoteOf(before));
    clock.nowMs = 40;
    await once(await dial(), "close");
    clock.nowMs = 50;
    const after = await dial();
    await vi.waitFor(() => expect(gate.count).toBe(2));

    expect(refused).toEqual(["back-off", "back-off"]);
    // The back-off affects neither an existing connection nor one made after the wait.
    expect([before.destroyed, after.destroyed]).toEqual([false, false]);
  });

  test("passes a connection to the server only after its first data, without losing any", async () => {
    const { gate, dial, accepted } = await setUp();
    const [silent, talker] = [await dial(), await dial()];
    const said = "x".repeat(100_000);

    talker.write(said);
    await vi.waitFor(() => expect(accepted).toHaveLength(1));
    let heard = "";
    accepted[0]!.setEncoding("latin1").on("data", (text: string) => {
      heard += text;
    });

    await vi.waitFor(() => expect(heard).toBe(said));
    silent.end();
    await once(silent, "close");
    await vi.waitFor(() => expect(gate.count).toBe(1));
    expect(accepted).toHaveLength(1);
  });

  test("passes a silent connection to the server when no authentication is required", async () => {
    const { dial, accepted } = await setUp({}, true);

    await dial();

    await vi.waitFor(() => expect(accepted).toHaveLength(1));
  });

  test("forgets unauthenticated connections that are reset", async () => {
    const { gate, dial } = await setUp();
    const strangers = await Promise.all(Array.from({ length: 5 }, dial));
    await vi.waitFor(() => expect(gate.count).toBe(5));

    for (const stranger of strangers) stranger.resetAndDestroy();

    await vi.waitFor(() => expect([gate.count, gate.unauthenticatedCount]).toEqual([0, 0]));
  });

  test("closes many timed-out connections in small batches", async () => {
    const { gate, refused, clock, dial } = await setUp();
    const crowd = await Promise.all(Array.from({ length: 50 }, dial));
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(50));
    const counts = new Set<number>();
    const watch = setInterval(() => counts.add(gate.unauthenticatedCount), 0);

    clock.nowMs = 4_500;
    await Promise.all(crowd.map((socket) => once(socket, "close")));
    clearInterval(watch);

    expect(refused).toEqual(new Array(50).fill("time"));
    expect(counts.size).toBeGreaterThan(2);
  });

  test("closes unauthenticated connections when it stops", async () => {
    const { gate, dial } = await setUp();
    const stranger = await dial();
    await vi.waitFor(() => expect(gate.unauthenticatedCount).toBe(1));

    gate.stop();

    await once(stranger, "close");
  });

  test("forgets what it counted when connections close", async () => {
    const { gate, dial } = await setUp();
    const sockets = await Promise.all(Array.from({ length: 50 }, dial));
    await vi.waitFor(() => expect(gate.count).toBe(50));

    for (const socket of sockets) socket.destroy();

    await vi.waitFor(() => expect([gate.count, gate.unauthenticatedCount]).toEqual([0, 0]));
  });
});

describe("addressOf", () => {
  test.each([
    ["10.1.2.3:4567", "10.1.2.3"],
    ["::ffff:10.1.2.3:4567", "10.1.2.3"],
    ["2001:db8:1:2:3:4:5:6:4567", "2001:db8:1:2::/64"],
    ["2001:db8::6:4567", "2001:db8:0:0::/64"],
    ["fe80::1%eth0:4567", "fe80:0:0:0::/64"],
    ["::1:4567", "0:0:0:0::/64"],
    ["unknown:0", "unknown"],
  ])("maps %s to %s", (remote, address) => {
    expect(addressOf(remote)).toBe(address);
  });
});

describe("affordableConnections", () => {
  test.each([
    ["Max open files            64                   64                   files\n", 12, 4],
    ["Max open files            1048576              1048576              files\n", 10_000, 128],
    ["Max open files            20                   20                   files\n", 1, 0],
    ["Max open files            unlimited            unlimited            files\n", 10_000, 128],
    ["", 10_000, 128],
  ])("given %j is %d and a reserve of %d", (limits, connectionsMax, reservedMax) => {
    expect(affordableConnections(10_000, limits)).toEqual({ connectionsMax, reservedMax });
  });
});
