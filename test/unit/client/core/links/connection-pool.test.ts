import { describe, expect, test } from "vitest";
import { SEEDS_MAX } from "../../../../../src/base/connection/address.ts";
import { Prng } from "../../../../../src/base/hashing/prng.ts";
import type { ClientEffect } from "../../../../../src/client/core/contract/state-machine-types.ts";
import { CLIENT_TIMING } from "../../../../../src/client/core/contract/timeouts-and-limits.ts";
import { ConnectionPool } from "../../../../../src/client/core/links/connection-pool.ts";
import { Harness, usualAnswer } from "../core-harness.ts";

const KEYS = Array.from({ length: 2_000 }, (_, index) => `key ${index}`);

const SOME = KEYS.slice(0, 100);

const crowd = (): Harness => Harness.connected({ nodes: 300 });
const pingsOf = (harness: Harness): number => harness.nodes.reduce((sum, { pings }) => sum + pings, 0);

/** Reads the keys one at a time, and returns how many the key's first replica answered directly. */
function readAll(harness: Harness, keys = KEYS): number {
  let direct = 0;
  for (const key of keys) {
    const [first] = harness.replicasOf(key);
    const before = first!.requests.length;
    const call = harness.get(key);
    harness.advance(5);
    if (harness.result(call) === undefined) throw new Error(`no answer for ${key}`);
    if (first!.requests.length > before) direct++;
  }
  return direct;
}

test("ConnectionPool dials every seed when the URL has as many as it may", () => {
  const seeds = Array.from({ length: SEEDS_MAX }, (_, index) => `seed-${index}:7400`);
  const pool = new ConnectionPool(seeds, CLIENT_TIMING, new Prng(1), { linkUp() {}, linkDown() {} });
  const effects: ClientEffect[] = [];

  pool.tick({ monoMs: 0, wallMs: 0 }, effects);

  expect(effects).toEqual(seeds.map((address) => ({ kind: "dial", address })));
});

describe("ConnectionPool in a small cluster", () => {
  test("sends a heartbeat every two seconds when idle, and four a second again after a call", () => {
    const harness = Harness.connected({ nodes: 1, replicas: 1 });
    harness.advance(16_000);
    const start = pingsOf(harness);

    harness.advance(10_000);
    const idle = pingsOf(harness);
    harness.get("key");
    harness.advance(10_000);

    expect([idle - start, pingsOf(harness) - idle]).toEqual([5, 40]);
  });

  test("fails a call over within 200 ms when its node fell silent while the client was idle", () => {
    const harness = Harness.connected();
    harness.advance(20_000);
    const [first] = harness.replicasOf("key");
    first!.mode = "silent";

    const call = harness.get("key");
    harness.advance(200);
    expect(harness.result(call)).toMatchObject({ kind: "got" });
    harness.advance(650);

    expect(harness.core.isConnected(first!.address)).toBe(false);
  });
});

describe("ConnectionPool in a cluster of three hundred nodes", () => {
  test("connects to some, and to others when calls would like to go there", () => {
    const harness = crowd();
    // The limit includes the connection to the seed node.
    expect(harness.core.connected.length).toBeLessThanOrEqual(17);

    const first = readAll(harness);
    const second = readAll(harness);

    expect(harness.core.connected).toHaveLength(300);
    expect(first).toBeGreaterThan(KEYS.length - 300);
    expect(second).toBe(KEYS.length);
  });

  test("parts from those that no call needed for a minute", () => {
    const harness = crowd();
    readAll(harness, SOME);

    harness.advance(50_000);
    expect(harness.core.connected.length).toBeGreaterThan(50);
    harness.advance(20_000);

    expect(harness.core.connected).toHaveLength(16);
  });

  test("sends few heartbeats where nothing is under way", () => {
    const harness = crowd();
    readAll(harness, SOME);
    const before = pingsOf(harness);

    harness.advance(10_000);

    expect(pingsOf(harness) - before).toBeLessThanOrEqual(3 * harness.core.connected.length);
  });

  test("notices a node that has fallen silent by the first call that it does not answer", () => {
    const harness = crowd();
    readAll(harness, SOME);
    const [first, second] = harness.replicasOf("key 1");
    first!.mode = "silent";
    harness.advance(1_000);

    const call = harness.get("key 1");
    harness.advance(200);
    expect(harness.result(call)).toMatchObject({ kind: "got" });
    expect(second!.requests.at(-1)?.request).toMatchObject({ key: "key 1" });
    harness.advance(800);

    expect(harness.core.isConnected(first!.address)).toBe(false);
  });

  test("keeps up heartbeats where it has the right to load a value: silence would lose it", () => {
    const harness = crowd();
    readAll(harness, SOME);
    const [first] = harness.replicasOf("key 1");
    first!.answer = (request) => usualAnswer(request);
    const claim = { kind: "claim", key: "key 1", isEarly: false, waitMs: 0 } as const;
    harness.call(claim);
    harness.advance(1_000);
    const before = first!.pings;

    harness.advance(10_000);

    expect(first!.pings - before).toBeGreaterThanOrEqual(39);
  });

  test("opens a link for a call that is for one node alone", () => {
    const harness = crowd();
    const stranger = harness.nodes.find(({ address }) => !harness.core.isConnected(address))!;

    const call = harness.call({ kind: "count", target: stranger.address, slots: [] });
    harness.advance(20);

    expect(harness.result(call)).toMatchObject({ kind: "counted" });
  });

  test("does not go on dialling a node that it cannot reach and does not need", () => {
    const harness = crowd();
    const key = KEYS.find((each) => !harness.core.isConnected(harness.replicasOf(each)[0]!.address))!;
    const [first] = harness.replicasOf(key);
    first!.mode = "refusing";

    readAll(harness, [key]);
    harness.advance(10_000);

    expect(harness.dials.filter(({ address }) => address === first!.address)).toHaveLength(1);
  });
});

describe("ConnectionPool while it connects", () => {
  test("gives a write its whole time although the program let the first heartbeat's answer lie", () => {
    const harness = new Harness({ nodes: 1, replicas: 1 });
    const [node] = harness.nodes;
    harness.start();
    // After 3 ms, the node has sent its heartbeat reply, but the client has not received it.
    harness.advance(3);
    harness.stall(300);
    harness.advance(10);

    harness.set("k");
    harness.advance(10);

    const { atMs, request } = node!.requests[0]!;
    expect("notAfter" in request && request.notAfter - atMs).toBeGreaterThan(100);
  });

  test.each([
    { delayMs: 1, pings: 1 },
    { delayMs: 100, pings: 2 },
  ])("takes $pings heartbeats to reach a node that is $delayMs ms away", ({ delayMs, pings }) => {
    const harness = new Harness({ nodes: 1, replicas: 1 });
    harness.nodes[0]!.delayMs = delayMs;
    harness.start();

    harness.advance(2 + 2 * delayMs * pings);

    expect(harness.core.connected).toHaveLength(1);
    expect(pingsOf(harness)).toBe(pings);
  });
});
