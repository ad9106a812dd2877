import dns from "node:dns";
import { expect, onTestFinished, test, vi } from "vitest";
import * as probe from "../../../../src/io/network/lookup-probe.ts";
import { sharedLookup } from "../../../../src/io/network/shared-lookup.ts";
import * as clock from "../../../../src/io/time/clock.ts";
import * as timers from "../../../../src/io/time/real-timers.ts";
import { lookUp } from "../../../../src/server/links/dns.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

/** Replaces the clock, and the name server by one that answers on request. */
function nameServer(isPrompt = (_name: string): boolean => true) {
  const queries: ((error: Error | null, found: unknown) => void)[] = [];
  const server = {
    nowMs: 0,
    queries,
    async answer(index: number, address?: string): Promise<void> {
      queries[index]!(address === undefined ? new Error("EAI_AGAIN") : null, [{ address, family: 4 }]);
      await new Promise(setImmediate);
    },
    async dial(name: string, callback = (): void => {}): Promise<void> {
      sharedLookup(name, { all: true }, callback);
      await new Promise(setImmediate);
    },
  };
  onTestFinished(async () => {
    for (const index of queries.keys()) await server.answer(index);
    vi.restoreAllMocks();
  });
  vi.spyOn(probe, "isLookupPrompt").mockImplementation(async (name) => isPrompt(name));
  vi.spyOn(clock, "monotonicMs").mockImplementation(() => server.nowMs);
  vi.spyOn(dns, "lookup").mockImplementation(((_name: string, _options: unknown, done: never) =>
    queries.push(done)) as never);
  return server;
}

test("sharedLookup asks again, and answers all its callers, each time that a query is lost", async () => {
  const server = nameServer();
  const callback = vi.fn();

  for (server.nowMs of [0, 1_000, 1_900]) await server.dial("lost.test", callback);
  await server.answer(1, "10.0.0.1");
  await server.answer(0);
  for (server.nowMs of [10_000, 11_900]) await server.dial("lost.test", callback);
  await server.answer(3, "10.0.0.1");

  expect([server.queries.length, callback.mock.calls.length]).toEqual([4, 5]);
});

test("sharedLookup repeats only one query in a minute when the probe is wrong", async () => {
  const server = nameServer();
  const dialUntil = async (endMs: number): Promise<void> => {
    for (; server.nowMs < endMs; server.nowMs += 500) await server.dial("other-source.test");
  };

  await dialUntil(10_000);
  expect(server.queries).toHaveLength(2);
  await server.answer(0);
  await server.answer(1);
  await dialUntil(60_000);

  expect(server.queries).toHaveLength(3);
});

test("sharedLookup runs one query at a time, in turn, for all names whose server is silent", async () => {
  const server = nameServer(() => false);
  const names = ["a.test", "b.test", "c.test"];

  for (; server.nowMs < 10_000; server.nowMs += 500) for (const name of names) await server.dial(name);

  for (const index of names.keys()) {
    expect(vi.mocked(dns.lookup).mock.calls.map(([name]) => name)).toEqual(names.slice(0, index + 1));
    await server.answer(index);
  }
});

test("lookUp does not wait for a silent name when its own is answered promptly", async () => {
  const server = nameServer((name) => name === "healthy.test");
  await server.dial("silent.test");

  const found = lookUp("healthy.test");
  await vi.waitFor(() => server.answer(1, "10.0.0.1"));

  expect(await found).toEqual(["10.0.0.1"]);
});

test("lookUp returns a slow answer only once, because each result counts as evidence", async () => {
  const server = nameServer();
  const first = lookUp("slow.test");
  server.nowMs = 1_200;
  await server.answer(0, "10.0.0.1");

  const second = lookUp("slow.test");

  expect(server.queries).toHaveLength(2);
  await server.answer(1, "10.0.0.2");
  expect([await first, await second]).toEqual([["10.0.0.1"], ["10.0.0.2"]]);
});

test("lookUp waits for its turn behind slow queries, but not behind a silent one", async () => {
  const server = nameServer(() => false);
  vi.spyOn(timers, "setTimeout");
  const passTo = (nowMs: number): void => {
    server.nowMs = nowMs;
    for (const [callback] of vi.mocked(timers.setTimeout).mock.calls.splice(0)) callback();
  };
  const results = Promise.allSettled(["1", "2", "3", "4"].map((name) => lookUp(`${name}.turn.test`)));

  for (const index of [0, 1]) {
    passTo(1_500 * (index + 1));
    await server.answer(index, "10.0.0.1");
  }
  passTo(5_000);

  expect((await results).map(({ status }) => status)).toEqual([
    "fulfilled",
    "fulfilled",
    "rejected",
    "rejected",
  ]);
});

test("lookUp returns an answer that came too late for the previous call", {
  skip: IS_QUICK_TIER,
}, async () => {
  const server = nameServer();
  const first = lookUp("late.test");
  server.nowMs = 3_000;
  await expect(first).rejects.toThrow("timed out");
  await server.answer(0, "10.0.0.1");

  expect(await lookUp("late.test")).toEqual(["10.0.0.1"]);
  expect(server.queries).toHaveLength(1);
});
