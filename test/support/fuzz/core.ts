// Fuzzes the node's state machine with valid messages whose fields have boundary values. The senders are
// clients, a member and a non-member. The node must not throw, must answer every request, and must not change
// its data if it rejected all requests.

import fc from "fast-check";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import { SLOT_COUNT, type Slot } from "../../../src/base/ids.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { MiniCluster } from "../../unit/core/mini-cluster.ts";
import {
  clientRequestArbitrary,
  gossipMessageArbitrary,
  peerMessageArbitrary,
} from "../../unit/wire/arbitraries.ts";

/** The longest time that a node may take to answer: its request timeout, plus the delay of its timer. */
const ANSWER_MS = 2_500;

/** Feeds `count` client requests to a new single-node cluster. Returns the problems found. */
export function fuzzClientCore(hashes: Hashes, seed: number, count: number): readonly string[] {
  const cluster = new MiniCluster(hashes);
  cluster.start("n1", { replicas: 1 });
  const { store } = cluster.nodes.get("n1")!;
  cluster.run(500);
  const wrong: string[] = [];
  const requests = fc.sample(
    clientRequestArbitrary.filter(({ kind }) => kind !== "command" && kind !== "ping"),
    { numRuns: count, seed },
  );
  for (const request of requests) {
    const before = valuesIn(store);
    cluster.replies.length = 0;
    cluster.input("n1", { kind: "client", client: 1, request });
    const { id } = request as { readonly id: number };
    for (let waited = 0; waited < ANSWER_MS && answerOf(cluster, id) === undefined; waited += 50) {
      cluster.run(50);
    }
    const answer = answerOf(cluster, id);
    if (answer === undefined) wrong.push(`no answer to ${JSON.stringify(request)}`);
    else if (answer.kind === "failed" && answer.applied === "no" && valuesIn(store) !== before)
      wrong.push(`"${answer.code}" changed something: ${JSON.stringify(request)}`);
  }
  return wrong;
}

/**
 * Feeds `count` messages to one node of a three-node cluster, first from a member and then from an unknown
 * sender. Throws if the node's state machine throws.
 */
export function fuzzPeerCore(hashes: Hashes, seed: number, count: number): void {
  for (const from of ["n2", "stranger"] as MemberId[]) {
    const cluster = new MiniCluster(hashes);
    for (const name of ["n1", "n2", "n3"]) cluster.start(name);
    cluster.run(3_000);
    const peer = fc.sample(peerMessageArbitrary, { numRuns: count, seed });
    const gossip = fc.sample(gossipMessageArbitrary, { numRuns: count, seed: seed + 1 });
    for (let index = 0; index < count; index++) {
      cluster.input("n1", { kind: "peer", from, message: peer[index]! });
      cluster.input("n1", { kind: "gossip", from, fromAddress: `${from}:1`, message: gossip[index]! });
      // A node quarantines a sender of forged messages. Wait that out, or most input would be ignored.
      cluster.run(index % 10 === 0 ? 61_000 : 5);
    }
  }
}

function answerOf(cluster: MiniCluster, id: number): ClientReply | undefined {
  return cluster.replies.find((reply) =>
    reply.kind === "overloaded" ? reply.ids.includes(id) : "id" in reply && reply.id === id,
  );
}

/**
 * Serializes the data that readers can see. It omits versions, because a node may raise a version without a
 * write, to block a duplicate request.
 */
function valuesIn(store: Pick<Store, "digest" | "entries">): string {
  const values: string[] = [];
  for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++) {
    if (store.digest(slot).count === 0) continue;
    for (const { key, value, format, expiresAt } of store.entries(slot))
      if (value !== undefined) values.push(JSON.stringify([key, format, expiresAt, [...value]]));
  }
  return values.sort().join("\n");
}
