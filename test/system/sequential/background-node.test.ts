// The background node of `createCache` in real processes: sharing, the endings of its users, and its
// replacement.
// @module-tag linux

import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, type TestContext, test, vi } from "vitest";
import {
  Application,
  COUNT,
  FILL,
  maybeKill,
  newAddresses,
  statusAt,
  type Variables,
} from "../../support/application.ts";
import { COMMAND } from "../../support/ensure-built.ts";

const PATIENCE = { timeout: 90_000, interval: 100 };
const SECRET = "a secret of sixteen bytes";
const OPTIONS = JSON.stringify({ node: { readyTimeout: "2m", stopTimeout: "2m", probation: 0 } });
const SCRIPT = `import { createCache } from "ringhold";
  console.log("runs", await (await createCache({ timeout: 20000, connectTimeout: 20000 })).increment("runs"));`;

vi.setConfig({ maxConcurrency: 3 });

/** Starts an application with 200 keys in a cluster of one. */
async function startMember(context: TestContext, more: Variables = {}) {
  const app = new Application(context);
  const [address = ""] = await newAddresses(1);
  const variables = { OPTIONS, RINGHOLD_JOIN: address, ...more };
  const first = await app.repl(variables);
  await first.run(FILL);
  return { app, address, variables, first };
}

describe.concurrent("With RINGHOLD_JOIN, createCache", () => {
  test("keeps one member through a reload, a crash and a script, without a temp folder", async (context) => {
    const { app, address, variables, first } = await startMember(context, {
      TMPDIR: "/dev/null",
      RINGHOLD_SECRET: SECRET,
    });
    const hosts = app.hosts();
    const [second, third] = await Promise.all([app.repl(variables), app.repl(variables)]);

    expect(await first.end("SIGTERM")).toBe("SIGTERM");
    await second.end("SIGKILL");
    expect(await app.start([app.write("script.js", SCRIPT)], variables).ended).toBe(0);

    expect([await third.run(COUNT), app.hosts()]).toEqual([200, hosts]);
    expect(await statusAt(address, SECRET)).toMatchObject({ members: [{}], slotsUnderReplicated: 0 });
    for (const file of ["cmdline", "environ"])
      expect(readFileSync(`/proc/${hosts[0]}/${file}`, "utf8")).not.toContain(SECRET);
    await expect(app.repl({ ...variables, RINGHOLD_SECRET: `not ${SECRET}` })).rejects.toThrow(
      "ERR_UNAUTHORIZED",
    );
  });

  test("keeps the keys when the only process restarts, and restarts a killed node", async (context) => {
    const { app, address, variables, first } = await startMember(context);

    await first.end("SIGINT");
    await expect(statusAt(address)).rejects.toThrow();
    const next = await app.repl(variables);

    expect(await next.run(COUNT)).toBe(200);
    const { genesisId } = await statusAt(address);
    for (const pid of app.hosts()) maybeKill(pid);
    await vi.waitFor(
      async () => expect(["", genesisId]).not.toContain((await statusAt(address)).genesisId),
      PATIENCE,
    );
    expect(await next.run('cache.increment("n")')).toBe(1);
  });

  test("keeps the node's only user alive, until that has handled a signal", async (context) => {
    const app = new Application(context);
    const variables = { OPTIONS, RINGHOLD_JOIN: (await newAddresses(1)).join() };
    const program = `process.on("SIGTERM", () => { process.exitCode = 7; }); ${SCRIPT}
      setTimeout(() => console.log("still here"), 1000).unref();`;

    const member = app.start([app.write("member.js", program)], variables);

    await vi.waitFor(() => expect(member.output).toContain("still here"), PATIENCE);
    expect(await member.end("SIGTERM")).toBe(7);
  });

  test("runs a node for each listed address of the machine, also after a reload", async (context) => {
    const app = new Application(context);
    const addresses = await newAddresses(2);
    const variables = { OPTIONS, RINGHOLD_JOIN: addresses.join() };
    const old = await Promise.all([app.repl(variables), app.repl(variables)]);

    await app.repl(variables);
    await Promise.all(old.map((each) => each.end("SIGTERM")));

    for (const address of addresses) expect((await statusAt(address)).members).toHaveLength(2);
  });

  test("serves Redis clients and scripts, and sends each log line to one process", async (context) => {
    const [redis = ""] = await newAddresses(1);
    const { app, variables, first } = await startMember(context, {
      RINGHOLD_REDIS: redis,
      RINGHOLD_LOG_LEVEL: "info",
    });
    const second = await app.repl(variables);

    const reply = await second.run(
      `import("node:net").then(({ connect }) => new Promise((resolve) => { const socket = connect(${redis.split(":")[1]}, "127.0.0.1").on("data", (data) => resolve(String(data))); socket.write('EVAL "return 7" 0\\r\\n'); }))`,
    );

    expect(reply).toBe(":7\r\n");
    expect((first.output + second.output).match(/"msg":"ready"/g)).toHaveLength(1);
  });

  test("runs the node in the process when it is given onEvent", async (context) => {
    const app = new Application(context);
    const program = SCRIPT.replace(
      "timeout:",
      "node: { onEvent: ({ type }) => console.log(type) }, timeout:",
    );

    const main = app.start([app.write("events.js", program)], {
      RINGHOLD_JOIN: (await newAddresses(1)).join(),
    });

    await vi.waitFor(() => expect(main.output).toMatch(/genesis.*runs 1/s), PATIENCE);
    expect(app.hosts()).toEqual([]);
  });
});

describe.concurrent("The last process of a node", () => {
  const RAISE = 'process.off("SIGTERM", handler).kill(process.pid, "SIGTERM")';
  const onTerm = (body: string): string => `void process.on("SIGTERM", async function handler() { ${body} })`;

  const ENDINGS = [
    ["a signal without a handler", "0", "SIGTERM"],
    ["an uncaught exception", onTerm('setImmediate(() => { throw new Error("bug"); })'), 1],
    [
      "a library that raises the signal again",
      onTerm(`if (process.listenerCount("SIGTERM") === 1) ${RAISE}`),
      "SIGTERM",
    ],
    [
      "a handler that drains and raises the signal again",
      onTerm(`await cache.set("last", 1); ${RAISE}`),
      "SIGTERM",
    ],
    ["a handler that drains and exits", onTerm('await cache.set("last", 1); process.exit(7)'), 7],
  ] as const;

  for (const [index, [cause, handler, ending]] of ENDINGS.entries())
    test(`hands over before it ends by ${cause}, when all processes are signalled`, {
      tags: index === 0 ? [] : ["soak"],
    }, async (context) => {
      const { app, variables, first } = await startMember(context, { RINGHOLD_REPLICAS: "1" });
      const survivor = await new Application(context).repl({ ...variables, RINGHOLD_LISTEN: "127.0.0.1:0" });
      const hosts = app.hosts();
      await first.run(handler);

      for (const pid of hosts) process.kill(pid, "SIGTERM");
      expect(await first.end("SIGTERM")).toBe(ending);
      // A container's other processes die with its main process.
      for (const pid of hosts) maybeKill(pid);

      expect(await survivor.run(COUNT)).toBe(200);
    });

  test.for([
    ["without a handler", "0", "SIGINT"],
    ["whose handler exits", 'void process.on("SIGINT", () => process.exit(7))', 7],
  ] as const)("stops waiting at a second Ctrl-C, %s", async ([, handler, ending], context) => {
    const { app, first } = await startMember(context, { OPTIONS: '{ "node": { "stopTimeout": "1h" } }' });
    await first.run(handler);
    process.kill(app.hosts()[0]!, "SIGSTOP");
    let presses = 0;

    const keyboard = setInterval(() => {
      presses++;
      void first.end("SIGINT");
    }, 700);
    context.onTestFinished(() => clearInterval(keyboard));

    expect(await first.ended).toBe(ending);
    expect(presses).toBeGreaterThan(1);
  });
});

describe.concurrent.for(["a member", "a local cache"])("Changed options of %s", (kind) => {
  test("take effect when the old process has ended, and keep keys and locks", async (context) => {
    const mode = kind === "a member" ? {} : { RINGHOLD_JOIN: "" };
    const { app, variables, first } = await startMember(context, {
      ...mode,
      RINGHOLD_VALUE_BYTES_MAX: "1kb",
    });
    const changed = { ...variables, RINGHOLD_VALUE_BYTES_MAX: "1mb", RINGHOLD_DATA: "data" };
    const [large, lock] = [
      'cache.set("large", "x".repeat(5000))',
      'cache.lock("job", { lease: "10m" }).then(() => "held")',
    ];
    const second = await app.repl(changed);
    expect([await second.run(large), await second.run(lock)]).toEqual(["ERR_TOO_LARGE", "held"]);
    expect(second.output).toMatch(/another (data, valueBytesMax|valueBytesMax, data)/);

    await first.end("SIGTERM");

    await vi.waitFor(async () => expect(await second.run(large)).toBe(true), PATIENCE);
    expect([await second.run(COUNT), await second.run(lock)]).toEqual([200, "ERR_LOCKED"]);
    await second.end("SIGTERM");
    expect(readdirSync(join(app.folder, "data")).join()).toContain("snapshot-");
  });
});

describe.concurrent("The local cache", { tags: "soak" }, () => {
  test.for([
    ["its pinned entries", "all"],
    ["the entries that a new eviction policy pins", "volatile"],
  ] as const)(
    "stays, and names the size needed, when a new memory cannot hold %s",
    async ([, eviction], context) => {
      const { app, variables, first } = await startMember(context, { RINGHOLD_JOIN: "" });
      const entries = 'Array.from({ length: 100 }, (_, index) => ["large" + index, "x".repeat(40000)])';
      await first.run(`cache.setMany(${entries}, { pinned: ${eviction === "all"} })`);
      const second = await app.repl({ ...variables, RINGHOLD_MEMORY: "2mb", RINGHOLD_EVICTION: eviction });

      await first.end("SIGTERM");

      await vi.waitFor(() => expect(second.output).toMatch(/memory \(2.0 MiB\).*at least 8mb/), PATIENCE);
      const lengths = `cache.getMany(${entries}.map(([key]) => key)).then((values) => values.join("").length)`;
      expect(await second.run(lengths)).toBe(4_000_000);
    },
  );

  test("does not inherit the descriptor of a file lock", async (context) => {
    const app = new Application(context);
    const command = `( flock -n 200; "$0" ${app.write("script.js", SCRIPT)} ) 200>lock`;

    await app.start(["-c", command, process.execPath], {}, "bash").ended;

    expect([spawnSync("flock", ["-n", join(app.folder, "lock"), "true"]).status, app.hosts().length]).toEqual(
      [0, 1],
    );
  });

  test("is reached by commands in the application's folder", async (context) => {
    const app = new Application(context);
    await (await app.repl()).run('cache.set("greeting", "hello")');
    const expected = {
      "get greeting": "hello",
      keys: "greeting",
      status: "local",
      "dashboard --print": "secret password dashboard --secret-file",
    };

    for (const [words, text] of Object.entries(expected)) {
      const command = app.start([COMMAND, ...words.split(" "), "--timeout", "30s"]);
      await command.ended;
      expect(command.output).toContain(text);
    }
  });

  test("stays open when a handle with shared: false closes, and names sharing in ERR_CLOSED", async (context) => {
    const main = await new Application(context).repl();

    await main.run(
      'createCache({ ...options, shared: false }).then((own) => own.set("key", 1).then(() => own.close()))',
    );

    expect(await main.run('cache.get("key")')).toBe(1);
    await main.run("createCache(options).then((same) => same.close())");
    expect(await main.run('cache.get("key").catch((error) => error.message)')).toContain("shared: false");
  });

  const permission = process.allowedNodeEnvironmentFlags.has("--permission")
    ? "--permission"
    : "--experimental-permission";
  const network = process.allowedNodeEnvironmentFlags.has("--allow-net") ? "--allow-net" : "";

  test.for([
    ["without a temp folder", { TMPDIR: "/dev/null", RINGHOLD_IN_PROCESS: "1" }],
    ["with RINGHOLD_IN_PROCESS", { RINGHOLD_IN_PROCESS: "1" }],
    [
      "under the permission model",
      { NODE_OPTIONS: `${permission} ${network} --allow-fs-read=* --allow-fs-write=./*`, RINGHOLD_DATA: "" },
    ],
  ] as const)("lets a script exit without close() %s", async ([, more], context) => {
    const app = new Application(context);
    const variables = { RINGHOLD_DATA: "data", ...more };

    const script = app.start([app.write("script.js", SCRIPT)], variables);

    expect([await script.ended, script.output, app.hosts()]).toEqual([
      0,
      expect.stringContaining("runs 1"),
      [],
    ]);
    expect(script.output.includes("cannot share")).toBe("TMPDIR" in more);
    if (variables.RINGHOLD_DATA) expect(readdirSync(join(app.folder, "data")).join()).toContain("snapshot-");
  });
});
