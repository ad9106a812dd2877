// Runs docs/examples/tenants with the packed package and the default timeout, through a node kill.
// @module-tag linux

import { spawn } from "node:child_process";
import { once } from "node:events";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../../src/testing/index.ts";
import { Examples } from "../parallel/package/install.ts";

const REQUESTS_MAX = 200;

interface Product {
  readonly id: string;
  readonly shop: string;
  readonly price: number;
}

const examples = new Examples();
afterAll(() => examples.remove());

test("the API limits each shop exactly, and serves no old price or other shop's product, when a node is killed", async () => {
  const cwd = await examples.install("tenants");
  const cluster = await startCluster({ nodes: 3 });
  onTestFinished(() => cluster.stop());
  const env = { ...cluster.env, PORT: "0" };
  const app = spawn(process.execPath, ["app.js"], { cwd, env, stdio: ["ignore", "pipe", "inherit"] });
  onTestFinished(() => void app.kill("SIGKILL"));
  const url = String(await once(app.stdout, "data")).trim();
  const send = (key: string, path: string, method = "GET") =>
    fetch(url + path, { method, headers: { authorization: `Bearer ${key}` } });
  const page = (from: number) =>
    `/products?${Array.from({ length: 20 }, (_, n) => `id=${from + n}`).join("&")}`;
  const cache = await cluster.connect();
  const [owner] = cache.namespace("shop-1").locate("requests").replicas;
  const neighbours = (await (await send("key-12", page(82))).json()) as unknown[];
  await expect.poll(() => cache.namespace("shop-12").view("product:").size(), { timeout: 10_000 }).toBe(19);
  let [served, price] = [0, 10];
  let killed: Promise<unknown> | undefined;
  const visit = async (): Promise<void> => {
    for (let count = 0; ; count++) {
      const [least, isWrite, from] = [price, count % 10 === 9, 1 + (served % 30)];
      const response = await (isWrite ? send("key-1", "/raise-prices", "POST") : send("key-1", page(from)));
      if (response.status === 429) return;
      expect(response.status).toBe(isWrite ? 204 : 200);
      if (++served === REQUESTS_MAX / 4) killed = cluster.kill(owner!);
      if (served > REQUESTS_MAX / 2) await killed;
      if (isWrite) price++;
      else {
        const products = (await response.json()) as Product[];
        expect(products).toMatchObject(
          Array.from({ length: 20 }, (_, n) => ({ id: `${from + n}`, shop: "shop-1" })),
        );
        expect(Math.min(...products.map((product) => product.price))).toBeGreaterThanOrEqual(least);
      }
    }
  };

  await Promise.all([visit(), visit(), visit(), visit()]);

  expect([served, price > 20, neighbours.at(-1)]).toEqual([REQUESTS_MAX, true, null]);
  // Equal query numbers show that these come from the cache.
  expect(await (await send("key-12", page(82))).json()).toEqual(neighbours);
}, 120_000);
