// `createCache` in real processes: the local cache, a client, and the start of an embedded node. Restarts,
// reloads and shutdowns are in sequential/create-cache.test.ts.
// @module-tag linux

import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";
import { describe, expect, test, vi } from "vitest";
import { startNode } from "../../../../src/embedded.ts";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { Application } from "../../../support/application.ts";
import { closedAddress } from "../../../support/closed-address.ts";

const SECRET = "a secret of sixteen bytes";
const OWN_FOLDER = `ringhold-${process.getuid?.()}`;
const UNIQUE_LOCK = 'cache.lock("job", { lease: "10m" }).then(() => "held")';

describe("The local cache", () => {
  test("is shared by an application's processes only, and outlives the last close except in tests", async (context) => {
    const app = new Application(context);
    const other = new Application(context, app);
    const [first, second, underTest, stranger] = await Promise.all([
      ...([app.repl(), app.repl()] as const),
      ...([app.repl({ NODE_ENV: "test" }), other.repl()] as const),
    ]);

    await first.run('cache.set("key", 1)');
    const all = [first, second, underTest, stranger];
    expect(await Promise.all(all.map((each) => each.run('cache.get("key")')))).toEqual([
      1,
      1,
      undefined,
      undefined,
    ]);
    expect([await first.run(UNIQUE_LOCK), await second.run(UNIQUE_LOCK)]).toEqual(["held", "ERR_LOCKED"]);
    expect(statSync(join(app.temp, OWN_FOLDER)).mode & 0o777).toBe(0o700);
    const withoutSecret = 'import("ringhold").then((m) => m.connect(cache.topology().members[0].address))';
    expect(await stranger.run(withoutSecret)).toBe("ERR_UNAUTHORIZED");

    await first.run("cache.close()");
    expect(await second.run('cache.get("key")')).toBe(1);
    await second.run("cache.close()");
    expect(
      await second.run('createCache(options).then((next) => next.has("key").finally(() => next.close()))'),
    ).toBe(true);
    await underTest.run('cache.set("key", 1).then(() => cache.close())');
    expect(await underTest.run('createCache(options).then((next) => next.has("key"))')).toBe(false);
  });

  test("lets a script end, also a bundled one, and keeps its keys for the next run", async (context) => {
    const app = new Application(context);
    const script = `import { createCache } from "ringhold";
      createCache({ timeout: 20000 }).then((cache) => cache.increment("runs")).then(console.log);`;
    const entryPoints = [app.write("script.js", script)];
    await build({
      absWorkingDir: app.folder,
      entryPoints,
      bundle: true,
      platform: "node",
      outfile: "bundle.cjs",
    });
    app.write("preload.cjs", "");

    const bundled = app.start(["bundle.cjs"], {
      NODE_OPTIONS: "--require ./preload.cjs",
      PASSWORD: "private",
    });
    expect([await bundled.ended, bundled.output]).toEqual([0, "1\n"]);
    expect(readFileSync(`/proc/${app.hosts()[0]}/environ`, "utf8")).not.toContain("private");
    const plain = app.start(["script.js"]);
    expect([await plain.ended, plain.output]).toEqual([0, "2\n"]);
  });

  test("is the same object after a reload of the module, until it is closed", async (context) => {
    const app = await new Application(context).repl();
    const required = 'import("node:module").then((m) => m.createRequire(process.argv[1])("ringhold"))';

    expect(
      await app.run(`${required}.then((m) => m.createCache({ ...options })).then((c) => c === cache)`),
    ).toBe(true);
    expect(await app.run("createCache({ ...options, ttl: 5 }).then((c) => c === cache)")).toBe(false);
    expect(await app.run('cache.close(), createCache(options).then((c) => c.set("key", 1))')).toBe(true);
  });

  test("is another object when an option is a function with another source, or another secret", async (context) => {
    const app = await new Application(context).repl();
    const isSame = (one: string, other: string) =>
      app.run(
        `Promise.all([${one}, ${other}].map((each) => createCache({ ...options, ...each }))).then(([a, b]) => a === b)`,
      );
    const withSecret = (text: string) => `((text) => ({ secret: () => text }))("${text.repeat(16)}")`;

    expect(await isSame("{ node: { onEvent: () => 1 } }", "{ node: { onEvent: () => 2 } }")).toBe(false);
    await app.run("process.env.RINGHOLD_URL = cache.topology().members[0].address, options.lazy = true");
    expect(await isSame(withSecret("a"), withSecret("b"))).toBe(false);
    expect(await isSame(withSecret("a"), withSecret("a"))).toBe(true);
  });

  test("comes back as one cache when its process is killed", async (context) => {
    const app = new Application(context);
    const [first, second] = await Promise.all([app.repl(), app.repl()]);
    const [old] = await vi.waitUntil(() => app.hosts().length === 1 && app.hosts(), 20_000);

    process.kill(old!, "SIGKILL");

    await vi.waitFor(() => expect(app.hosts()).not.toContain(old));
    expect([await first.run('cache.increment("n")'), await second.run('cache.increment("n")')]).toEqual([
      1, 2,
    ]);
  });

  test("keeps its keys and locks when the temp folder is emptied", async (context) => {
    const app = new Application(context);
    const first = await app.repl();
    await first.run(`cache.set("key", 1).then(() => ${UNIQUE_LOCK})`);

    rmSync(join(app.temp, OWN_FOLDER), { recursive: true, maxRetries: 3 });

    const second = await app.repl();
    expect([await second.run('cache.get("key")'), await second.run(UNIQUE_LOCK)]).toEqual([1, "ERR_LOCKED"]);
  });

  test("is held by the first process where no background process can be started", async (context) => {
    const app = new Application(context);
    app.write("no-node.cjs", 'process.execPath = "/dev/null/node";');
    const first = await app.repl({ NODE_OPTIONS: "--require ./no-node.cjs" });
    const second = await app.repl({ OPTIONS: '{ "lazy": true }' });

    await first.run('cache.set("key", 1)');
    expect([await second.run('cache.get("key")'), app.hosts()]).toEqual([1, []]);
    expect(first.output).toContain("no background node (spawn ENOTDIR)");
    await first.run("cache.close(), process.stdin.unref()");
    expect(await first.ended).not.toBeTypeOf("string");
    expect(await second.run('cache.increment("key")')).toBe(1);
  });

  test("is refused, unless it may be private, when other users could open its folder", async (context) => {
    const app = new Application(context);
    mkdirSync(join(app.temp, OWN_FOLDER));
    chmodSync(join(app.temp, OWN_FOLDER), 0o777);

    await expect(app.repl()).rejects.toThrow("CacheError: Other processes cannot share this cache");
    const alone = await app.repl({ RINGHOLD_IN_PROCESS: "1" });

    expect(await alone.run('cache.increment("n")')).toBe(1);
    expect(alone.output).toContain("RingholdWarning: Other processes cannot share this cache");
    expect(readdirSync(join(app.temp, OWN_FOLDER))).toEqual([]);
  });

  test.for([
    [{ OPTIONS: '{ "timeuot": 1 }' }, "did you mean timeout?"],
    [{ RINGHOLD_MEMORY: "lots" }, "Option memory must be"],
    [{ RINGHOLD_DATA: "package.json" }, "Option data: "],
  ] as const)("rejects %j", async ([variables, text], context) => {
    const app = new Application(context);

    await expect(app.repl(variables)).rejects.toThrow(text);
    await vi.waitFor(() => expect(app.hosts()).toEqual([]));
  });
});

describe.for(["RINGHOLD_URL", "RINGHOLD_JOIN"])("With %s, createCache", (variable) => {
  test("uses the cluster with its secret, and fails with another", async (context) => {
    const app = new Application(context);
    const node = await startNode({ listen: "127.0.0.1:0", secret: SECRET });
    context.onTestFinished(() => node.stop());
    const wrong = app.repl({ [variable]: node.url, RINGHOLD_SECRET: `not ${SECRET}` });
    await expect(wrong).rejects.toThrow("ERR_UNAUTHORIZED");

    const member = await app.repl({
      [variable]: node.url,
      RINGHOLD_SECRET_FILE: app.write("secret", SECRET),
    });

    await member.run('cache.set("key", 1)');
    expect(await node.cache().get("key", { read: "quorum", timeout: 20_000 })).toBe(1);
    expect(node.status().members).toHaveLength(variable === "RINGHOLD_URL" ? 1 : 2);
    expect(app.hosts()).toHaveLength(variable === "RINGHOLD_URL" ? 0 : 1);
    await member.run("cache.close().then(() => void process.stdin.unref())");
    expect(await member.ended).not.toBeTypeOf("string");
  });

  test("warns when the cluster is down, and connects once it is up", async (context) => {
    const [own, other] = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
    const seeds = variable === "RINGHOLD_URL" ? other! : `${own},${other}`;
    const OPTIONS = JSON.stringify({ connectTimeout: 100, node: { readyTimeout: 100 } });
    // The machine's own node answers, but has no ring.
    const code = variable === "RINGHOLD_URL" ? "ERR_UNREACHABLE" : "ERR_NO_QUORUM";
    const app = await new Application(context).repl({ [variable]: seeds, OPTIONS });

    expect([await app.run('cache.get("key")'), await app.run('cache.set("key", 1)')]).toEqual([code, code]);
    expect(app.output).toContain("RingholdWarning: Cannot connect to the cluster");
    const node = await startNode({ listen: other, join: seeds });
    context.onTestFinished(() => node.stop());
    await vi.waitFor(async () => expect(await app.run('cache.set("key", 1)')).toBe(true));
  });
});

test("A client does not load the server", async (context) => {
  const app = new Application(context);
  const hook = `const { prototype } = require("node:module");
  const compile = prototype._compile;
  prototype._compile = function (source, ...rest) {
    if (source.includes("NodeComponents")) throw new Error("the server was loaded");
    return compile.call(this, source, ...rest);
  };`;
  const NODE_OPTIONS = `--require ./${app.write("hook.cjs", hook)}`;
  const OPTIONS = '{ "lazy": true }';
  const address = await closedAddress();

  await app.repl({ NODE_OPTIONS, OPTIONS, RINGHOLD_URL: address });
  await app.repl({ NODE_OPTIONS, OPTIONS, RINGHOLD_JOIN: address });
  await expect(
    app.repl({ NODE_OPTIONS, OPTIONS, RINGHOLD_JOIN: address, RINGHOLD_IN_PROCESS: "1" }),
  ).rejects.toThrow("server was loaded");
});

test("startNode in cluster workers fails on a shared port, and on port 0 without seeds", async (context) => {
  const app = new Application(context);
  const [port, redisPort] = await findFreePorts(2);
  const program = `import cluster from "node:cluster";
    import { startNode } from "ringhold";
    if (cluster.isPrimary) [cluster.fork(), cluster.fork()];
    else {
      const start = (options) => startNode(options).then((node) => node.url, (error) => error.message);
      console.log("fixed", await start({ listen: "127.0.0.1:${port}" }));
      console.log("redis", await start({ listen: "127.0.0.1:0", bootstrap: true, redis: "127.0.0.1:${redisPort}" }));
      console.log("free", await start({ listen: "127.0.0.1:0" }));
    }`;

  const primary = app.start([app.write("workers.js", program)]);

  const lines = (kind: string) =>
    primary.output
      .split("\n")
      .filter((line) => line.startsWith(kind))
      .sort();
  await vi.waitFor(() =>
    expect(lines("free")).toEqual(Array(2).fill(expect.stringContaining("has no seeds"))),
  );
  for (const kind of ["fixed", "redis"])
    expect(lines(kind)).toEqual([
      expect.stringContaining("use createCache()"),
      expect.stringContaining("ringhold://"),
    ]);
});
