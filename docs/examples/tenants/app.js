// An API for several shops. Each has its own cached products and its own rate limit.

import { createServer } from "node:http";
import { createCache } from "ringhold";
import { raisePrices, selectProducts, shopOf } from "./database.js";

const REQUESTS = { limit: 200, per: "24h" };
const PAGE_SIZE_MAX = 200;

const cache = await createCache();

async function answer(request) {
  const shop = shopOf(request.headers.authorization);
  if (shop === undefined) return { status: 401 };
  const tenant = cache.namespace(shop);

  // Without a cache, the API goes on without a limit.
  const { allowed, retryAfterMs } = await tenant
    .rateLimit("requests", REQUESTS)
    .catch(() => ({ allowed: true }));
  if (!allowed) return { status: 429, headers: { "retry-after": Math.ceil(retryAfterMs / 1000) } };

  const { pathname, searchParams } = new URL(request.url, "http://localhost");
  if (request.method === "GET" && pathname === "/products") {
    const ids = searchParams.getAll("id");
    if (ids.length > PAGE_SIZE_MAX || !ids.every((id) => /^\d{1,9}$/.test(id))) return { status: 400 };
    const products = tenant.view("product:", { ttl: "10m", tags: ["products"] });
    const rows = await products.getOrSetMany(ids, (missing) => selectProducts(shop, missing), {
      emptyFor: "1m",
    });
    return { status: 200, body: rows };
  }
  if (request.method === "POST" && pathname === "/raise-prices") {
    // Change the database first. The other shops keep their cached products.
    await raisePrices(shop);
    await tenant.invalidateTags("products");
    return { status: 204 };
  }
  return { status: 404 };
}

const server = createServer(async (request, response) => {
  const { status, headers, body } = await answer(request).catch((error) => {
    console.error(error);
    return { status: 500 };
  });
  response.writeHead(status, { "content-type": "application/json", ...headers }).end(JSON.stringify(body));
});
server.listen(process.env.PORT ?? 3000, "127.0.0.1", () =>
  console.log(`http://127.0.0.1:${server.address().port}`),
);
