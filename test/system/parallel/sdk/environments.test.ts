// Which processes of one application share its local cache: environments, folders, test runs and platforms.
// @module-tag linux

import { join } from "node:path";
import { build } from "esbuild";
import { expect, test, vi } from "vitest";
import {
  Application,
  type ApplicationProcess,
  maybeKill,
  type Variables,
} from "../../../support/application.ts";
import { COMMAND } from "../../../support/ensure-built.ts";

const PRODUCTION = { NODE_ENV: "production" };
const DOUBT = /Another local cache.*RINGHOLD_CLUSTER/;

test.for([
  ["production", "staging", false],
  ["development", "production", false],
  ["", "staging", true],
  ["staging", "", true],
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

test("createCache without NODE_ENV is refused when two environments have a local cache", async (context) => {
  const app = new Application(context);
  await Promise.all([app.repl(PRODUCTION), app.repl({ NODE_ENV: "staging" })]);

  await expect(app.repl()).rejects.toThrow("set NODE_ENV to choose one");
});

test("A process without NODE_ENV stays in the environment that it has joined when its node is killed", async (context) => {
  const app = new Application(context);
  const worker = await app.repl();
  await (await app.repl(PRODUCTION)).end("SIGKILL");
  await worker.run('cache.has("key")');
  const hosts = app.hosts();
  for (const pid of hosts) maybeKill(pid);
  await vi.waitUntil(() => !app.hosts().some((pid) => hosts.includes(pid)));

  await worker.run('cache.set("key", 1)');

  expect(await (await app.repl({ NODE_ENV: "staging" })).run('cache.has("key")')).toBe(false);
});

test("createCache reads NODE_ENV at run time in a bundle that has replaced it", async (context) => {
  const app = new Application(context);
  const program = `import { createCache } from "ringhold";
    createCache({ timeout: 20000 }).then((cache) => cache.get("key")).then(console.log);`;
  const define = { "process.env.NODE_ENV": '"production"' };
  const entryPoints = [app.write("job.js", program)];
  await build({
    absWorkingDir: app.folder,
    entryPoints,
    bundle: true,
    minify: true,
    platform: "node",
    define,
    outfile: "job.cjs",
  });
  await (await app.repl({ NODE_ENV: "staging" })).run('cache.set("key", 1)');

  const job = app.start(["job.cjs"], { NODE_ENV: "staging" });

  expect([await job.ended, job.output]).toEqual([0, "1\n"]);
});

test.for([
  ["production", "production", "folder", true],
  ["staging", "staging", "folder", true],
  ["production", "", "folder", true],
  ["", "production", "folder", true],
  ["production", "staging", "folder", false],
  ["development", "development", "folder", false],
  ["", "", "folder", false],
  ["production", "production", "temp folder", true],
  ["development", "", "temp folder", true],
  ["", "production", "temp folder", true],
  ["", "", "temp folder", true],
  ["production", "staging", "temp folder", false],
  ["test", "test", "temp folder", false],
] as const)(
  "createCache under NODE_ENV=%j and then %j in another %s of the package is refused: %s",
  async ([one, other, place, isRefused], context) => {
    const app = new Application(context);
    const release = app.newRelease(context);
    await (await app.repl({ NODE_ENV: one })).run('cache.set("key", 1)');

    const second =
      place === "folder"
        ? release.repl({ NODE_ENV: other })
        : app.repl({ NODE_ENV: other, TMPDIR: release.folder });

    if (isRefused) await expect(second).rejects.toThrow(DOUBT);
    else expect(await (await second).run('cache.has("key")')).toBe(false);
  },
);

test("createCache in production accepts one of two releases that start together, and the other once that has stopped", async (context) => {
  const app = new Application(context);
  const releases = [app, app.newRelease(context)];

  const outcomes = await Promise.allSettled(releases.map((each) => each.repl(PRODUCTION)));

  expect(outcomes.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
  for (const outcome of outcomes) if (outcome.status === "fulfilled") await outcome.value.end("SIGTERM");
  await releases[outcomes.findIndex(({ status }) => status === "rejected")]!.repl(PRODUCTION);
});

/** Kills the application's hosts while the process that holds a lock is too busy to start another. */
async function killHostsBehind(app: Application, holder: ApplicationProcess): Promise<void> {
  await holder.run('cache.lock("job").then(() => 0)');
  process.kill(holder.pid, "SIGSTOP");
  for (const pid of app.hosts()) maybeKill(pid);
  await vi.waitUntil(() => app.hosts().length === 0);
}

test.for(["folder", "temp folder"])(
  "createCache in another %s is refused while a process of the package waits for its next host",
  async (place, context) => {
    const app = new Application(context);
    const release = app.newRelease(context);
    await killHostsBehind(app, await app.repl(PRODUCTION));

    const second =
      place === "folder" ? release.repl(PRODUCTION) : app.repl({ ...PRODUCTION, TMPDIR: release.folder });

    await expect(second).rejects.toThrow(DOUBT);
  },
);

test("A process gets no second cache when a rival has started while it had no host", async (context) => {
  const app = new Application(context);
  const worker = await app.repl();
  await killHostsBehind(app, worker);
  await app.newRelease(context).repl(PRODUCTION);

  process.kill(worker.pid, "SIGCONT");

  await vi.waitFor(() => expect(worker.output).toMatch(DOUBT), 20_000);
  expect(await worker.run('cache.set("key", 1, { timeout: 500 }).catch(() => "failed")')).toBe("failed");
});

test("A lock is withheld, and its holder joins, when a newcomer has restarted the cache in another place", async (context) => {
  const app = new Application(context);
  const staging = await app.repl({ NODE_ENV: "staging" });
  const holder = await app.repl(PRODUCTION);
  await staging.end("SIGKILL");
  await killHostsBehind(app, holder);

  const newcomer = await app.repl(PRODUCTION);

  const lock = 'cache.lock("job", { lease: "1m" }).then(() => "held", (error) => error.message)';
  expect(await newcomer.run(lock)).toMatch("may still be held");
  await newcomer.run('cache.set("key", 1)');
  process.kill(holder.pid, "SIGCONT");
  await vi.waitFor(async () => expect(await holder.run('cache.get("key").catch(() => 0)')).toBe(1));
});

test("createCache in production lets RINGHOLD_CLUSTER decide between releases, and keeps other packages apart", async (context) => {
  const app = new Application(context);
  const release = app.newRelease(context);
  const named = { ...PRODUCTION, RINGHOLD_CLUSTER: `shop-${process.pid}`, RINGHOLD_IN_PROCESS: "1" };
  for (const variables of [PRODUCTION, named]) await (await app.repl(variables)).run('cache.set("key", 1)');

  const others = [await release.repl(named), await new Application(context, app).repl(PRODUCTION)];

  expect(await Promise.all(others.map((each) => each.run('cache.has("key")')))).toEqual([true, false]);
});

test("A test run gets a cache beside a server with the same data folder, and leaves it its keys", async (context) => {
  const app = new Application(context);
  const server = await app.repl({ RINGHOLD_DATA: "data" });
  await server.run('cache.set("key", 1)');

  const tests = await app.repl({ RINGHOLD_DATA: "data", NODE_TEST_CONTEXT: "child" });
  await tests.run("cache.clear()");
  await server.end("SIGTERM");
  await tests.end("SIGTERM");

  expect(await (await app.repl({ RINGHOLD_DATA: "data" })).run('cache.get("key")')).toBe(1);
});

test.for([
  ['cache.has("old")', true],
  ['cache.set("new", 1)', false],
  ['cache.delete("old")', false],
  ["cache.clear()", false],
  ['cache.invalidateTags(["tag"])', false],
] as const)(
  "After %s in a worker without data, the server's snapshot is loaded: %s",
  async ([call, isLoaded], context) => {
    const app = new Application(context);
    const earlier = await app.repl({ RINGHOLD_DATA: "data" });
    await earlier.run('cache.set("old", 1, { tags: ["tag"] })');
    await earlier.end("SIGTERM");
    const worker = await app.repl();
    await worker.run(call);

    const server = await app.repl({ RINGHOLD_DATA: "data" });

    expect([await server.run('cache.has("old")'), await server.run('cache.has("new")')]).toEqual([
      isLoaded,
      call.includes("new"),
    ]);
    if (!isLoaded) await vi.waitFor(() => expect(worker.output + server.output).toContain("were not loaded"));
  },
);

test.for(["package.json", "taken"])(
  "createCache is refused when the node cannot have the data folder %s, and the running worker keeps its keys",
  async (data, context) => {
    const app = new Application(context);
    await new Application(context).repl({ RINGHOLD_DATA: join(app.folder, "taken") });
    const worker = await app.repl();
    await worker.run('cache.set("key", 1)');

    await expect(app.repl({ RINGHOLD_DATA: data })).rejects.toThrow("Option data: ");

    expect(await worker.run('cache.get("key")')).toBe(1);
  },
);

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
