// Test fixture: the replication components of one node, with a hand-made view of the cluster. By default
// there are three members and every hash slot is in sync. Outgoing messages are collected, not sent.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { ClusterView } from "../../../src/core/cluster/cluster-view.ts";
import { HybridClock, stampOf } from "../../../src/core/cluster/hybrid-clock.ts";
import { Outbox } from "../../../src/core/cluster/outbox.ts";
import { SlotStates } from "../../../src/core/cluster/slot-states.ts";
import { OtherSlotHolders } from "../../../src/core/eviction/other-slot-holders.ts";
import { PurgeHistory } from "../../../src/core/eviction/purge-history.ts";
import { PurgeLog } from "../../../src/core/eviction/purge-log.ts";
import { GrantedLeases } from "../../../src/core/leases/granted-leases.ts";
import type { PeerMessage } from "../../../src/core/messages/message.ts";
import { PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import type { Replicate } from "../../../src/core/messages/replicas.ts";
import type { Entry } from "../../../src/core/messages/values.ts";
import { REPLICATION_DEFAULTS } from "../../../src/core/options.ts";
import { PinnedQuota } from "../../../src/core/quota/pinned-quota.ts";
import { noCopies } from "../../../src/core/repair/copy-counts.ts";
import { HintedHandoff } from "../../../src/core/repair/hinted-handoff.ts";
import { DeduplicationTable } from "../../../src/core/replica/deduplication-table.ts";
import { PaxosAcceptor } from "../../../src/core/replica/paxos-acceptor.ts";
import { PaxosPromises } from "../../../src/core/replica/paxos-promises.ts";
import { PendingCutoffs } from "../../../src/core/replica/pending-cutoffs.ts";
import { Replica } from "../../../src/core/replica/replica.ts";
import { TagChangingWrites } from "../../../src/core/replica/tag-changing-writes.ts";
import { Ring, ringParameters } from "../../../src/core/ring/ring.ts";
import type { Effect, Now } from "../../../src/core/state-machine.ts";
import { isPrepared } from "../../../src/core/store/entry.ts";
import { SegmentStore } from "../../../src/core/store/segment-store.ts";
import {
  CommitParticipant,
  type CommitParticipantParts,
} from "../../../src/core/transactions/commit-participant.ts";

export const WALL_MS = 1_800_000_000_000;
export const SELF = "a" as MemberId;

export function at(monoMs: number): Now {
  return { monoMs, wallMs: WALL_MS + monoMs };
}

/** Returns the entry version for the time `n` ms after the fixture's start. */
export function version(n: number): number {
  return stampOf(WALL_MS + n);
}

export function entry(over: Partial<Entry> = {}): Entry {
  const value = new Uint8Array([1]);
  return {
    key: "k",
    version: version(0),
    origin: 9,
    expiresAt: 0,
    format: 2,
    value,
    opClient: 0,
    opSeq: 0,
    opAttempt: 1,
    ...over,
  };
}

export interface FixtureOptions {
  readonly self?: MemberId;
  readonly replicas?: number;
}

export function makeFixture(
  hashes: Hashes,
  members: readonly string[] = ["a", "b", "c"],
  { self = SELF, replicas = 3 }: FixtureOptions = {},
) {
  const ringMembers = members.map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
  const ring = Ring.build(ringMembers, ringParameters(replicas), hashes);
  const usable = new Set<string>(members);
  const gone = new Set<string>();
  const left = new Set<string>();
  const change = {
    isSettled: true,
    isTimeKnown: true,
    /** The time at which the whole cluster restarted from snapshots, if it did. */
    restartedMs: undefined as number | undefined,
    /** The protocol of every other member. */
    protocol: PROTOCOL_MAX,
    /** Whether the unreachable members may still run. */
    mayBeBypassed: false,
    ended: [] as readonly string[],
    newcomers: [] as readonly MemberId[],
    previousRing: undefined as Ring | undefined,
    /** How far the peers' monotonic clocks are ahead; `undefined` if unknown. Paxos requires this offset. */
    peersAheadMs: 0 as number | undefined,
  };
  const view: ClusterView = {
    self,
    plannedRingId: "",
    olderRingId: undefined,
    isRestoreWindowOpen: false,
    mayBeClearedElsewhere: () => false,
    hasRestarted: () => false,
    newcomerIds: () => [],
    ring,
    isUsable: (member) => usable.has(member),
    mayBeInSync: () => true,
    mayBeBypassed: () => change.mayBeBypassed,
    isDown: (member) => change.ended.includes(member),
    hasEnded: (member) => change.ended.includes(member),
    plannedRing: undefined,
    get previousRing() {
      return change.previousRing;
    },
    get isSettled() {
      return change.isSettled;
    },
    newcomers: () => change.newcomers,
    isMember: (member) => !gone.has(member),
    isCondemned: () => false,
    isLoadingLate: () => false,
    hasLeft: (member) => left.has(member),
    speaks: (member, protocol) => member === self || change.protocol >= protocol,
    allSpeak: (protocol) => change.protocol >= protocol,
    lacking: (protocol) => ringMembers.map(({ id }) => id).filter((id) => !view.speaks(id, protocol)),
    toPeerMono: (_member, monoMs) => (change.peersAheadMs === undefined ? 0 : monoMs + change.peersAheadMs),
  };
  const store = new SegmentStore({ bytesMax: 64 * 1024 * 1024 }, hashes);
  const outbox = new Outbox((member) => `${member}:1`);
  const slots = new SlotStates();
  slots.adopt(ring, self, true);
  const operations = new DeduplicationTable(1_000);
  const clock = new HybridClock(500);
  let lastId = 0;
  const nextId = () => ++lastId;
  const options = { ...REPLICATION_DEFAULTS, hintsPerTargetMax: 5 };
  const repaired: string[] = [];
  const busy = { isBusy: false };
  const log = new PurgeLog();
  const purges = new PurgeHistory({ log, store, slots, peers: new OtherSlotHolders(view) }, false);
  store.listen({ purged: (purged) => purges.purged(purged), used: () => {}, idle: () => {} });
  const suspects: string[] = [];
  const askedToCompare: string[] = [];
  const promises = new PaxosPromises();
  /** Runs the requests that the node sends to itself. A complete node would route them. */
  const own: { call: CommitParticipantParts["call"] } = { call: () => {} };
  const onStored = (stored: Entry, now: Now) => {
    if (isPrepared(stored)) transactions.prepared(stored, now);
  };
  const cutoffs = new PendingCutoffs({
    store,
    view,
    clock,
    outbox,
    nextId,
    startedMs: Number.NEGATIVE_INFINITY,
  });
  const transactions = new CommitParticipant({
    cutoffs,
    ...{ store, view, outbox, requestMsMax: options.requestMsMax },
    call: (...request) => own.call(...request),
    onSettled: onStored,
    restartedMs: () => change.restartedMs,
    repair: (key) => repaired.push(key),
  });
  const tagChanges = new TagChangingWrites();
  const copies = {
    cutoffs,
    ...{ store, clock, operations, slots, promises, transactions, view, outbox, clockSkewMsMax: 500 },
    onStored,
    purges,
    isTimeKnown: () => change.isTimeKnown,
  };
  const demanded: number[] = [];
  const replica = new Replica({ ...copies, onDemand: (slot) => demanded.push(slot) });
  const acceptor = new PaxosAcceptor(copies, replica);
  const hints = new HintedHandoff({
    ...{ store, slots, view, outbox, options, nextId },
    shouldThrottle: () => busy.isBusy,
    repair: (key) => repaired.push(key),
    clearOwn: (message, now) => replica.clear(message, now),
    acceptor,
  });
  const grants = new GrantedLeases({
    ...{ store, slots, view, hints, startedMs: Number.NEGATIVE_INFINITY },
    invalidationSync: { hasConfirmed: () => true, sendUnconfirmed: () => {} },
    generation: () => 1,
    isRefusing: (member) => change.ended.includes(member),
    tripMs: () => 0,
  });
  const replicate = (over: Partial<Replicate> = {}): Replicate => {
    const written = over.entry ?? entry();
    const base = { kind: "replicate", id: 1, ringId: ring.id, purpose: "client", notAfter: 0 } as const;
    return { ...base, over: written.version - 1, ...over, entry: written };
  };
  return {
    nextId,
    isTimeKnown: () => change.isTimeKnown,
    received: noCopies(),
    tagChanges,
    cutoffs,
    options,
    ring,
    view,
    usable,
    gone,
    left,
    change,
    store,
    outbox,
    slots,
    operations,
    clock,
    hints,
    grants,
    busy,
    promises,
    transactions,
    own,
    replica,
    acceptor,
    replicate,
    repaired,
    demanded,
    log,
    purges,
    suspects,
    askedToCompare,
    quota: new PinnedQuota({ store, view, outbox }),
    suspect: (key: string) => void suspects.push(key),
    mayBeStale: (member: MemberId) => void askedToCompare.push(member),
    hasHint: (key: string) => hints.has(key),
  };
}

/** Returns the messages that the effects send to other nodes, as [recipient, message]. */
export function sent(effects: readonly Effect[]): [string, PeerMessage][] {
  const messages: [string, PeerMessage][] = [];
  for (const effect of effects) {
    if (effect.kind === "send" && effect.path === "peer") messages.push([effect.to, effect.message]);
  }
  return messages;
}
