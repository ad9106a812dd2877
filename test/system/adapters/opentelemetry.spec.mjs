// Checks what the OpenTelemetry SDK receives from an instrumented cache.

import { AsyncLocalStorage } from "node:async_hooks";
import { inspect } from "node:util";
import { context, metrics, ROOT_CONTEXT, trace } from "@opentelemetry/api";
import {
  AggregationTemporality,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from "@opentelemetry/sdk-metrics";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { connect } from "ringhold";
import { instrument } from "ringhold/opentelemetry";
import { afterAll, beforeEach, expect, test } from "vitest";

const storage = new AsyncLocalStorage();
/** A context manager like that of OpenTelemetry's Node SDK: the active span propagates to async calls. */
const manager = {
  active: () => storage.getStore() ?? ROOT_CONTEXT,
  with: (present, run, self, ...args) => storage.run(present, () => run.call(self, ...args)),
  bind:
    (present, run) =>
    (...args) =>
      storage.run(present, () => run(...args)),
  enable: () => manager,
  disable: () => manager,
};
context.setGlobalContextManager(manager);
// As in a module that exports its cache, this runs before the SDK has started.
const cache = instrument(await connect(process.env.RINGHOLD_URL));
await cache.has("before the start");
const spans = new InMemorySpanExporter();
trace.setGlobalTracerProvider(
  new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter: spans })] }),
);
const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
const reader = new PeriodicExportingMetricReader({ exporter, exportIntervalMillis: 3_600_000 });
metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));

afterAll(() => cache.close());
beforeEach(() => spans.reset());
const told = () => spans.getFinishedSpans().map(({ name, attributes }) => ({ name, ...attributes }));

test("Calls are spans, of views too, without keys and values", async () => {
  const users = cache.view("user:");
  await users.set("1", { name: "Ada" });
  await cache.get("user:1");
  await cache.get("user:none");
  await cache.getMany(["user:1", "user:2"]);
  cache.stats();

  const call = (name, rest) => ({
    ...{ name, "db.system.name": "ringhold", "db.operation.name": name, ...rest },
  });
  expect(told()).toEqual([
    call("set"),
    call("get", { "ringhold.hit": true }),
    call("get", { "ringhold.hit": false }),
    call("getMany", { "db.operation.batch.size": 2 }),
  ]);
  expect(JSON.stringify(told())).not.toMatch(/Ada|user/);
});

test("instrument records a span for publish, lock and each call of a collection", async () => {
  const view = cache.namespace("spans").view("spans:");
  await view.hash("hash").set("name", "Ada");
  expect(await view.hash("hash").get("name")).toBe("Ada");
  await view.setOf("set").add("ada");
  await view.sortedSet("scores").range();
  await view.publish("news", "hello");
  await (await view.lock("job")).release();

  expect(
    told()
      .map(({ name }) => name)
      .join(" "),
  ).toBe("hash.set hash.get setOf.add sortedSet.range publish lock");
});

test("getOrSet makes the span of a shared load a child of its own", async () => {
  await cache.delete("loaded");
  const load = () => {
    trace.getTracer("test").startSpan("query").end();
    return "row";
  };

  await Promise.all([1, 2].map(() => cache.getOrSet("loaded", load)));

  const finished = spans.getFinishedSpans();
  const [query, ...others] = finished.filter(({ name }) => name === "query");
  expect(others).toEqual([]);
  const callers = finished.filter(({ name }) => name === "getOrSet").map((span) => span.spanContext().spanId);
  expect(callers).toHaveLength(2);
  expect(callers).toContain(query.parentSpanContext.spanId);
});

test("getOrSet reports a miss for all callers that wait for a load, and a hit afterwards", async () => {
  const get = () => cache.getOrSet("hit-or-miss", () => 1);

  await Promise.all([get(), get()]);
  await get();
  await get();

  expect(told().map((span) => span["ringhold.hit"])).toEqual([false, false, true, true]);
});

test("getOrSetMany reports a hit only if all keys hit, and its load runs inside its span", async () => {
  const load = (keys, { signal }) => {
    trace.getTracer("test").startSpan("query").end();
    return new Map(keys.map((key) => [key, signal.aborted]));
  };

  await cache.set("list:1", true);
  spans.reset();
  await cache.getOrSetMany(["list:1", "list:2"], load);
  await cache.getOrSetMany(["list:1", "list:2"], load);

  const list = { name: "getOrSetMany", "db.operation.batch.size": 2 };
  expect(told()).toMatchObject([
    { name: "query" },
    { ...list, "ringhold.hit": false },
    { ...list, "ringhold.hit": true },
  ]);
  const [query, first] = spans.getFinishedSpans();
  expect(query.parentSpanContext.spanId).toBe(first.spanContext().spanId);
});

test("A transaction is one span, whatever it changes", async () => {
  await cache.transaction((tx) => Promise.all([tx.set("from", 1), tx.set("to", 2)]));

  expect(told().map(({ name }) => name)).toEqual(["transaction"]);
});

test("Errors have their code, and stay what they are", async () => {
  await cache.set("text", "no number");

  await expect(cache.increment("text")).rejects.toMatchObject({ code: "ERR_NOT_A_NUMBER" });

  expect(told()[1]).toMatchObject({ name: "increment", "error.type": "ERR_NOT_A_NUMBER" });
  expect(spans.getFinishedSpans()[1].status.code).toBe(2);
});

test.each([
  ["the cache", () => cache.get("ada@example.com\ud800"), "ERR_INVALID_ARGUMENT"],
  [
    "a load",
    () => cache.getOrSet("a", () => Promise.reject(new RangeError("No ada@example.com"))),
    "RangeError",
  ],
  ["a transaction", () => cache.transaction(() => Promise.reject("ada@example.com")), "_OTHER"],
])("The message and details of an error of %s are not exported", async (_source, call, type) => {
  expect(inspect(await call().catch((error) => error), { showHidden: true })).toContain("ada@example.com");

  const [{ status, attributes, events }] = spans.getFinishedSpans();
  expect(status).toEqual({ code: 2, message: type });
  expect(JSON.stringify([attributes, events])).not.toContain("ada");
});

test("The durations are counted by call", async () => {
  await cache.has("a");
  await reader.forceFlush();

  const [{ descriptor, dataPoints }] = exporter.getMetrics().at(-1).scopeMetrics[0].metrics;
  expect(descriptor).toMatchObject({ name: "db.client.operation.duration", unit: "s" });
  const point = dataPoints.find(({ attributes }) => attributes["db.operation.name"] === "has");
  expect(point.value.count).toBe(1);
  expect(point.value.sum).toBeLessThan(10);
});
