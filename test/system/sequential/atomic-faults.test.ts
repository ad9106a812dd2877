// Two clients continuously update a counter and a stock level. Meanwhile, each of the three replicas in turn
// is killed, or partitioned from the other nodes while the clients can still reach it.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { type LocalSession, withLocalSession } from "../../../cluster/local-session.ts";
import { HostNetwork } from "../../../cluster/namespaces.ts";
import { type Cache, CacheError, connect } from "../../../src/index.ts";
import { waitFor } from "../../../src/local/wait.ts";

const HOSTS = [1, 2, 3];
const CLIENT = { timeout: 10_000 };
const SECRET = "the secret of the test of atomic updates";
/** The number of concurrent incrementing callers per client. */
const CALLERS = 10;
/** The number of increments before each fault, and after the last one. */
const BETWEEN = 4_000;
/** The duration of each fault: long enough for the other nodes to declare the node dead. */
const FAULT_MS = 3_000;

/** Counts the acknowledged updates of one key, and the updates whose outcome is unknown. */
class Tally {
  /** The key's value after each acknowledged update. */
  readonly numbers: number[] = [];
  unknown = 0;

  /** Records the outcome of an update. `change` resolves to `undefined` if the update was not applied. */
  async count(change: Promise<number | undefined>): Promise<void> {
    try {
      const number = await change;
      if (number !== undefined) this.numbers.push(number);
    } catch (error) {
      if (!(error instanceof CacheError)) throw error;
      if (error.applied === "maybe") this.unknown++;
    }
  }

  expectAtomic(held: number | undefined): void {
    const { numbers, unknown } = this;
    expect(new Set(numbers).size).toBe(numbers.length);
    expect(held).toBeGreaterThanOrEqual(numbers.length);
    expect(held).toBeLessThanOrEqual(numbers.length + unknown);
  }
}

async function restock(cache: Cache): Promise<number | undefined> {
  const { value, version } = (await cache.getEntry<number>("stock", { read: "quorum" }))!;
  return (await cache.set("stock", value + 1, { ifVersion: version })) ? value + 1 : undefined;
}

/** @param fault Injects a fault into the node on a host, and resolves when the fault has ended. */
async function expectAtomicThrough(
  { cluster, cache }: LocalSession,
  fault: (host: number) => Promise<void>,
): Promise<void> {
  await using other = await connect(cluster.url(), { ...CLIENT, ...cluster.http() });
  await cache.set("stock", 0);
  const [visits, stock] = [new Tally(), new Tally()];
  let isOver = false;
  const repeat = async (tally: Tally, change: () => Promise<number | undefined>) => {
    while (!isOver) await tally.count(change());
  };
  const goOn = () => {
    const count = visits.numbers.length + BETWEEN;
    return waitFor(() => visits.numbers.length >= count, { what: "more increments", timeoutMs: 60_000 });
  };

  const working = [cache, other].flatMap((client) => [
    repeat(stock, () => restock(client)),
    ...Array.from({ length: CALLERS }, () => repeat(visits, () => client.increment("visits"))),
  ]);
  try {
    for (const host of HOSTS) {
      await goOn();
      await fault(host);
      await cluster.untilSafe({ timeoutMs: 60_000 });
    }
    await goOn();
  } finally {
    isOver = true;
    await Promise.all(working);
  }

  visits.expectAtomic(await cache.get("visits", { read: "quorum" }));
  stock.expectAtomic(await cache.get("stock", { read: "quorum" }));
}

test("no increment and no set with a condition is lost or made twice while nodes are killed", async () => {
  await withLocalSession({ nodes: HOSTS.length, client: CLIENT }, (session) =>
    expectAtomicThrough(session, async (host) => {
      await session.cluster.kill(`node-${host}`);
      await sleep(FAULT_MS);
      await session.cluster.restart(`node-${host}`);
    }),
  );
}, 300_000);

test.skipIf(HostNetwork.obstacle() !== undefined)(
  "no increment and no set with a condition is lost or made twice while nodes are cut off",
  { tags: "soak", timeout: 300_000 },
  async () => {
    const folder = mkdtempSync(join(tmpdir(), "ringhold-atomic-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const secretFile = join(folder, "secret");
    writeFileSync(secretFile, SECRET, { mode: 0o600 });
    const network = HostNetwork.create(HOSTS.length);
    onTestFinished(() => network.remove());
    const places = HOSTS.map((host) => ({ host: network.address(host), launcher: network.launcher(host) }));
    const client = { ...CLIENT, secret: SECRET };

    await withLocalSession({ places, secretFile, basePort: 7400, client }, (session) =>
      expectAtomicThrough(session, async (host) => {
        const others = HOSTS.filter((other) => other !== host);
        await network.cut([host], others, { isOneWay: false });
        await sleep(FAULT_MS);
        await network.heal([host], others);
      }),
    );
  },
);
