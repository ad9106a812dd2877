// Lightweight fake cluster members. Each listens on its own port, and sends only what an idle node would
// send. Hundreds fit into one process, so one real node can be measured as part of a large cluster.
//
// They answer pings, gossip probes and membership syncs. They also send these to the real node at the rates
// that it would see in a real cluster (for pings, see `core/liveness/heartbeats.ts`).

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import type { MemberId, RingId } from "../../../src/base/ids.ts";
import { roundOf } from "../../../src/core/liveness/heartbeats.ts";
import type { MemberRecord } from "../../../src/core/messages/members.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { MEMBERSHIP_DEFAULTS } from "../../../src/core/options.ts";
import { computeRingId, ringParameters } from "../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import type { Link, LinkHandlers, LocalIdentity } from "../../../src/io/links/link.ts";
import { LinkAcceptor } from "../../../src/io/links/link-acceptor.ts";
import { dialLink } from "../../../src/io/links/link-dial.ts";
import { readNow } from "../../../src/io/time/clock.ts";

const REPLICAS = 3;
const { leaseMs, probeIntervalMs, syncIntervalMs } = MEMBERSHIP_DEFAULTS;

/** The identity and address of the one real node among the fake members. */
export interface RealNode {
  readonly id: string;
  readonly address: string;
  readonly clusterName: string;
}

interface StandIn {
  readonly record: MemberRecord;
  link: Link | undefined;
  pingedMs: number;
}

/** Starts `count` fake members, and announces them to the real node as active, in-sync ring members. */
export async function startStandIns(count: number, node: RealNode): Promise<void> {
  const generation = Date.now();
  const standIns: StandIn[] = [];
  let genesisId = "";
  const identityOf = ({ record }: StandIn): LocalIdentity => ({
    role: "node",
    clusterName: node.clusterName,
    genesisId,
    id: record.id,
    generation,
    address: record.address,
    clientId: 0,
    replicas: REPLICAS,
  });
  for (let index = 0; index < count; index++) {
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
    const standIn = { record: recordOf(index, address, generation), link: undefined, pingedMs: 0 };
    standIns.push(standIn);
    new LinkAcceptor({
      identity: () => identityOf(standIn),
      onLink: (link) => handlersOf(link, standIn),
    }).attach(server);
  }

  const members = [{ id: node.id as MemberId }, ...standIns.map(({ record }) => record)];
  const ringMembers = members.map(({ id }) => ({ id, weight: 1, zone: "" }));
  const settledRingId = computeRingId(ringMembers, ringParameters(REPLICAS), await loadHashes());
  const records = standIns.map(({ record }) => ({ ...record, settledRingId }));
  const { roundMs } = roundOf(count, leaseMs);

  function handlersOf(link: Link, standIn: StandIn): LinkHandlers {
    if (link.path === "peer") standIn.link = link;
    return {
      onMessages: (messages) => {
        for (const message of messages) answer(link, standIn, message);
      },
      onClose: () => {
        if (standIn.link === link) standIn.link = undefined;
      },
    };
  }

  function answer(link: Link, standIn: StandIn, message: Message): void {
    const { monoMs, wallMs } = readNow();
    if (message.kind === "ping") {
      link.send({ kind: "pong", sentMs: message.sentMs, monoMs, wallMs });
      if (monoMs - standIn.pingedMs >= roundMs / 2) ping(standIn, monoMs);
    } else if (message.kind === "probe" || message.kind === "probeRequest") {
      link.send({ kind: "ack", seq: message.seq, updates: [] });
    } else if (message.kind === "sync") {
      if (message.wantsReply) link.send({ kind: "sync", wantsReply: false, records });
    } else if (message.kind === "catchUp") {
      link.send({ kind: "catchUpReply", id: message.id, isDrained: true, slots: [] });
    }
  }

  function ping(standIn: StandIn, monoMs: number): void {
    standIn.pingedMs = monoMs;
    standIn.link?.send({ kind: "ping", sentMs: monoMs });
  }

  const first = standIns[0]!;
  const gossip = await dialLink({
    address: node.address,
    path: "gossip",
    identity: identityOf(first),
    timeoutMs: 5_000,
    onLink: (link) => {
      genesisId = link.remote.genesisId;
      return handlersOf(link, first);
    },
  });
  gossip.send({ kind: "sync", wantsReply: false, records });

  setInterval(() => {
    const { monoMs } = readNow();
    for (const standIn of standIns) if (monoMs - standIn.pingedMs >= roundMs) ping(standIn, monoMs);
  }, 50);
  let seq = 0;
  setInterval(() => {
    gossip.send({ kind: "probe", seq: seq++, target: node.id as MemberId, updates: [] });
  }, probeIntervalMs);
  setInterval(() => gossip.send({ kind: "sync", wantsReply: true, records }), syncIntervalMs);
}

function recordOf(index: number, address: string, generation: number): MemberRecord {
  return {
    id: `stand-in-${index}` as MemberId,
    address,
    zone: "",
    weight: 1,
    placeSeq: 0,
    wanted: undefined,
    generation,
    incarnation: 0,
    liveness: "alive",
    ringSeq: 1,
    ringState: "active",
    settledRingId: "" as RingId | "",
    preparedRingId: "",
  };
}
