// A write is acknowledged while its key's first replica is paused too briefly to be given up.
// @module-tag posix

import { Redis } from "ioredis6";
import { expect, onTestFinished, test } from "vitest";
import { withLocalSession } from "../../../../cluster/local-session.ts";
import { sleep } from "../../../../src/io/time/real-timers.ts";

test("get and GET return the new value when they reach a paused replica on a socket that is read first", () =>
  withLocalSession({ nodes: 3, redisBasePort: 0 }, async ({ cluster, cache }) => {
    await cluster.untilSafe();
    const [first = "", second] = cache.locate("key").replicas;
    const open = (name: string | undefined): Redis => {
      const redis = new Redis(`redis://${cluster.nodes().find((node) => node.name === name)?.redisAddress}`);
      onTestFinished(() => redis.disconnect());
      return redis.on("error", () => {});
    };
    const [reader, writer] = [open(first), open(second)];
    await Promise.all([reader.ping(), writer.set("key", "old")]);

    for (let round = 0; round < 10; round++) {
      cluster.pause(first);
      const earlier = [reader.ping(), cache.has("key")];
      await sleep(2);
      await writer.set("key", `value ${round}`);
      const reads = [reader.get("key"), cache.get("key")];
      await sleep(2);
      cluster.resume(first);

      expect((await Promise.all(reads)).map(String)).toEqual([`value ${round}`, `value ${round}`]);
      await Promise.all(earlier);
    }
  }));
