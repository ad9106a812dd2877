// Tests read-through loading and invalidation by tag, on real nodes in this process.

import { tracingChannel } from "node:diagnostics_channel";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { Cache } from "../../../../src/client/cache.ts";
import { resolveClientOptions } from "../../../../src/client/calls/options.ts";
import { ClientDriver } from "../../../../src/client/driver/client-driver.ts";
import { connect, type EmbeddedNode, loaded, startNode } from "../../../../src/index.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { byKey } from "../../../support/by-key.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { RawRedis } from "../../../support/raw-redis.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";

const TIMEOUT = { timeout: 5_000 };
let nodes: readonly EmbeddedNode[];
let one: Cache;
let other: Cache;

beforeAll(async () => {
  nodes = await startThree();
  one = await connect(nodes[0]!.url, TIMEOUT);
  other = await connect(nodes[1]!.url, TIMEOUT);
});

afterAll(async () => {
  await Promise.all([one?.close(), other?.close()]);
  await stopNodes();
});

/** A fake data source that counts its loads, and answers when the test tells it to. */
function source() {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  const calls: unknown[] = [];
  const load = async ({ stale }: { readonly stale: unknown }) => {
    calls.push(stale);
    await opened;
    return calls.length;
  };
  return { calls, load, open };
}

describe("getOrSet", () => {
  test.each(["take", "GETDEL"])("does not store a value whose load was running during %s", async (how) => {
    const { calls, load, open } = source();
    const redis = await RawRedis.open(nodes[1]!.redisAddress!);
    onTestFinished(() => redis.close());
    const loading = one.getOrSet(`cancelled-by-${how}`, load, "1m");
    await waitFor(() => calls.length > 0, { what: "the load to begin" });

    if (how === "take") await other.take("cancelled-by-take");
    else await redis.ask("GETDEL cancelled-by-GETDEL");
    const { notKept } = one.stats();
    open();
    await loading;

    await expect.poll(() => one.stats().notKept).toBe(notKept + 1);
    expect(await other.get(`cancelled-by-${how}`, { read: "quorum" })).toBeUndefined();
  });

  test("returns a result that is too large, and reports it as a failed store", async () => {
    const failures: unknown[] = [];
    const onError = (event: unknown) => void failures.push(event);
    const { error } = tracingChannel("ringhold:call");
    error.subscribe(onError);
    onTestFinished(() => void error.unsubscribe(onError));
    const { notKept } = one.stats();
    const told: unknown[] = [];

    const result = await one.getOrSet("too large", () => "x".repeat(2 ** 24), {
      onError: (...report) => told.push(report),
    });

    expect(result).toHaveLength(2 ** 24);
    expect(told).toMatchObject([[{ code: "ERR_TOO_LARGE" }, { key: "too large" }]]);
    expect(one.stats().notKept).toBe(notKept + 1);
    expect(failures).toMatchObject([
      { operation: "store", key: "too large", error: { code: "ERR_TOO_LARGE" } },
    ]);
  });

  test("loads a value once for the callers of two clients, and all get it", async () => {
    const { calls, load, open } = source();

    const all = [one, other, one, other].map((cache) => cache.getOrSet("once", load, "1m"));
    await waitFor(() => calls.length > 0, { what: "the load to begin" });
    open();

    expect(await Promise.all(all)).toEqual([1, 1, 1, 1]);
    expect(await other.get("once")).toBe(1);
  });

  test("keeps nothing over what was deleted while it loaded", async () => {
    const { calls, load, open } = source();
    const loading = one.getOrSet("deleted meanwhile", load, "1m");
    await waitFor(() => calls.length > 0, { what: "the load to begin" });

    await other.delete("deleted meanwhile");
    open();
    await loading;
    await waitFor(() => one.stats().notKept > 0, { what: "the loaded value to be refused" });

    expect(await other.get("deleted meanwhile")).toBeUndefined();
  });

  test("does not return a value that was loaded before a change to a caller that arrives after it", async () => {
    const { calls, load, open } = source();
    const before = one.getOrSet("changed meanwhile", load, "1m");
    await waitFor(() => calls.length > 0, { what: "the load to begin" });

    await one.delete("changed meanwhile");
    const after = one.getOrSet("changed meanwhile", load, "1m");
    open();

    expect([await before, await after]).toEqual([1, 2]);
  });

  test("serves what is stale at once and renews it behind, and no other read sees it", async () => {
    await one.getOrSet("stale", async () => "old", { ttl: 1, staleFor: "1m" });
    await waitFor(async () => !(await one.has("stale")), { what: "the value to end" });
    const { calls, load, open } = source();

    const served = await other.getOrSet<unknown>("stale", load, { ttl: "1m", staleFor: "1m" });
    open();
    await waitFor(async () => (await one.get("stale")) === 1, { what: "the value to be renewed" });

    expect([served, calls]).toEqual(["old", ["old"]]);
  });

  test("remembers that there is nothing for as long as it is told, and only for those who would load it", async () => {
    const { calls, load } = source();
    await one.getOrSet("nothing", async () => undefined, { emptyFor: "1m" });
    await waitFor(async () => (await other.getOrSet("nothing", async () => "something")) === undefined, {
      what: "nothing to be remembered",
    });

    expect(await one.getOrSet("nothing", load)).toBeUndefined();
    expect([calls, await one.has("nothing"), await one.set("nothing", 1, { ifAbsent: true })]).toEqual([
      [],
      false,
      true,
    ]);
  });

  test("takes options that came with the value", async () => {
    await one.getOrSet("own", async () => loaded("v", { ttl: "2h", tags: ["own"] }), { ttl: "1m" });
    await waitFor(() => other.has("own"), { what: "the value to be kept" });

    const entry = await other.getEntry("own");

    expect(entry).toMatchObject({ value: "v", tags: ["own"] });
    expect(entry!.expiresAt! - Date.now()).toBeGreaterThan(60 * 60_000);
  });
});

describe("getOrSetMany", () => {
  const upper = (keys: string[]) => keys.map((key) => key.toUpperCase());

  test("serves rows from the near cache, but not after its client's unawaited delete", async () => {
    const near = await connect(nodes[0]!.url, { ...TIMEOUT, near: { staleFor: "1m" } });
    onTestFinished(() => near.close());
    await near.view("near:").setMany({ a: "old", b: "old" });
    const read = () => near.view("near:").getOrSetMany(["a", "b"], byKey(upper));
    await expect.poll(() => read().then(() => near.stats().near.hits)).toBeGreaterThan(1);

    void near.delete("near:a");

    expect(await read()).toEqual(["A", "old"]);
  });

  test("loads once with quorum reads, and passes its stores to waitUntil", async () => {
    const pending: Promise<void>[] = [];
    const quorum = await connect(nodes[0]!.url, {
      ...TIMEOUT,
      read: "quorum",
      waitUntil: (work) => pending.push(work),
    });
    onTestFinished(() => quorum.close());
    await one.set("quorum:a", "cached");
    const load = vi.fn(upper);

    const values = await quorum.view("quorum:").getOrSetMany(["a", "b", "c"], byKey(load));
    await Promise.all(pending);

    expect([values, load.mock.calls.length]).toEqual([["cached", "B", "C"], 1]);
    expect(await other.getMany(["quorum:b", "quorum:c"])).toEqual(["B", "C"]);
  });

  test("obeys emptyFor with quorum reads, as does getOrSet", async () => {
    const quorum = await connect(nodes[0]!.url, { ...TIMEOUT, read: "quorum" });
    onTestFinished(() => quorum.close());

    await quorum.getOrSetMany(
      ["quorum:none"],
      byKey(() => [undefined]),
      { emptyFor: "1m" },
    );

    expect(await quorum.getOrSetMany(["quorum:none"], byKey(upper))).toEqual([undefined]);
    expect(await quorum.getOrSet("quorum:none", () => "loaded")).toBeUndefined();
  });

  test("returns a row that is too large, reports its key, and stores the others", async () => {
    const onError = vi.fn();
    const view = one.view("large:");

    const rows = await view.getOrSetMany(
      ["a", "b"],
      byKey(() => ["x".repeat(2 ** 24), "small"]),
      { onError },
    );

    expect(rows.map((row) => row?.length)).toEqual([2 ** 24, 5]);
    expect(onError.mock.calls).toMatchObject([[{ code: "ERR_TOO_LARGE" }, { key: "a" }]]);
    expect(await view.getMany(["a", "b"])).toEqual([undefined, "small"]);
  });
});

describe("invalidateTags", () => {
  test("ends what was stored with a tag for every client, and nothing else", async () => {
    await one.set("a", 1, { tags: ["x", "y"] });
    await one.setMany({ b: 2 }, { tags: ["y"] });
    await one.set("c", 3, { tags: ["z"] });

    await other.invalidateTags("y");

    expect(await one.getMany(["a", "b", "c"])).toEqual([undefined, undefined, 3]);

    expect(await other.set("a", 4, { tags: ["y"] })).toBe(true);
    expect(await one.get("a")).toBe(4);
  });

  test("keeps a value that was set afterwards when its requests are delivered again", async () => {
    const driver = new ClientDriver(resolveClientOptions(nodes[0]!.url, TIMEOUT), await loadHashes());
    const cache = new Cache(driver);
    onTestFinished(() => cache.close());
    await driver.ready(5_000);
    const call = vi.spyOn(driver, "call");
    await cache.invalidateTags("repeated");
    const requests = call.mock.calls.map(([request]) => request);
    await cache.set("stored after", 1, { tags: ["repeated"] });

    for (const request of requests) await driver.call(request, { deadlineMs: driver.nowMs() + 5_000 });

    expect(await other.get("stored after", { read: "quorum" })).toBe(1);
  });

  test("is known to a node that joins later", async () => {
    await one.set("before", 1, { tags: ["late"] });
    await one.invalidateTags(["late"]);
    const join = new URL(nodes[0]!.url).host;
    const late = await startNode({ listen: "127.0.0.1:0", memory: "16mb", name: "n4", join });

    const value = await late.cache().get("before", { read: "quorum", timeout: 10_000 });
    await late.leave();

    expect(value).toBeUndefined();
  });
});

describe("A view", () => {
  test("has its own keys and defaults, and clears them without the others", async () => {
    const view = one.view("user:", { ttl: "1h", tags: ["users"] });
    await view.set("1", "Ada");
    await view.setMany({ 2: "Bob" });
    await one.set("users", 7);

    const before = [await one.get("user:1"), (await one.getEntry("user:2"))?.tags];
    // Retry: a node has just left, and a key can be counted twice while a node is leaving.
    await waitFor(async () => (await view.size()) === 2, { what: "each key to be counted once" });
    await view.clear();

    expect(before).toEqual(["Ada", ["users"]]);
    expect([await view.get("1"), await view.size(), await other.get("users")]).toEqual([undefined, 0, 7]);
  });
});

test("a lazy client resolves without a node: reads and writes fail, and getOrSet loads", async () => {
  const cache = await connect(`ringhold://${await closedAddress()}`, { lazy: true, timeout: 100 });

  await expect(cache.has("k")).rejects.toMatchObject({ code: "ERR_UNREACHABLE" });
  await expect(cache.getMany(["k"])).rejects.toMatchObject({ code: "ERR_UNREACHABLE" });
  expect(await cache.getOrSet("k", async () => 5)).toBe(5);
  expect(
    await cache.getOrSetMany(
      ["k", "l"],
      byKey(() => [5, 6]),
    ),
  ).toEqual([5, 6]);
  await expect(cache.set("k", 1)).rejects.toMatchObject({ code: "ERR_UNREACHABLE", applied: "no" });
  await cache.close();
});

describe("An embedded node", () => {
  test("gives a cache that answers from near, beside the one that does not", async () => {
    const near = nodes[2]!.cache({ near: { staleFor: "1m" }, timeout: 5_000 });
    await one.set("read near", 1);

    expect(await near.get("read near")).toBe(1);
    await one.set("read near", 2);

    expect([await near.get("read near"), await nodes[2]!.cache().get("read near")]).toEqual([1, 2]);
    expect(near).not.toBe(nodes[2]!.cache());
  });
});

describe("The Redis server", () => {
  test("tells the value and its fresh time, and leaves the tags when it changes them", async () => {
    const redis = await RawRedis.open(nodes[1]!.redisAddress!);
    await one.set("tagged", "ab", { ttl: "1m", tags: ["redis"] });
    await one.getOrSet("loaded", async () => "cd", { ttl: "1m", staleFor: "1h" });
    await waitFor(async () => (await one.get("loaded")) === "cd", { what: "the loaded value to be kept" });

    expect([await redis.ask("GET tagged"), await redis.ask("GET loaded")]).toEqual([
      "$2\r\nab\r\n",
      "$2\r\ncd\r\n",
    ]);
    expect(Number((await redis.ask("PTTL loaded")).slice(1))).toBeLessThanOrEqual(60_000);
    expect(await redis.ask("APPEND tagged c")).toBe(":3\r\n");
    expect(await other.get("tagged")).toBe("abc");
    await one.invalidateTags(["redis"]);
    expect(await redis.ask("GET tagged")).toBe("$-1\r\n");
    redis.close();
  });
});
