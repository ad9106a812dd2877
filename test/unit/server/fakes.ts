// Fakes for testing the server's I/O layer: a scripted state machine, and connections without sockets.

import type { MemberId, RingId } from "../../../src/base/ids.ts";
import type { ClusterView } from "../../../src/core/cluster/cluster-view.ts";
import { noPathCounts } from "../../../src/core/cluster/path-counts.ts";
import type { NodeEvent } from "../../../src/core/events.ts";
import type { Message, Path } from "../../../src/core/messages/message.ts";
import { PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { NodeCoreOptions } from "../../../src/core/options.ts";
import { NOT_ALONE } from "../../../src/core/read/reads.ts";
import type { Effect, Input, Machine, Now } from "../../../src/core/state-machine.ts";
import type { NodeStatus } from "../../../src/core/status.ts";
import {
  type Link,
  type LinkHandlers,
  OPEN_ACCESS,
  type RemoteIdentity,
} from "../../../src/io/links/link.ts";
import { CAPABILITIES } from "../../../src/wire/handshake.ts";

/** A fake state machine that records its inputs, and answers each with the result of `respond`. */
export class ScriptedCore implements Machine<Input, Effect> {
  readonly inputs: Input[] = [];
  readonly times: Now[] = [];
  respond: (input: Input, now: Now) => readonly Effect[] = () => [];
  nextDeadlineMs = Number.POSITIVE_INFINITY;
  clusterId = "";
  get isReady(): boolean {
    return this.statusNow.isReady;
  }

  statusNow: NodeStatus = aStatus();
  linkGeneration = 1;
  readonly mayExit = true;
  readonly isWarm = false;
  readonly hasQuorum = () => true;
  readonly wouldJoin = () => true;
  readonly standing = () => undefined;
  readonly noticeIfSuperseded = () => undefined;
  readonly giveBack = () => {};

  /** Takes the place of the state machine of a node with these options. */
  standInFor({ clusterId, generation }: NodeCoreOptions): NodeCore {
    this.clusterId = clusterId;
    this.linkGeneration = generation;
    return this as unknown as NodeCore;
  }

  step(input: Input, now: Now): readonly Effect[] {
    this.inputs.push(input);
    this.times.push(now);
    if (input.kind === "clusterId") this.clusterId = input.clusterId;
    return this.respond(input, now);
  }

  deadline(): number {
    return this.nextDeadlineMs;
  }

  readonly view: ClusterView = {
    self: "n1" as MemberId,
    plannedRingId: "",
    olderRingId: undefined,
    isRestoreWindowOpen: false,
    mayBeClearedElsewhere: () => false,
    hasRestarted: () => false,
    newcomerIds: () => [],
    ring: undefined,
    previousRing: undefined,
    isUsable: () => true,
    mayBeInSync: () => true,
    mayBeBypassed: () => false,
    isDown: () => false,
    hasEnded: () => false,
    plannedRing: undefined,
    speaks: () => true,
    isSettled: true,
    newcomers: () => [],
    isMember: () => true,
    isCondemned: () => false,
    isLoadingLate: () => false,
    hasLeft: () => false,
    lacking: () => [],
    allSpeak: () => true,
    toPeerMono: () => 0,
  };

  safety() {
    return this.status();
  }

  getAlone(): typeof NOT_ALONE {
    return NOT_ALONE;
  }

  wallMs(now: Now): number {
    return now.wallMs;
  }

  status(): NodeStatus {
    return this.statusNow;
  }

  /** The kind of each input received so far. */
  get kinds(): readonly string[] {
    return this.inputs.map(({ kind }) => kind);
  }
}

export function aStatus(changes: Partial<NodeStatus> = {}): NodeStatus {
  return {
    id: "n1" as MemberId,
    address: "127.0.0.1:1",
    clusterName: "ringhold",
    genesisId: "g1",
    ringId: "00000000000000aa" as RingId,
    replicas: 3,
    uptimeMs: 1_500,
    isReady: true,
    isSafe: true,
    verdict: "SAFE: all copies are there",
    members: [],
    change: {
      phase: "none",
      entering: [],
      going: [],
      moving: [],
      waitingFor: [],
      slotsDone: 0,
      slotsTotal: 0,
      elapsedMs: 0,
    },
    paths: noPathCounts(),
    copied: { entriesTotal: 0, bytesTotal: 0, largest: { entries: 0, bytes: 0, ms: 0 } },
    slotsWarming: 0,
    lacking: {},
    copiesMin: 3,
    slotsUnavailable: 0,
    tolerates: "nothing",
    recover: "replaced",
    slotsUnderReplicated: 0,
    hints: { count: 0, bytes: 0 },
    pending: 0,
    clockSkewMs: 0,
    store: { entries: 3, tombstones: 1, bytes: 300, bytesMax: 1000, evictionsTotal: 0, expirationsTotal: 0 },
    ...changes,
  };
}

/** A fake connection whose other end is controlled by the test. */
export class FakeLink implements Link {
  readonly remoteAddress = "127.0.0.1:9";
  readonly path: Path;
  readonly remote: RemoteIdentity;
  readonly sent: Message[] = [];
  bufferedBytes = 0;
  isOpen = true;
  closeReason: string | undefined;
  #handlers: LinkHandlers | undefined;

  constructor(path: Path, remote: Partial<RemoteIdentity> = {}) {
    this.path = path;
    this.remote = {
      role: path === "client" ? "client" : "node",
      clusterName: "ringhold",
      clusterId: "g1",
      id: path === "client" ? "" : "n2",
      generation: 1,
      address: "127.0.0.1:2",
      clientId: path === "client" ? 7 : 0,
      replicas: 3,
      protocol: PROTOCOL_MAX,
      capabilities: CAPABILITIES,
      access: OPEN_ACCESS,
      ...remote,
    };
  }

  /** Passes the connection to `onLink`, as a real one does after its handshake. */
  open(onLink: (link: Link) => LinkHandlers): this {
    this.#handlers = onLink(this);
    return this;
  }

  receive(...messages: Message[]): void {
    if (this.isOpen) this.#handlers?.onMessages(messages);
  }

  /** Tells the connection's handlers that this message was too large. */
  oversized(message: Message): void {
    this.#handlers?.onOversized?.(message, "too large");
  }

  send(message: Message): void {
    if (this.isOpen) this.sent.push(message);
  }

  close(): void {
    this.terminate("closed");
  }

  terminate(reason = "terminated"): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.closeReason = reason;
    this.#handlers?.onClose(reason);
  }
}

const member = "n2" as MemberId;
const ringId = "00000000000000aa" as RingId;

/** One sample event of each type. The mapped type makes a missing one a compile error. */
export const ONE_EVENT_OF_EACH_TYPE: {
  readonly [Type in NodeEvent["type"]]: Extract<NodeEvent, { type: Type }>;
} = {
  memberLiveness: { type: "memberLiveness", member, liveness: "suspect", incarnation: 1, by: "" },
  memberRingState: { type: "memberRingState", member, ringState: "active" },
  memberAddress: { type: "memberAddress", member, address: "a:1" },
  memberPlace: { type: "memberPlace", member, zone: "z", weight: 2 },
  refuted: { type: "refuted", incarnation: 2 },
  duplicateId: { type: "duplicateId", member, address: "a:1" },
  clockLeapt: { type: "clockLeapt", ms: 3_600_000 },
  stalled: { type: "stalled", ms: 250 },
  genesis: { type: "genesis", genesisId: "g", isFounder: true },
  waitingForSeeds: { type: "waitingForSeeds", seeds: ["a:1"] },
  ringChanged: { type: "ringChanged", ringId, members: 3, slotsGained: 1, slotsLost: 2 },
  peerReachable: { type: "peerReachable", member, isReachable: false },
  fillStarted: { type: "fillStarted", slots: 5 },
  fillFinished: { type: "fillFinished", slots: 5, entries: 9, ms: 10 },
  settled: { type: "settled", ringId },
  filledFromFew: { type: "filledFromFew", slots: 3 },
  hintStored: { type: "hintStored", target: member },
  hintsReplayed: { type: "hintsReplayed", target: member, count: 7 },
  recoveryBlocked: {
    type: "recoveryBlocked",
    missing: [member],
    command: "ringhold member remove a --force",
  },
  tableOverflow: { type: "tableOverflow", table: "loads", count: 3 },
  hintsDropped: { type: "hintsDropped", target: member, count: 4, reason: "overflow" },
  caughtUp: { type: "caughtUp", ms: 5 },
  readRepaired: { type: "readRepaired", replicas: 2 },
  availability: { type: "availability", isAvailable: false, slots: 3 },
  discarding: { type: "discarding", reason: "majorityLost", slots: 1, what: "the entries of 1 slot" },
  majorityRecovered: { type: "majorityRecovered", missing: [], slotsKept: 0 },
  clusterSuperseded: { type: "clusterSuperseded", genesisId: "g", hasDiverged: false },
  writeReissued: { type: "writeReissued" },
  writeDeduplicated: { type: "writeDeduplicated" },
  noQuorum: { type: "noQuorum", write: true },
  clockOff: { type: "clockOff", skewMs: 900, isOff: true },
  versionRefused: { type: "versionRefused", member, aheadMs: 900 },
  forged: { type: "forged", member, what: "version" },
  quarantined: { type: "quarantined", member, ms: 60_000 },
  overload: { type: "overload", isOverloaded: true, waitedMs: 41 },
  evicting: { type: "evicting", member },
  leaving: { type: "leaving" },
  released: { type: "released" },
};
