// A backlog's commit checks the keys that it only reads, and must neither write them nor lose its order.

import { afterEach, expect, test, vi } from "vitest";
import { isFenced, ReadFences } from "../../../src/core/transactions/read-fences.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { RequestMetrics } from "../../../src/server/observability/request-metrics.ts";
import { firstIfQuick } from "../../support/budget.ts";
import { send } from "../../support/redis-words.ts";
import { advance, enter } from "../virtual/runtime.ts";
import { ENTRANCES, type Entrance, RaceCluster } from "./cluster.ts";

const EXECUTED = "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n";
const hashes = await loadHashes();

afterEach(() => {
  vi.restoreAllMocks();
});

async function start() {
  const cluster = await RaceCluster.start({ write: "quorum", replicas: 3, ahead: "r1", seed: 1 }, { hashes });
  const prefix = cluster.nextPrefix();
  const [written, read] = [`${prefix}a`, `${prefix}b`];
  const backlog = (...reads: string[][]) => [
    ["set", written, "new"],
    ...reads,
    ...[..."12345678"].map((name) => ["set", prefix + name, "v"]),
  ];
  return { cluster, written, read, backlog };
}

test.each(firstIfQuick(ENTRANCES))(
  "WATCH and ifVersion succeed after a backlog at %s has only read their keys",
  async (at) => {
    const { cluster, read, backlog } = await start();
    const [piper, rival] = cluster.callers;
    const [cache, watcher] = [rival.caches.r1, rival.connections.r1];
    const entry = await cluster.perform(rival, async () => {
      await send(watcher, ["set", read, "old"]);
      await send(watcher, ["watch", read, "absent"]);
      return cache.getEntry(read);
    });
    const begin = vi.spyOn(ReadFences.prototype, "begin");

    await cluster.perform(piper, () =>
      send(piper.connections[at], ...backlog(["get", read], ["get", "absent"], ["setnx", read, "v"])),
    );

    expect(begin).toHaveBeenCalledOnce();
    expect(await cluster.perform(rival, () => cache.getEntry(read))).toEqual(entry);
    expect(await cluster.perform(rival, () => send(watcher, ["multi"], ["set", read, "v"], ["exec"]))).toBe(
      EXECUTED,
    );
  },
);

test.each(firstIfQuick(ENTRANCES))(
  "A delete of an absent key at %s aborts no WATCH, and is no event",
  async (at) => {
    const { cluster, written, read, backlog } = await start();
    const [piper, rival] = cluster.callers;
    const watcher = rival.connections.r1;
    const events = rival.caches.r1.watch(read);
    await cluster.perform(rival, () => events.ready);
    await cluster.perform(rival, () => send(watcher, ["watch", read]));

    for (const commands of [
      backlog(["del", read]),
      [["getdel", read]],
      [["del", written, read]],
      [["multi"], ["set", written, "v"], ["del", read], ["exec"]],
    ])
      await cluster.perform(piper, () => send(piper.connections[at], ...commands));

    expect(await cluster.perform(rival, () => send(watcher, ["multi"], ["set", read, "v"], ["exec"]))).toBe(
      EXECUTED,
    );
    expect(await cluster.perform(rival, () => events.next())).toMatchObject({ value: { type: "set" } });
  },
);

test.each(firstIfQuick(ENTRANCES))(
  "A key that one commit at %s creates and deletes aborts a WATCH, and is an event",
  async (at) => {
    const { cluster, written, read } = await start();
    const [piper, rival] = cluster.callers;
    const watcher = rival.connections.r1;
    const events = rival.caches.r1.watch(read);
    await cluster.perform(rival, () => events.ready);
    await cluster.perform(rival, () => send(watcher, ["watch", read]));

    await cluster.perform(piper, () =>
      send(
        piper.connections[at],
        ["multi"],
        ["set", written, "v"],
        ["set", read, "v"],
        ["del", read],
        ["del", read],
        ["exec"],
      ),
    );

    expect(await cluster.perform(rival, () => send(watcher, ["multi"], ["get", read], ["exec"]))).toMatch(
      /\*-1/,
    );
    expect(await cluster.perform(rival, () => events.next())).toMatchObject({ value: { type: "delete" } });
  },
);

test.each(firstIfQuick(ENTRANCES))(
  "The hit ratio at %s counts a backlog's reads, and none of its writes",
  async (at) => {
    const { cluster, written, read, backlog } = await start();
    const [piper] = cluster.callers;
    const count = vi.spyOn(RequestMetrics.prototype, "read");

    await cluster.perform(piper, () =>
      send(piper.connections[at], ...backlog(["get", written], ["get", written], ["get", read])),
    );

    expect(count.mock.calls.flat()).toEqual([true, true, false]);
  },
);

/** Returns what a rival reads of the written key, after it has changed the read key behind its check. */
async function readBehindCheck(at: Entrance, { crashes }: { crashes: boolean }): Promise<string> {
  const { cluster, written, read, backlog } = await start();
  const [piper, rival] = cluster.callers;
  const { world } = cluster;
  const coordinator = cluster.node("r2").id;
  let isDeciding = false;
  world.connections.maybeHold = ({ source, messages, deliver }) => {
    if (
      source !== coordinator ||
      !messages.some((each) => "entry" in each && isFenced(each.entry?.key ?? ""))
    )
      return false;
    isDeciding = true;
    if (!crashes) world.queue.after(50, deliver);
    return true;
  };
  enter(piper.process, () => void send(piper.connections.replica, ...backlog(["get", read])));
  await advance(world.queue, 100, () => isDeciding);
  if (crashes) world.crash(coordinator);
  return cluster.perform(rival, async () => {
    await send(rival.connections[at], ["set", read, "changed"]);
    return send(rival.connections[at], ["get", written]);
  });
}

test.each(firstIfQuick(ENTRANCES))("GET at %s waits for a backlog that has checked its reads", async (at) => {
  expect(await readBehindCheck(at, { crashes: false })).toBe("$3\r\nnew\r\n");
});

test("GET misses the backlog's write in the mutant that raises no fence", async () => {
  vi.spyOn(ReadFences.prototype, "raise").mockImplementation(() => {});

  expect(await readBehindCheck("r1", { crashes: false })).toBe("$-1\r\n");
});

test("GET aborts a backlog whose node has crashed behind its fence", async () => {
  expect(await readBehindCheck("r1", { crashes: true })).toBe("$-1\r\n");
});
