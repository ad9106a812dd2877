// Every entry point under Jest with fake timers. resilience-examples.test.ts runs this in an installed example.

const { once } = require("node:events");
const { readdirSync } = require("node:fs");
const net = require("node:net");

jest.useFakeTimers();
const { createCache, startNode } = require("ringhold");

async function expectWorking(cache) {
  const value = { at: new Date(0), ids: new Set([1]), bytes: Buffer.from("a"), list: [1] };
  await cache.set("user:1", value);
  expect(await cache.get("user:1")).toEqual(value);
  await (await cache.lock("job")).release();
  await cache.close();
}

test("startNode serves a client and a Lua script, and writes a snapshot", async () => {
  const node = await startNode({
    listen: "127.0.0.1:0",
    redis: "127.0.0.1:0",
    data: "data",
    logLevel: "warn",
  });
  await expectWorking(await require("ringhold/client").connect(node.url));
  const redis = net.connect(node.redisAddress.split(":")[1], "127.0.0.1");
  redis.write('EVAL "return 6 * 7" 0\r\n');
  expect(String(await once(redis, "data"))).toBe(":42\r\n");
  redis.destroy();
  await node.stop();
  expect(readdirSync("data").join()).toMatch(/snap/);
});

test.each([
  ["", false],
  ["", true],
  [process.env.FREE_ADDRESS, false],
  [process.env.FREE_ADDRESS, true],
])("createCache works with RINGHOLD_JOIN=%s and inProcess: %s", async (join, inProcess) => {
  process.env.RINGHOLD_JOIN = join;
  await expectWorking(await createCache({ inProcess }));
});

test("startCluster restarts a node", async () => {
  const cluster = await require("ringhold/testing").startCluster({ nodes: 1 });
  await cluster.restart("node-1");
  await expectWorking(await cluster.connect());
  await cluster.stop();
});

test("require loads every adapter", () => {
  const files = readdirSync("node_modules/ringhold/dist/src/adapters").filter((file) =>
    file.endsWith(".cjs"),
  );

  expect(files).toContain("keyv.cjs");
  for (const file of files) expect(Object.keys(require(`ringhold/${file.slice(0, -4)}`))).not.toEqual([]);
});
