// Runs `ringhold explain` and `ringhold invalidate` against three nodes in this process.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { startCluster } from "../../../../src/testing/index.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";

const PATIENT = { timeout: 60_000 };
const HOUR_MS = 3_600_000;
let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree({ logLevel: "silent" });
  cache = await connect(nodes[0]!.url, PATIENT);
});
afterAll(async () => {
  await cache?.close();
  await stopNodes();
});

const run = (...args: string[]) => ringhold([...args, "--server", nodes[0]!.url, "--timeout", "60s"]);
const explain = async (...args: string[]) => JSON.parse((await run("explain", ...args, "--json")).stdout);

/** Waits for the state, since entries expire and loaded values are stored in the background. */
function untilExplained(key: string, expected: object): Promise<void> {
  return vi.waitFor(async () => expect(await explain(key)).toMatchObject(expected), PATIENT);
}

test("explain prints the state, the tags and each replica's version", async () => {
  await cache.set("a\n&b", 1, { ttl: 61.5 * HOUR_MS, tags: ["red\x1b[31m"], write: "all" });
  const { version } = (await cache.getEntry("a\n&b"))!;
  const { slot, replicas } = cache.locate("a\n&b");

  const { code, stdout } = await run("explain", "a\n&b");

  expect(code).toBe(0);
  expect(stdout.split("\n")).toEqual([
    expect.stringMatching(/^present: the value was written .* ago, and is fresh for another 2 days 13 h$/),
    String.raw`tags: red\u001b[31m`,
    "",
    expect.stringMatching(/^replica +version +state$/),
    ...replicas.map((id) => `${id}       ${version}  present`),
    "",
  ]);
  expect(await explain("a\n&b")).toMatchObject({
    ...{ key: "a\n&b", slot, state: "present", version },
    replicas: replicas.map((id) => ({ id, state: "present", version })),
  });
});

test.each<[string, (key: string) => Promise<unknown>]>([
  ["unknown", async () => {}],
  ["expired", (key) => cache.set(key, 1, { ttl: 50 })],
  ["stale", (key) => cache.getOrSet(key, () => 1, { ttl: 50, staleFor: "1h" })],
  ["deleted", (key) => cache.set(key, 1).then(() => cache.delete(key))],
  ["invalidated", (key) => cache.set(key, 1, { tags: ["t"] }).then(() => cache.invalidateTags("t"))],
  ["invalidated", (key) => cache.set(key, 1).then(() => cache.view(key).clear())],
  ["empty", (key) => cache.getOrSet(key, () => undefined, { emptyFor: "1h" })],
  ["not-loaded", (key) => cache.getOrSet(key, () => Promise.reject(new Error("down"))).catch(() => {})],
])("explain says %s after the calls that lead there (%#)", async (state, act) => {
  const key = `key ${Math.random()};`;

  await act(key);

  await untilExplained(key, { state, reason: expect.not.stringContaining("undefined") });
});

test("explain says loading while a loader runs", async () => {
  const explained = await cache.getOrSet("slow", () => explain("slow"));

  expect(explained).toMatchObject({ state: "loading" });
});

test("invalidate deletes the entries of all given tags, and no others", async () => {
  for (const tag of ["x", "y", "z"]) await cache.set(`tagged:${tag}`, 1, { tags: [tag] });

  expect(await run("invalidate", "x", "y")).toMatchObject({ code: 0, stdout: "OK\n", stderr: "" });

  expect(await cache.getMany(["tagged:x", "tagged:y", "tagged:z"])).toEqual([undefined, undefined, 1]);
  expect((await run("invalidate", "z", "--json")).stdout).toBe('{"invalidated":true,"tags":["z"]}\n');
});

test("explain and invalidate act within one namespace, by its name or by its stored prefix", async () => {
  for (const name of ["a:b", "other"]) await cache.namespace(name).set("k", 1, { tags: ["t"] });
  const { key, tags } = await explain("k", "--namespace", "other");

  await run("invalidate", "t", "--namespace", "a:b");

  expect(await explain("k", "--namespace", "a:b")).toMatchObject({ state: "invalidated" });
  expect(await explain(key)).toMatchObject({ key: "%ns/other:k", state: "present" });
  await run("invalidate", ...tags);
  expect(await cache.namespace("other").get("k")).toBeUndefined();
  expect(await run("invalidate", "t", "--namespace", "")).toMatchObject({ code: 2 });
});

test.each(["explain", "invalidate"])("%s refuses an empty argument as a usage error", async (command) => {
  expect(await run(command, "")).toMatchObject({ code: 2, stdout: "" });
});

test("explain names a replica that does not answer, and goes by the others", async () => {
  await using cluster = await startCluster({ relays: false, node: { memory: "16mb" } });
  await (await cluster.connect(PATIENT)).set("k", 1, { write: "all" });
  await cluster.kill("node-3");

  const { code, stdout } = await ringhold(["explain", "k", "--server", cluster.url, "--timeout", "60s"]);

  expect([code, stdout]).toEqual([0, expect.stringMatching(/^present: .*\nnode-3 +- +no answer \(/s)]);
});
