// An application with sessions and a rate limit runs on two servers while a cache node is killed. Its
// visitors must see no errors, and the rate limit must not allow extra requests.

import { once } from "node:events";
import express from "express";
import { rateLimit } from "express-rate-limit";
import session from "express-session";
import { connect } from "ringhold";
import { RingholdStore } from "ringhold/express-session";
import { RateLimitStore } from "ringhold/rate-limit";
import { afterAll, expect, test, vi } from "vitest";
import { cluster } from "./support.mjs";

const LIMIT = 2000;
const undo = [];
/** The errors that the application would have shown to its visitors. */
const errors = [];
afterAll(async () => {
  for (const step of undo.reverse()) await step();
});

async function start() {
  // A long timeout: all processes share a few cores, so a node may wait a second for CPU time.
  const cache = await connect(process.env.RINGHOLD_URL, { timeout: 10_000 });
  undo.push(() => cache.close());
  const app = express();
  const limit = new RateLimitStore({ cache, prefix: "fault-limit:" });
  app.get(
    "/limited",
    rateLimit({ windowMs: 600_000, limit: LIMIT, store: limit, validate: false, keyGenerator: () => "one" }),
    (_request, response) => response.send("hello"),
  );
  const store = new RingholdStore({ cache, prefix: "fault:" });
  app.use(session({ store, secret: "secret", resave: false, saveUninitialized: false }));
  app.get("/visit", (request, response) => {
    request.session.visits = (request.session.visits ?? 0) + 1;
    response.json(request.session.visits);
  });
  app.use((error, _request, response, _next) => {
    errors.push(error);
    response.sendStatus(500);
  });
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  undo.push(() => server.close());
  return `http://127.0.0.1:${server.address().port}`;
}

test("Sessions and limits stay right while a node dies", async () => {
  const cache = await connect(process.env.RINGHOLD_URL);
  undo.push(() => cache.close());
  const urls = [await start(), await start()];
  let isOver = false;

  async function visit() {
    let cookie = "";
    let visits = 0;
    while (!isOver || visits < 20) {
      const response = await fetch(`${urls[visits % 2]}/visit`, { headers: { cookie } });
      expect(response.status).toBe(200);
      expect(await response.json()).toBe(++visits);
      cookie = response.headers.getSetCookie()[0]?.split(";")[0] ?? cookie;
    }
  }

  const statuses = [];
  async function call(index) {
    while (!isOver || statuses.length < LIMIT + 50)
      statuses.push((await fetch(`${urls[index % 2]}/limited`)).status);
  }

  const passed = () => statuses.filter((status) => status === 200).length;

  const callers = [visit(), visit(), visit(), call(0), call(1), call(2), call(3)];
  // Kill the node that owns the rate limit's counter.
  const [owner] = cache.locate("fault-limit:one").replicas;
  await cluster("kill", owner);
  expect(passed()).toBeLessThan(LIMIT);
  await vi.waitFor(() => expect(passed()).toBe(LIMIT), 60_000);
  await cluster("restart", owner);
  isOver = true;
  await Promise.all(callers);

  expect(errors).toEqual([]);
  expect(new Set(statuses)).toEqual(new Set([200, 429]));
  expect(passed()).toBe(LIMIT);
}, 120_000);
