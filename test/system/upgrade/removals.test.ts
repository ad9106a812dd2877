// An entry is in constant use while it is invalidated or cleared: by a client of release 0.5.0, or on the
// Redis port. The simulator's scenario `removals` covers faults.
//
// @module-tag soak

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import * as present from "../../../src/index.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { RawRedis } from "../../support/raw-redis.ts";
import { commandOf, releasedPackage } from "./released.ts";

const ROUNDS = 10;
const OLD = 1_000_000;

type Call = () => Promise<unknown>;

let cluster: LocalCluster;
let user: present.Cache;
let admin: present.Cache;

beforeAll(async () => {
  const entry = join(await releasedPackage("0.5.0"), "dist", "src", "index.js");
  const released: typeof present = await import(pathToFileURL(entry).href);
  const stateDirectory = mkdtempSync(join(tmpdir(), "ringhold-removals-"));
  cluster = await LocalCluster.start({
    stateDirectory,
    nodes: 3,
    basePort: 0,
    redisBasePort: 0,
    command: commandOf(ROOT),
  });
  await cluster.untilSafe();
  user = await released.connect(cluster.url(), { read: "quorum", timeout: 15_000 });
  admin = await present.connect(cluster.url(), { timeout: 15_000 });
}, 300_000);

afterAll(async () => {
  await Promise.all([user?.close(), admin?.close()]);
  await cluster?.destroy();
});

/** Repeats each of the uses until `remove` has returned. */
async function race(uses: readonly Call[], remove: Call): Promise<void> {
  let isRemoved = false;
  const repeat = async (use: Call): Promise<void> => {
    while (!isRemoved) await use();
  };
  await Promise.all([...uses.map(repeat), remove().finally(() => (isRemoved = true))]);
}

test.each([
  { call: "invalidateTags", tags: ["tag"], remove: () => admin.invalidateTags("tag") },
  { call: "view.clear", tags: [], remove: () => admin.view("view:").clear() },
  { call: "view.clear of 0.5.0", tags: [], remove: () => user.view("view:").clear() },
  { call: "clear", tags: [], remove: () => admin.clear() },
])("$call leaves no old value beside the writes of a 0.5.0 client", async ({ tags, remove }) => {
  for (let round = 0; round < ROUNDS; round++) {
    const view = user.view(`view:${round}:`, { tags });
    const keys = ["touched", "counted", "swapped", "committed"];
    await Promise.all([...keys.map((key) => view.set(key, OLD)), view.hash("hash").set("role", OLD)]);
    const swap = async (): Promise<void> => {
      const held = await view.getEntry<number>("swapped");
      if (held !== undefined) await view.set("swapped", held.value + 1, { ifVersion: held.version });
    };

    await race(
      [
        () => view.touch("touched", "1h"),
        () => view.increment("counted"),
        () => view.hash("hash").set("seen", round),
        () => view.transaction((tx) => tx.increment("committed")),
        swap,
      ],
      remove,
    );

    const values = [...(await view.getMany(keys)), await view.hash("hash").get("role")];
    expect(values.map((value) => Number(value) >= OLD)).toEqual(values.map(() => false));
  }
});

// Database 0 is flushed by slot until another one is in use, and then by prefix.
test.each([0, 1, 0])(
  "FLUSHDB of database %i leaves no old value beside INCR, EXPIRE and APPEND",
  async (database) => {
    const dial = async (index: number): Promise<RawRedis> => {
      const redis = await RawRedis.open(cluster.nodes()[index]!.redisAddress!);
      onTestFinished(() => redis.close());
      await redis.ask(`select ${database}`);
      return redis;
    };
    const commands = ["incr a", "expire b 3600", "append c x"];
    const [flusher, users] = [await dial(0), await Promise.all(commands.map((_, index) => dial(index)))];

    for (let round = 0; round < ROUNDS; round++) {
      expect(await flusher.ask(`mset a ${OLD} b ${OLD} c ${OLD}`)).toBe("+OK\r\n");

      await race(
        commands.map((command, index) => () => users[index]!.ask(command)),
        async () => expect(await flusher.ask("flushdb")).toBe("+OK\r\n"),
      );

      expect(await flusher.ask("mget a b c")).toMatch(/^\*3(?!.*\d{7})/s);
    }
  },
);
