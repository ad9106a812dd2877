// An Express application whose processes share sessions, rate limits and query results.

import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import express from "express";
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import { createCache } from "ringhold";
import { RingholdStore } from "ringhold/express-session";
import { RateLimitStore } from "ringhold/rate-limit";

const { HOST = "127.0.0.1", PORT = 3000, CACHE_TIMEOUT_MS = 1000, SESSION_SECRET } = process.env;
if (!SESSION_SECRET) throw new Error("Set SESSION_SECRET to a random text, the same for all processes");

const cache = await createCache({ timeout: Number(CACHE_TIMEOUT_MS) });
const app = express();

const sessions = session({
  store: new RingholdStore({ cache, prefix: "sess:", pinned: true }),
  secret: SESSION_SECRET,
  resave: false,
  saveUninitialized: false,
});

// Five requests per 15 minutes from each address, whichever processes receive them.
const searchLimit = rateLimit({
  windowMs: 15 * 60_000,
  limit: 5,
  store: new RateLimitStore({ cache, prefix: "rl:search:" }),
  // Let requests through while the cache is unreachable.
  passOnStoreError: true,
});

app.get("/visits", sessions, (request, response) => {
  request.session.visits = (request.session.visits ?? 0) + 1;
  response.json({ visits: request.session.visits, pid: process.pid });
});

app.get("/search", searchLimit, (_request, response) => {
  response.json({ results: [] });
});

app.get("/products/:id", async (request, response) => {
  const { id } = request.params;
  // One process runs the query, and concurrent requests in all processes wait for its result.
  response.json(await cache.getOrSet(`product:${id}`, () => queryProduct(id), { ttl: "1h" }));
});

app.get("/healthz", (_request, response) => {
  response.send("ok");
});

/** Stands for a slow database query. */
async function queryProduct(id) {
  await setTimeout(200);
  return { id, loadedAt: new Date(), loadedBy: process.pid };
}

const server = app.listen(Number(PORT), HOST);
await once(server, "listening");

// PM2 sends SIGINT, and Kubernetes sends SIGTERM.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, shutDown);
process.send?.("ready");

/** Finishes the requests in flight, and then closes the cache. */
async function shutDown() {
  // A slow client must not use up the time that the handover needs.
  await Promise.race([once(server.close(), "close"), setTimeout(5000)]);
  await cache.close();
  process.exit(0);
}
