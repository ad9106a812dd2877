// The error of a failed call names the operation and the key in `details`, and its caller in the stack.

import { inspect } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { described } from "../../../../src/client/calls/failed-calls.ts";
import { type Cache, CacheError, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { byKey } from "../../../support/by-key.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { start, stopNodes } from "../../../support/redis-nodes.ts";
import { ringhold } from "../../../support/run-command.ts";

const KEY = "s3cret";
const PATIENT = { timeout: 20_000 };
const never = (): Promise<never> => new Promise(() => {});

let node: EmbeddedNode;
let cache: Cache;

beforeAll(async () => {
  node = await start();
  cache = await connect(node.url, PATIENT);
  await cache.set(KEY, "text");
});
afterAll(async () => {
  await cache.close();
  await stopNodes();
});

async function awaitingFunction(call: () => Promise<unknown>): Promise<CacheError> {
  try {
    await call();
  } catch (error) {
    return error as CacheError;
  }
  throw new Error("The call has succeeded");
}

function expectDescribed(error: CacheError, operation: string, key: string | undefined): void {
  expect(error).toBeInstanceOf(CacheError);
  expect([error.details.operation, error.details.key]).toEqual([operation, key]);
  expect(error.stack).toContain("awaitingFunction");
  expect(inspect(error, { depth: null }) + JSON.stringify(error)).not.toContain(KEY);
}

type Case = [operation: string, key: string | undefined, call: (cache: Cache) => Promise<unknown>];

describe("A failed call's error has its operation, its key and its caller", () => {
  const signal = new AbortController().signal;

  test.each<Case>([
    ["get", `v:${KEY}`, (view) => view.get(KEY)],
    ["get", `v:${KEY}`, (view) => view.get(KEY, { signal })],
    ["getEntry", `v:${KEY}`, (view) => view.getEntry(KEY)],
    ["has", `v:${KEY}`, (view) => view.has(KEY)],
    [
      "getOrSetMany",
      undefined,
      (view) =>
        view.getOrSetMany(
          [KEY],
          byKey(() => [1]),
        ),
    ],
    ["getOrSet", `v:${KEY}`, (view) => view.getOrSet(KEY, () => 1)],
    ["set", `v:${KEY}`, (view) => view.set(KEY, 1)],
    ["set", `v:${KEY}`, (view) => view.set(KEY, 1, { signal })],
    ["set", `v:${KEY}`, (view) => view.set(KEY, 1, { keepTtl: true })],
    ["increment", `v:${KEY}`, (view) => view.increment(KEY)],
    ["delete", `v:${KEY}`, (view) => view.delete(KEY)],
    ["lock", `v:${KEY}`, (view) => view.lock(KEY)],
    ["hash.set", `v:${KEY}`, (view) => view.hash(KEY).set("field", 1)],
    ["getMany", undefined, (view) => view.getMany([KEY])],
    ["invalidateTags", undefined, (view) => view.invalidateTags("tag")],
    ["keys", undefined, (view) => view.keys().next()],
  ])("for %s on a closed cache", async (operation, key, call) => {
    const closed = await connect(node.url, PATIENT);
    await closed.close();

    expectDescribed(await awaitingFunction(() => call(closed.view("v:"))), operation, key);
  });

  test.each<[string, ...Case]>([
    ["is no number", "increment", KEY, () => cache.increment(KEY)],
    ["is no hash", "hash.get", KEY, () => cache.hash(KEY).get("field")],
    ["is too large", "set", KEY, () => cache.set(KEY, "x".repeat(2 ** 24))],
    ["has a function", "set", KEY, () => cache.set(KEY, { a: [() => 1] })],
    ["has a function", "setMany", undefined, () => cache.setMany([[KEY, { a: [() => 1] }]])],
    ["has an invalid key", "get", `${KEY}\ud800`, () => cache.get(`${KEY}\ud800`)],
    ["is no number", "transaction", KEY, () => cache.transaction((tx) => tx.increment(KEY))],
    ["loads too long", "getOrSet", `${KEY}1`, () => cache.getOrSet(`${KEY}1`, never, { loadTimeout: 1 })],
    ["is locked", "lock", KEY, () => cache.lock(KEY).then(async () => await cache.lock(KEY))],
  ])("when the entry %s in %s", async (_, operation, key, call) => {
    expectDescribed(await awaitingFunction(() => call(cache)), operation, key);
  });

  test("for each of several calls that fail together", async () => {
    await using lost = await connect(await closedAddress(), { lazy: true, timeout: 50 });
    const keys = [`${KEY}1`, `${KEY}2`];

    const errors = await Promise.all(keys.map((key) => awaitingFunction(() => lost.increment(key))));

    for (const [index, error] of errors.entries()) expectDescribed(error, "increment", keys[index]);
  });
});

test("set rejects a bad argument with a stack that shows a caller that does not await", async () => {
  const error = await new Promise<Error>((resolve) => {
    setImmediate(function plainFunction() {
      cache.set("", 1).catch(resolve);
    });
  });

  expect(error.stack).toContain("plainFunction");
});

test.each<[string, (error: CacheError) => Promise<unknown>]>([
  ["a loader throws", (error) => cache.getOrSet("absent", () => Promise.reject(error))],
  ["a transaction throws", (error) => cache.transaction(() => Promise.reject(error))],
  ["aborts a get", (error) => cache.get(KEY, { signal: AbortSignal.abort(error) })],
  ["aborts a delete", (error) => cache.delete(KEY, { signal: AbortSignal.abort(error) })],
])("A CacheError that %s reaches the caller unchanged", async (_, call) => {
  const error = new CacheError("ERR_LOCKED", "The application's own");

  expect(await awaitingFunction(() => call(error))).toBe(error);
  expect(error.details).toEqual({});
});

test("described names the call but captures no stack when the call was shed", () => {
  const options = { details: { retryAfterMs: 100 }, applied: "no" } as const;
  const refusal = new CacheError("ERR_OVERLOADED", "Too many calls", options);

  const error = described(refusal, { operation: "set", key: KEY }) as CacheError;

  expect(error).toMatchObject({ applied: "no", details: { operation: "set", key: KEY, retryAfterMs: 100 } });
  expect(error.stack).not.toMatch(/\n\s+at /);
});

test("described removes the key from a node's refusal, which adapters print in warnings", () => {
  const refusal = new CacheError("ERR_FORBIDDEN", `User app may not read ${JSON.stringify(`"${KEY}`)}`);

  expect(described(refusal, { operation: "get", key: KEY })).toMatchObject({
    message: "User app may not read this key",
    details: { key: KEY },
  });
});

test("ringhold lock names a held lock, which the SDK names only in details.key and details.name", async () => {
  await using _held = await cache.lock("nightly");

  const { details, stack } = await awaitingFunction(() => cache.lock("nightly"));
  const { stderr } = await ringhold([
    "lock",
    "nightly",
    "--server",
    node.url,
    "--timeout",
    "20s",
    "--",
    "true",
  ]);

  expect([details.operation, details.key, details.name]).toEqual(["lock", "nightly", "nightly"]);
  expect(inspect(details)).not.toContain("nightly");
  expect(stack).not.toContain("lock nightly");
  expect(stderr).toContain("The lock nightly is already held");
});
