import dns from "node:dns";
import { afterEach, expect, test, vi } from "vitest";
import { sharedLookup } from "../../../../src/io/network/shared-lookup.ts";
import * as clock from "../../../../src/io/time/clock.ts";
import { lookUp } from "../../../../src/server/links/dns.ts";

afterEach(() => vi.restoreAllMocks());

/** Replaces the clock, and the name server by one that answers on request. */
function nameServer() {
  const queries: ((error: Error | null, found: unknown) => void)[] = [];
  const server = {
    nowMs: 0,
    queries,
    async answer(index: number, address?: string): Promise<void> {
      queries[index]!(address === undefined ? new Error("EAI_AGAIN") : null, [{ address, family: 4 }]);
      await new Promise(setImmediate);
    },
  };
  vi.spyOn(clock, "monotonicMs").mockImplementation(() => server.nowMs);
  vi.spyOn(dns, "lookup").mockImplementation(((_name: string, _options: unknown, done: never) =>
    queries.push(done)) as never);
  return server;
}

test("sharedLookup asks again, and answers all its callers, each time that a query is lost", async () => {
  const server = nameServer();
  const callback = vi.fn();

  for (server.nowMs of [0, 1_000, 1_900]) sharedLookup("lost.test", { all: true }, callback);
  await server.answer(1, "10.0.0.1");
  for (server.nowMs of [10_000, 11_900]) sharedLookup("lost.test", { all: true }, callback);
  await server.answer(3, "10.0.0.1");

  expect([server.queries.length, callback.mock.calls.length]).toEqual([4, 5]);
});

test("sharedLookup repeats only one query in a minute when the name server is silent", async () => {
  const server = nameServer();
  const dialUntil = (endMs: number): void => {
    for (; server.nowMs < endMs; server.nowMs += 500) sharedLookup("silent.test", { all: true }, () => {});
  };

  dialUntil(10_000);
  expect(server.queries).toHaveLength(2);
  await server.answer(0);
  await server.answer(1);
  dialUntil(60_000);

  expect(server.queries).toHaveLength(3);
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

test("lookUp returns an answer that came too late for the previous call", async () => {
  const server = nameServer();
  await expect(lookUp("late.test")).rejects.toThrow("timed out");
  server.nowMs = 3_000;
  await server.answer(0, "10.0.0.1");

  expect(await lookUp("late.test")).toEqual(["10.0.0.1"]);
  expect(server.queries).toHaveLength(1);
});
