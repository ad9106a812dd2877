// Which processes of one application share its local cache: environments, test runs and platforms.
// @module-tag linux

import { expect, test, vi } from "vitest";
import { Application, type Variables } from "../../../support/application.ts";
import { COMMAND } from "../../../support/ensure-built.ts";

test.for([
  ["production", "staging", false],
  ["development", "production", false],
  ["", "staging", false],
  ["staging", "staging", true],
  ["production", "", true],
  ["", "development", true],
] as const)(
  "createCache under NODE_ENV=%j and then %j shares the keys: %s",
  async ([one, other, isShared], context) => {
    const app = new Application(context);
    const first = await app.repl({ NODE_ENV: one });
    await first.run('cache.set("key", 1)');

    const second = await app.repl({ NODE_ENV: other });

    expect([await second.run('cache.has("key")'), second.output.includes("Warning")]).toEqual([
      isShared,
      false,
    ]);
  },
);

test("createCache finds its environment's cache when an earlier environment has ended", async (context) => {
  const app = new Application(context);
  const production = await app.repl({ NODE_ENV: "production" });
  const hosts = app.hosts();
  await (await app.repl({ NODE_ENV: "staging" })).run('cache.set("key", 1)');
  await production.end("SIGKILL");
  for (const pid of hosts) process.kill(pid, "SIGKILL");
  await vi.waitUntil(() => !app.hosts().some((pid) => hosts.includes(pid)));

  const later = await app.repl({ NODE_ENV: "staging" });

  expect(await later.run('cache.get("key")')).toBe(1);
});

test("ringhold get asks for NODE_ENV when two environments have a local cache", async (context) => {
  const app = new Application(context);
  for (const NODE_ENV of ["production", "staging"])
    await (await app.repl({ NODE_ENV })).run('cache.set("key", process.env.NODE_ENV)');
  const get = async (variables: Variables) => {
    const command = app.start([COMMAND, "get", "key", "--timeout", "30s"], variables);
    return [await command.ended, command.output];
  };

  expect(await get({})).toEqual([2, expect.stringContaining("set NODE_ENV to production or staging")]);
  expect(await get({ NODE_ENV: "staging" })).toEqual([0, "staging\n"]);
});

test("createCache refuses a local cache on Heroku, and starts no node", async (context) => {
  const app = new Application(context);

  await expect(app.repl({ DYNO: "web.1" })).rejects.toThrow("Cannot use a local cache on Heroku");

  expect(app.hosts()).toEqual([]);
});
