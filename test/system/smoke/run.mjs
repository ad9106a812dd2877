// Smoke test of the built package on any system: the library in each way to run it, local clusters, node-kill
// tests and the rebalancing benchmark. It needs no development dependency, so wine.sh can run it too.

import assert from "node:assert/strict";
import { closeSync, existsSync, openSync, realpathSync, watch } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { startCluster } from "ringhold/testing";
import { COMMAND, freeAddress, Sandbox } from "./sandbox.mjs";

/** Wine and shared CI machines are slow, and this test is not about time. */
const TIMEOUT_MS = 20_000;
/** Prints the next count, and keeps the cache open until its input ends. */
const COUNTER = `const cache = await createCache({ timeout: ${TIMEOUT_MS} });
console.log(String(await cache.increment("runs")));
process.stdin.resume().on("end", () => cache.close());`;

/** Starts a counter with each of these options while the earlier ones run. Resolves to their counts. */
async function count(sandbox, ...starts) {
  sandbox.write("count.mjs", COUNTER);
  const programs = [];
  for (const options of starts) {
    programs.push(sandbox.start(["count.mjs"], options));
    await programs.at(-1).printed(/\n/);
  }
  for (const { child } of programs) child.stdin.end();
  return Promise.all(programs.map(async (program) => Number(await program.succeeded())));
}

test("createCache shares one cache however the application's folder is spelled", async (context) => {
  const sandbox = new Sandbox(context);
  const spellings = [sandbox.folder, sandbox.folder.toLowerCase(), sandbox.folder.toUpperCase()];
  const starts = spellings.map((cwd) => (existsSync(cwd) ? { cwd } : {}));

  assert.deepEqual(await count(sandbox, ...starts), [1, 2, 3]);
});

test("createCache shares the machine's node when RINGHOLD_JOIN is set", async (context) => {
  const env = { RINGHOLD_JOIN: await freeAddress(), RINGHOLD_SECRET: crypto.randomUUID() };

  assert.deepEqual(await count(new Sandbox(context), { env }, { env }), [1, 2]);
});

test("startNode serves a client in its own process", async (context) => {
  const sandbox = new Sandbox(context);
  sandbox.write(
    "embedded.mjs",
    `const node = await startNode({ listen: "127.0.0.1:0" });
    const cache = await connect(node.url, { timeout: ${TIMEOUT_MS} });
    console.log(String(await cache.increment("runs")));
    await cache.close();
    await node.stop();`,
  );

  assert.equal(await sandbox.start(["embedded.mjs"]).succeeded(), "1");
});

test("ringhold cluster keeps a counter through a kill, and through a stop with --data", async (context) => {
  const sandbox = new Sandbox(context);
  const start = async () => {
    const started = await sandbox.ringhold(
      "cluster start --nodes 3 --port 0 --detach --json --data",
      "my data",
    );
    return { env: { RINGHOLD_URL: JSON.parse(started).url } };
  };
  const options = await start();
  assert.deepEqual(await count(sandbox, options), [1]);

  await sandbox.ringhold("cluster kill node-1");
  assert.deepEqual(await count(sandbox, options), [2]);

  await sandbox.ringhold("cluster restart node-1");
  await sandbox.ringhold("cluster stop");
  assert.deepEqual(await count(sandbox, await start()), [3]);
});

test("ringhold cluster restart succeeds while another process reads cluster.json", async (context) => {
  const sandbox = new Sandbox(context);
  await sandbox.ringhold("cluster start --nodes 1 --port 0 --detach");
  const state = join(sandbox.folder, ".ringhold");
  const file = openSync(join(state, "cluster.json"));
  // Keep the file open until a second after the command has written its replacement.
  const watcher = watch(realpathSync.native(state), (_, name) => {
    if (name?.endsWith(".tmp")) watcher.close();
  });
  watcher.unref().once("close", () => setTimeout(() => closeSync(file), 1_000));

  assert.equal(await sandbox.ringhold("cluster restart node-1"), "restarted node-1");
});

test("ringhold lock runs npm, which is a .cmd file on Windows", async (context) => {
  const sandbox = new Sandbox(context);
  await sandbox.ringhold("cluster start --nodes 1 --port 0 --detach");

  // Wine's shell also prints the first line of npm.cmd.
  assert.match(await sandbox.ringhold("lock job -- npm -v"), /^\d+\.\d+\.\d+$/m);
  await assert.rejects(sandbox.ringhold("lock job -- no-such-program"), /exited with .*no-such-program/s);
});

test("ringhold node --cores writes a final snapshot on Ctrl-C", async (context) => {
  const sandbox = new Sandbox(context);
  // Node.js cannot send Ctrl-C on Windows.
  sandbox.write("ctrl-c.mjs", 'process.stdin.resume().on("end", () => process.emit("SIGINT"));');
  const address = await freeAddress();
  const flags = ["--cores", "1", "--listen", address, "--data", "data"];

  for (const expected of [1, 2]) {
    const node = sandbox.start(["--import", "./ctrl-c.mjs", COMMAND, "node", ...flags]);
    await node.printed(/ready/);
    assert.deepEqual(await count(sandbox, { env: { RINGHOLD_URL: `ringhold://${address}` } }), [expected]);
    node.child.stdin.end();
    await node.succeeded();
  }
});

test("startCluster serves calls while a node is paused, and after it resumes", async (context) => {
  const cluster = await startCluster({ nodes: 3 });
  context.after(() => cluster.stop());
  const cache = await cluster.connect({ timeout: TIMEOUT_MS });
  const [owner] = cache.locate("runs").replicas;

  await cluster.pause(owner);
  await cluster.untilDead(owner);
  assert.equal(await cache.increment("runs"), 1);

  await cluster.resume(owner);
  await cluster.untilSafe();
  assert.equal(await cache.increment("runs"), 2);
});

test("restart in a test cluster keeps every key when there is one replica", async (context) => {
  const cluster = await startCluster({ nodes: 2, node: { replicas: 1 } });
  context.after(() => cluster.stop());
  const cache = await cluster.connect({ timeout: TIMEOUT_MS });
  const keys = Array.from({ length: 100 }, (_, index) => `key:${index}`);
  await cache.setMany(keys.map((key) => [key, key]));

  await cluster.restart("node-2");
  await cluster.untilSafe();

  assert.deepEqual(await cache.getMany(keys), keys);
});

test("ringhold bench rebalance reports on a join and a removal", async (context) => {
  const words = "bench rebalance --keys 5k --rate 200 --quiet-seconds 1 --timeout 5 --only ringhold";

  assert.match(await new Sandbox(context).ringhold(words), /add.*remove/s);
});
