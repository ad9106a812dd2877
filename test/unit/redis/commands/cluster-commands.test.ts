import { expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import type { Call } from "../../../../src/redis/calls/command-call.ts";
import type { Context } from "../../../../src/redis/calls/command-context.ts";
import { CLUSTER_COMMANDS } from "../../../../src/redis/commands/cluster-commands.ts";
import { ClusterMap, nodeIdOf } from "../../../../src/redis/failover/cluster-map.ts";
import { type Reply, ReplyWriter } from "../../../../src/redis/protocol/reply.ts";

const hashes = await loadHashes();

/** Node `a` of a ring with one member for each letter. Hosts are named by ID. */
function nodeAmong(letters: string) {
  const members = [...letters].map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
  const down = new Set<string>();
  const ring = Ring.build(members, ringParameters(3), hashes);
  const view = { self: "a", ring, isUsable: (id: string) => !down.has(id) } as unknown as ClusterView;
  const map = new ClusterMap(view, { host: "a", port: 1 });
  for (const { id } of members.slice(1)) map.setRedisServer(id, `${id}:1`);
  const reply = (name: string, protocol = 2) => {
    const context = { session: { protocol }, services: { isCluster: true, map, keyspace: { view } } };
    return CLUSTER_COMMANDS[name]!({ spec: { name } } as Call, context as unknown as Context) as Reply;
  };
  return { down, reply };
}

function textOf(reply: Reply): string {
  const writer = new ReplyWriter();
  writer.write(reply, 2);
  return writer.take().toString();
}

test("CLUSTER SLOTS names the other nodes as replicas of one slot when its node reaches none of them", () => {
  const { down, reply } = nodeAmong("abc");
  const [a, b, c] = [..."abc"].map((id) => [id, 1, nodeIdOf(id as MemberId), []]);

  down.add("b").add("c");

  expect(textOf(reply("cluster|slots"))).toBe(
    textOf([
      [0, 0, a!, b!, c!],
      [1, 16_383, a!],
    ]),
  );
});

test.each([
  ["ab", "b", "a"],
  ["abc", "c", "ab"],
  ["abcde", "de", "abc"],
  ["abcde", "cde", "abcde"],
])("CLUSTER SLOTS of the ring %s without %s names %s", (letters, lost, named) => {
  const { down, reply } = nodeAmong(letters);

  for (const id of lost) down.add(id);

  const text = textOf(reply("cluster|slots"));
  expect([...letters].filter((id) => text.includes(nodeIdOf(id as MemberId))).join("")).toBe(named);
});

test.each(["cluster|slots", "cluster|shards", "cluster|nodes"])(
  "%s is encoded once for each map and protocol",
  (name) => {
    const { down, reply } = nodeAmong("abc");
    const first = reply(name);

    expect(reply(name) === first).toBe(true);
    expect(textOf(reply(name, 3)) === textOf(first)).toBe(false);
    down.add("c");
    expect(textOf(reply(name)).includes(nodeIdOf("c" as MemberId))).toBe(false);
  },
);
