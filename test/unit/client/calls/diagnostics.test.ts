import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { afterEach, expect, test } from "vitest";
import { connect } from "../../../../src/client/connect.ts";
import { FakeCluster } from "../fake-node.ts";

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

interface Traced {
  readonly operation: string;
  readonly key?: string;
  readonly result?: unknown;
  readonly error?: { readonly code: string };
}

test("Cache publishes the start, the result and the error of a call on the diagnostics channel", async () => {
  const cluster = await FakeCluster.start();
  undo.push(() => cluster.stop());
  const cache = await connect(cluster.url, { timeout: 20_000, connectTimeout: 20_000 });
  undo.push(() => cache.close());
  await cache.set("before", 1);
  const heard: string[] = [];
  for (const event of ["start", "asyncEnd", "error"]) {
    const name = `tracing:ringhold:call:${event}`;
    const listen = (message: unknown) => {
      const { operation, key, result, error } = message as Traced;
      heard.push([event, operation, key, error?.code ?? result].join(" ").trim());
    };
    subscribe(name, listen);
    undo.push(() => unsubscribe(name, listen));
  }

  await cache.view("user:").set("1", "Ada");
  expect(await cache.get("user:1")).toBe("Ada");
  await cache.getMany(["a", "b"]);
  await cache.transaction(() => "done");
  await expect(cache.increment("user:1")).rejects.toMatchObject({ code: "ERR_NOT_A_NUMBER" });

  expect(heard).toEqual([
    ...["start set user:1", "asyncEnd set user:1 true"],
    ...["start get user:1", "asyncEnd get user:1 Ada"],
    ...["start getMany", expect.stringMatching(/^asyncEnd getMany/)],
    ...["start transaction", "asyncEnd transaction  done"],
    ...["start increment user:1", "error increment user:1 ERR_NOT_A_NUMBER"],
    "asyncEnd increment user:1 ERR_NOT_A_NUMBER",
  ]);
});

test("every method of Cache and its collections is traced, unless it sends nothing or has no end", async () => {
  const cluster = await FakeCluster.start();
  undo.push(() => cluster.stop());
  const cache = await connect(cluster.url, { connectTimeout: 20_000 });
  // A closed cache rejects every call, whatever its arguments.
  await cache.close();
  const heard: string[] = [];
  const listen = (message: unknown) =>
    heard.push(`${(message as Traced).operation} ${(message as Traced).key}`);
  subscribe("tracing:ringhold:call:start", listen);
  undo.push(() => unsubscribe("tracing:ringhold:call:start", listen));
  const view = cache.view("v:");
  const targets = {
    "": view,
    "hash.": view.hash("k"),
    "setOf.": view.setOf("k"),
    "sortedSet.": view.sortedSet("k"),
  };
  const local = ["constructor", "view", "stats", "hash", "setOf", "sortedSet", "locate", "topology", "close"];
  const untraced = [...local, "namespace", "keys", "watch", "subscribe", "election"];

  const called: string[] = [];
  for (const [prefix, target] of Object.entries(targets)) {
    for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(target))) {
      if (untraced.includes(name)) continue;
      called.push(`${prefix}${name} v:k`);
      await expect(Reflect.get(target, name).call(target, prefix === "" ? "k" : "member")).rejects.toThrow();
    }
  }

  expect(heard).toEqual(called);
  expect(heard).toEqual(expect.arrayContaining(["publish v:k", "sortedSet.rank v:k"]));
});
