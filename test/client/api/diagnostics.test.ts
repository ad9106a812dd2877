import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { afterEach, expect, test } from "vitest";
import { connect } from "../../../src/client/api/cache.ts";
import { FakeCluster } from "../fake-node.ts";

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

interface News {
  readonly operation: string;
  readonly key?: string;
  readonly result?: unknown;
  readonly error?: { readonly code: string };
}

test("Cache tells Node's diagnostics channels of each call: its start, its end, its error", async () => {
  const cluster = await FakeCluster.start();
  undo.push(() => cluster.stop());
  const cache = await connect(cluster.url, { timeout: 20_000, connectTimeout: 20_000 });
  undo.push(() => cache.close());
  await cache.set("before", 1);
  const heard: string[] = [];
  for (const event of ["start", "asyncEnd", "error"]) {
    const name = `tracing:ringhold:call:${event}`;
    const listen = (message: unknown) => {
      const { operation, key, result, error } = message as News;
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
