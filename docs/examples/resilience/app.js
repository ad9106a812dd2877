// An Express application that caches a query and counts page views. It knows nothing of its test.

const { once } = require("node:events");
const express = require("express");
const { createCache } = require("ringhold");

exports.startApp = async function startApp() {
  const cache = await createCache();
  const app = express();
  let queries = 0;

  app.get("/", async (_request, response) => {
    // Without a cache, `getOrSet` runs its query, and the page goes without a count.
    const product = await cache.getOrSet("product", async () => ({ query: ++queries }), { ttl: "1h" });
    const views = await cache.increment("views").catch(() => null);
    response.json({ ...product, views });
  });

  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}/`,
    close: () => Promise.all([once(server.close(), "close"), cache.close()]),
  };
};
