// The CLUSTER commands, which present the nodes to clients as a Redis Cluster (`failover/cluster-map.ts`).

import { slotOfKey } from "../../base/hashing/hash.ts";
import { SLOT_COUNT } from "../../base/ids.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, Handler } from "../calls/command-context.ts";
import { type MapNode, nodeIdOf } from "../failover/cluster-map.ts";
import { CommandError } from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { MapReply, type Reply, VerbatimReply } from "../protocol/reply.ts";
import { keyBytes, keyOfClient } from "../protocol/values.ts";

/** Keys that one CLUSTER GETKEYSINSLOT may ask for. */
const SLOT_KEYS_MAX = 10_000;

/** Restricts a handler to cluster mode. */
function inCluster(handler: Handler): Handler {
  return (call, context) => {
    if (context.services.isCluster) return handler(call, context);
    throw new CommandError("ERR This instance has cluster support disabled");
  };
}

/** The handler of a command whose reply depends only on the map. */
function ofMap(describe: (context: Context) => Reply): Handler {
  return inCluster(({ spec }, context) =>
    context.services.map.reply(spec.name, context.session.protocol, () => describe(context)),
  );
}

const keysInSlot: Handler = async (call, { services }) => {
  const slot = slotArgument(call);
  const count = Number(parseInt64(call.word(3)) ?? -1n);
  if (count < 0 || count > SLOT_KEYS_MAX) throw new CommandError("ERR Invalid number of keys");
  return (await services.databases.keysInSlot(slot, count)).map(keyBytes);
};

function slotArgument(call: Call): number {
  const slot = call.integer(2);
  if (slot < 0n || slot >= BigInt(SLOT_COUNT)) throw new CommandError("ERR Invalid slot");
  return Number(slot);
}

/** Names a missing majority as replicas of slot 0 alone, because some clients read from replicas. */
function slots({ services: { map } }: Context): Reply {
  const all = map.nodes().flatMap((node) => node.ranges.map(([first, last]) => ({ first, last, node })));
  all.sort((a, b) => a.first - b.first);
  const replicas = map.missingMajority().map(endpoint);
  return all.flatMap(({ first, last, node }): readonly Reply[] => {
    const master = endpoint(node);
    if (first > 0 || replicas.length === 0) return [[first, last, master]];
    const shared: Reply = [0, 0, master, ...replicas];
    return last === 0 ? [shared] : [shared, [1, last, master]];
  });
}

function endpoint({ host, port, nodeId }: MapNode): Reply {
  return [host, port, nodeId, new MapReply([])];
}

function shard(node: MapNode): Reply {
  const description = new MapReply([
    ...["id", node.nodeId, "port", node.port, "ip", node.host, "endpoint", node.host],
    ...["role", "master", "replication-offset", 0, "health", "online"],
  ]);
  return new MapReply(["slots", node.ranges.flat(), "nodes", [description]]);
}

function nodes({ services: { map, keyspace } }: Context): string {
  const lines = map.nodes().map(({ member, nodeId, host, port, ranges }) => {
    const flags = member === keyspace.view.self ? "myself,master" : "master";
    const slotTexts = ranges.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`));
    // The cluster bus port is a placeholder: Ringhold does not implement Redis' cluster bus.
    const address = `${host}:${port}@${port}`;
    return [nodeId, address, flags, "-", 0, 0, map.epoch, "connected", ...slotTexts].join(" ");
  });
  return `${lines.join("\n")}\n`;
}

function info({ services: { map, keyspace } }: Context): string {
  const isUp = keyspace.view.ring !== undefined;
  const size = map.nodes().length;
  const fields = {
    cluster_state: isUp ? "ok" : "fail",
    cluster_slots_assigned: isUp ? SLOT_COUNT : 0,
    cluster_slots_ok: isUp ? SLOT_COUNT : 0,
    cluster_slots_pfail: 0,
    cluster_slots_fail: 0,
    cluster_known_nodes: size,
    cluster_size: size,
    cluster_current_epoch: map.epoch,
    cluster_my_epoch: map.epoch,
  };
  const lines = Object.entries(fields).map(([name, value]) => `${name}:${value}\r\n`);
  return lines.join("");
}

export const CLUSTER_COMMANDS: Readonly<Record<string, Handler>> = {
  // Depends only on the key, so it also works in standalone mode.
  "cluster|keyslot": (call) => slotOfKey(keyOfClient(call.args[2]!, 0)),
  "cluster|slots": ofMap(slots),
  "cluster|shards": ofMap(({ services }) => services.map.nodes().map(shard)),
  "cluster|nodes": ofMap((context) => new VerbatimReply(nodes(context))),
  "cluster|info": inCluster((_call, context) => new VerbatimReply(info(context))),
  "cluster|myid": inCluster((_call, { services }) => nodeIdOf(services.keyspace.view.self)),
  "cluster|countkeysinslot": inCluster((call, { services }) =>
    services.sweep.countInSlot(slotArgument(call)),
  ),
  "cluster|getkeysinslot": inCluster(keysInSlot),
};
