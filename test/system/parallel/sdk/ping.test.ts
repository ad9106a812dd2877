import { expect, onTestFinished, test } from "vitest";
import { connect, startNode } from "../../../../src/index.ts";

test("ping resolves to milliseconds while a node answers, and rejects without one, even if lazy", async () => {
  const node = await startNode({ listen: "127.0.0.1:0" });
  onTestFinished(() => node.stop());
  const cache = await connect(node.url, { lazy: true, timeout: 5_000 });
  onTestFinished(() => cache.close());

  expect(await cache.ping()).toBeGreaterThan(0);
  expect(cache.stats()).toMatchObject({ hits: 0, misses: 0 });
  await expect(cache.ping({ signal: AbortSignal.abort("stop") })).rejects.toBe("stop");

  await node.stop();
  const unconnected = await connect(node.url, { lazy: true });
  for (const client of [cache, unconnected])
    await expect(client.ping({ timeout: 50 })).rejects.toMatchObject({
      code: expect.stringMatching(/UNREACHABLE|TIMEOUT/),
    });
  await unconnected.close();
  await expect(unconnected.ping()).rejects.toMatchObject({ code: "ERR_CLOSED" });
});
