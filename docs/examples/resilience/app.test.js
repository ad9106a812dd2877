const assert = require("node:assert");
const { startCluster } = require("ringhold/testing");
const { startApp } = require("./app.js");

const test = globalThis.test ?? require("node:test"); // Jest and Vitest have their own

test("the page answers while cache nodes fail", async () => {
  const cluster = await startCluster({ nodes: 3 });
  Object.assign(process.env, cluster.env);
  const app = await startApp();
  const visit = async () => (await fetch(app.url)).json();
  try {
    const [owner] = (await cluster.connect()).locate("views").replicas;
    assert.deepEqual(await visit(), { query: 1, views: 1 });

    await cluster.kill(owner);
    assert.deepEqual(await visit(), { query: 1, views: 2 });
    await cluster.restart(owner);
    await cluster.untilSafe();

    await cluster.pause(owner);
    assert.deepEqual(await visit(), { query: 1, views: 3 });
    await cluster.resume(owner);
    await cluster.untilSafe();

    await cluster.isolate(owner);
    assert.deepEqual(await visit(), { query: 1, views: 4 });
    await cluster.heal();

    // Without any node, the page runs its query. The cache then comes back empty.
    for (const name of cluster.names) await cluster.kill(name);
    assert.deepEqual(await visit(), { query: 2, views: null });
    for (const name of cluster.names) await cluster.restart(name);
    await cluster.untilSafe();
    assert.deepEqual(await visit(), { query: 3, views: 1 });
    assert.deepEqual(await visit(), { query: 3, views: 2 });
  } finally {
    await app.close();
    await cluster.stop();
  }
});
