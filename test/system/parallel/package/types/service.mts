// A small shop that uses every call of docs/sdk.md and docs/loading.md, in strict TypeScript without a cast.

import { subscribe } from "node:diagnostics_channel";
import {
  type Cache,
  CacheError,
  type CollectionValue,
  connect,
  createCache,
  loaded,
  startNode,
} from "ringhold";

interface Product {
  id: string;
  price: number;
}

interface Customer {
  name: string;
  visits: number;
}

declare const db: {
  product(id: string, options: { signal: AbortSignal }): Promise<Product | undefined>;
  products(): Promise<Product[]>;
  rates(): Promise<{ rates: Record<string, number>; maxAgeSeconds: number }>;
};

export class Shop {
  readonly #cache: Cache;
  readonly #products: Cache<Product>;
  readonly #stock: Cache<number>;

  constructor(cache: Cache) {
    this.#cache = cache;
    this.#products = cache.view<Product>("product:", { ttl: "10m", tags: ["products"], near: true });
    this.#stock = cache.view<number>("stock:", { pinned: true });
  }

  async warm(signal?: AbortSignal): Promise<void> {
    const all = await db.products();
    await this.#products.setMany(
      all.map((product) => [product.id, product]),
      { signal },
    );
    await this.#stock.setMany(all.map(({ id }) => ({ key: id, value: 10, ttl: "1d" })));
    await this.#stock.setMany(Object.fromEntries(all.map(({ id }) => [id, 10])));
  }

  async price(id: string, currency: string): Promise<number | undefined> {
    const product = await this.#products.getOrSet(id, ({ key, signal }) => db.product(key, { signal }), {
      staleFor: "1h",
      emptyFor: "10s",
      loadTimeout: "2s",
      onError: (error, { key }) => console.error(key, error),
    });
    const rates = await this.#cache.getOrSet("rates", async ({ signal }) => {
      signal.throwIfAborted();
      const answer = await db.rates();
      return loaded(answer.rates, { ttl: answer.maxAgeSeconds * 1000 });
    });
    return product && product.price * (rates[currency] ?? 1);
  }

  async total(ids: readonly string[]): Promise<number> {
    const products = await this.#products.getMany(ids, { readFrom: "nearest" });
    return products.reduce((sum, product) => sum + (product?.price ?? 0), 0);
  }

  async sell(id: string): Promise<boolean> {
    const entry = await this.#stock.getEntry(id, { read: "quorum" });
    if (entry === undefined || entry.value === 0) return false;
    if (entry.value === 1) return this.#stock.delete(id, { ifVersion: entry.version });
    return this.#stock.set(id, entry.value - 1, { ifVersion: entry.version, keepTtl: true, write: "all" });
  }

  async retryAfterMs(name: string): Promise<number> {
    try {
      const { value, expiresAt = 0 } = await this.#cache.increment(`rate:${name}`, 1, {
        ttl: "1m",
        withExpiry: true,
      });
      return value > 100 ? expiresAt - Date.now() : 0;
    } catch (error) {
      if (!(error instanceof CacheError) || error.code !== "ERR_OVERLOADED" || error.applied === "maybe")
        throw error;
      return Number(error.details.retryAfterMs);
    }
  }

  async logIn(code: string): Promise<string | undefined> {
    const name = await this.#cache.take<string>(`code:${code}`);
    if (name === undefined || (await this.#cache.has(`banned:${name}`))) return undefined;
    if (!(await this.#cache.touch(`session:${name}`, "30m")))
      await this.#cache.set<{ name: string }>(`session:${name}`, { name }, { ifAbsent: true, ttl: "30m" });
    await this.#cache.increment("logins");
    return (await this.#cache.get<{ name: string }>(`session:${name}`))?.name;
  }

  async visit(name: string): Promise<string[]> {
    const customer = this.#cache.hash<Customer>(`customer:${name}`, { ttl: "1h" });
    await customer.set({ name });
    await customer.set("visits", (await customer.get("visits")) ?? 0);
    await customer.increment("visits");
    const { visits = 0 } = await customer.getAll();
    if ((await customer.size()) > 1) await customer.delete(["name"]);

    const online = this.#cache.setOf("online");
    await ((await online.has(name)) ? online.delete(name) : online.add([name]));

    const scores = this.#cache.sortedSet("scores");
    await scores.add(name, visits + (await online.size()));
    await scores.add((await online.members()).map((member) => ({ member, score: 0 })));
    await scores.increment(
      name,
      ((await scores.score(name)) ?? 0) + ((await scores.rank(name)) ?? (await scores.size())),
    );
    await scores.delete((await scores.rangeByScore(-Infinity, 0, { limit: 10 })).map(({ member }) => member));
    const whole = await this.#cache.get<CollectionValue>("scores");
    if (whole?.type === "sortedSet") await this.#cache.set("scores:yesterday", whole);
    return (await scores.range(0, 9, { reverse: true })).map(({ member }) => member);
  }

  async announceChanges(signal: AbortSignal): Promise<void> {
    await using events = this.#products.watch({ prefix: "" }, { signal });
    await events.ready;
    for await (const { type, key } of events)
      if (type !== "gap") await this.#cache.publish("changes", { key });
  }

  async *changes(): AsyncGenerator<string> {
    for await (const { key } of this.#cache.subscribe<{ key: string }>("changes", { onGap: () => {} }))
      yield key;
  }

  async reset(): Promise<number> {
    const keys: string[] = [];
    for await (const key of this.#cache.keys({ prefix: "session:" })) keys.push(key);
    await Promise.all([
      this.#cache.deleteMany(keys),
      this.#cache.invalidateTags(["products"]),
      this.#stock.clear(),
    ]);
    return this.#cache.size();
  }

  async health(): Promise<string> {
    const { hitRatio, near } = this.#cache.stats();
    const members = this.#cache.topology().members.map(({ id }) => id);
    return [
      await this.#cache.ping(),
      hitRatio,
      near?.bytes,
      members,
      this.#cache.locate("rates").replicas,
    ].join();
  }
}

subscribe("tracing:ringhold:call:asyncEnd", (call) => console.log(call));

const pending: Promise<void>[] = [];
await using node = await startNode({ listen: "127.0.0.1:0", join: process.env.SEEDS, logger: console });
await using remote = await connect(node.url, {
  secret: process.env.SECRET,
  near: { memory: "64mb", staleFor: 500 },
  waitUntil: (work) => pending.push(work),
});
const local = await createCache({ ttl: "1h", node: { memory: process.env.MEMORY ?? "512mb" } });
for (const cache of [local, remote, node.cache()]) await new Shop(cache).warm();
if (node.status().isSafe) await node.leave();
await Promise.all([local.close(), node.stop()]);
