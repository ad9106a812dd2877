// A replica catches up with a busy collection whose whole copy takes longer than any write may.

import { describe, expect, test, vi } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { utf8Bytes } from "../../../src/base/text/utf8.ts";
import { headerOf, NO_PAYLOAD, packRecords } from "../../../src/core/collections/collection-format.ts";
import { OUTLINE } from "../../../src/core/collections/selection.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { PROTOCOL_MAX, PROTOCOL_MIN } from "../../../src/core/messages/protocol.ts";
import { HintedHandoff } from "../../../src/core/repair/hinted-handoff.ts";
import { EVICTED_LAST_HEADER } from "../../../src/core/shared/entry-metadata.ts";
import { packDelta, patchOfDelta } from "../../../src/core/store/patch-history.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { createDirectClient } from "../world/subjects.ts";
import { World, type WorldOptions } from "../world/world.ts";

const hashes = await loadHashes();
const KEY = "index";
const SLOT = slotOfKey(KEY);
const MEMBER_COUNT = 1_100;
const MEMBER_BYTES = 1_000;
/** The collection's 1.1 MB then take 1.8 s, as 64 MiB do at 300 Mbit/s. */
const MEGABITS_PER_SECOND = 5;
const IDS = ["n1", "n2", "n3", "n4"];

/** A cluster of three nodes with the collection, to which a client adds a member every 10 ms. */
function startBusyCluster(metadata: Uint8Array | undefined, more: Partial<WorldOptions> = {}) {
  const options = { seed: 1, hashes, codecEvery: 16, storeBytesMax: 64 << 20, hasDefaultReaders: false };
  const world = new World({
    ...options,
    ...more,
    createClient: createDirectClient,
    network: { tailChance: 0 },
  });
  world.bootCluster(3);
  const client = world.startClient("c1");
  world.run(2_000);
  const counts = { added: 0, failed: 0, wholeCopies: 0 };
  let next = 0;
  const add = (count: number): void => {
    const names = Array.from({ length: count }, () =>
      utf8Bytes(String(next++).padEnd(count > 1 ? MEMBER_BYTES : 0)),
    );
    const members = packRecords(
      "set",
      names.map((name) => [name, NO_PAYLOAD]),
    );
    const change = { type: "edit", operation: "put", members, by: 0, ttlMs: 0, metadata } as const;
    client.call({ f: "write", key: KEY, change }, 1_000, ({ ok }) => {
      counts[ok ? "added" : "failed"] += count;
    });
  };
  while (next < MEMBER_COUNT) {
    add(100);
    world.run(50);
  }
  world.run(1_500);
  expect(counts.added).toBe(MEMBER_COUNT);
  for (const [index, id] of IDS.entries())
    for (const other of IDS.slice(0, index)) world.network.throttle(id, other, MEGABITS_PER_SECOND);
  world.onSent = (message) => {
    if (valueBytesOf(message) > MEMBER_COUNT * MEMBER_BYTES) counts.wholeCopies++;
  };
  const write = (ms: number): void => {
    for (let left = ms; left > 0; left -= 10) {
      add(1);
      world.run(10);
    }
  };
  write(500);
  const replicas = () => world.rings.get(world.statuses[0]!.ringId)!.preferenceList(SLOT);
  const sizes = () =>
    replicas().map((id) => headerOf(world.node(id).store!.peek(SLOT, KEY, OUTLINE)!)!.count);
  return { world, counts, write, replicas, sizes };
}

function valueBytesOf(message: Message): number {
  if (message.kind === "pulledSlots") return message.records.length;
  return "entry" in message ? (message.entry?.value?.length ?? 0) : 0;
}

type Cluster = ReturnType<typeof startBusyCluster>;

function pause(index: number, ms: number) {
  return ({ world, write, replicas }: Cluster): void => {
    world.pause(replicas()[index]!, ms);
    write(ms);
  };
}

function restart(index: number) {
  return ({ world, write, replicas }: Cluster): void => {
    const id = replicas()[index]!;
    world.crash(id);
    write(1_000);
    world.restart(id);
  };
}

function join({ world }: Cluster): void {
  world.startNode("n4");
}

/** The copy takes 6 s, which is three times as long as any other pull may. */
function joinSlowly({ world, write }: Cluster): void {
  for (const other of IDS.slice(0, -1)) world.network.throttle("n4", other, 1.5);
  world.startNode("n4");
  write(10_000);
}

function failOverToLagging({ world, write, replicas }: Cluster): void {
  const [first, second] = replicas();
  world.cut([first!], [second!]);
  write(100);
  world.crash(first!);
  world.healAll();
  write(3_000);
  world.restart(first!);
}

// By default a set has this header, and a hash has none.
describe.each([
  ["with metadata", EVICTED_LAST_HEADER],
  ["without metadata", undefined],
])("A collection %s", (_kind, metadata) => {
  test.each([
    ["a pause of the first replica", 0, pause(0, 3_000)],
    ["a pause of the second replica", 0, pause(1, 3_000)],
    ["a restart of the first replica", 1, restart(0)],
    ["a failover to a replica that lags", 1, failOverToLagging],
    ["a join", 1, join],
    ["a join over a slow link", 1, joinSlowly],
  ])("After %s, no write fails, and replicas agree after %i whole copies", (_, wholeCopies, disturb) => {
    const cluster = startBusyCluster(metadata);
    const { world, counts, write, sizes } = cluster;

    disturb(cluster);
    write(6_000);
    world.run(100);

    expect(counts).toMatchObject({ failed: 0, wholeCopies });
    expect(sizes()).toEqual([counts.added, counts.added, counts.added]);
  });
});

test("A replica with an old snapshot and no hints pulls the whole collection when it refuses a delta", () => {
  const { world, write, replicas } = startBusyCluster(undefined, { snapshotEveryMs: 1_000 });
  using _noRoom = vi.spyOn(HintedHandoff.prototype, "tryAdd").mockReturnValue(false);
  const [first, lagging] = replicas();
  const versionAt = (id: string) => world.node(id).store!.head(SLOT, KEY)!.version;
  let refusedCount = 0;
  // Without its patches, a delta does not lead to its entry.
  const spoil = (delta: Uint8Array) => packDelta(patchOfDelta(delta).base);
  const spoilDeltas = (message: Message): void => {
    if (message.kind === "decide" && message.patch) Object.assign(message, { patch: spoil(message.patch) });
    for (const each of (message.kind === "pulledSlots" && message.deltas) || []) {
      Object.assign(each, { delta: spoil(each.delta) });
      refusedCount++;
    }
  };

  world.run(2_000);
  world.crash(lagging!);
  write(500);
  world.run(2_000);
  world.onSent = spoilDeltas;
  world.restart(lagging!);
  world.run(10_000);

  expect([refusedCount, versionAt(lagging!)]).toEqual([1, versionAt(first!)]);
});

test("A collection keeps the limit of a value until the last node of the previous release is upgraded", () => {
  const node = { valueBytesMax: 2_000, collectionBytesMax: 20_000 };
  const world = new World({
    seed: 1,
    hashes,
    node,
    createClient: createDirectClient,
    hasDefaultReaders: false,
  });
  world.bootCluster(3);
  const client = world.startClient("c1");
  const runAs = (protocol: number): void => {
    world.crash("n2");
    world.node("n2").protocol = protocol;
    world.restart("n2");
    world.run(5_000);
  };
  const add = (letter: string): string => {
    const members = packRecords("set", [[utf8Bytes(letter.repeat(1_500)), NO_PAYLOAD]]);
    const change = { type: "edit", operation: "put", members, by: 0, ttlMs: 0, metadata: undefined } as const;
    let code = "";
    client.call({ f: "write", key: KEY, change }, 1_000, (result) => {
      code = result.ok ? "ok" : result.code;
    });
    world.run(1_000);
    return code;
  };

  runAs(PROTOCOL_MIN);
  const mixed = [add("a"), add("b")];
  runAs(PROTOCOL_MAX);

  expect([...mixed, add("b")]).toEqual(["ok", "ERR_TOO_LARGE", "ok"]);
});
