// Generators of every protocol message, for property tests. All fields are within the ranges that the decoder
// accepts, including the boundaries. NaN and -0 are left out, so that `toEqual` can compare messages.

import fc from "fast-check";
import { ERROR_CODES } from "../../../src/base/errors.ts";
import type { MemberId, RingId, Slot } from "../../../src/base/ids.ts";
import type { GossipMessage, MemberRecord, Update } from "../../../src/core/messages/members.ts";
import type { Message, PeerMessage } from "../../../src/core/messages/message.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import type { Change, Entry, ValueFormat } from "../../../src/core/messages/values.ts";
import { isListable } from "../../../src/core/replica/compute-write-effect.ts";
import { packEntries } from "../../../src/core/store/packed-records.ts";

const MAX = Number.MAX_SAFE_INTEGER;

const id = fc.oneof(fc.nat({ max: 300 }), fc.nat({ max: 0xffff_ffff }));
const count = fc.oneof(fc.nat({ max: 300 }), fc.nat({ max: MAX }), fc.constantFrom(0, 2 ** 32, MAX));
const positive = count.map((value) => Math.max(1, value));
const attempt = fc.nat({ max: 9 });
const millis = fc.oneof(
  fc.constantFrom(0, 1, MAX),
  fc.nat({ max: MAX }),
  fc.double({ min: 0, max: 1e13, noNaN: true }).map((value) => value + 0),
);
const finite = fc
  .double({ noNaN: true, noDefaultInfinity: true })
  .map((value) => (Object.is(value, -0) ? 0 : value));

/** Text of at most 250 code points (1,000 bytes), including marks, controls and non-BMP characters. */
const text = fc.oneof(
  fc.string({ maxLength: 40 }),
  fc.string({ unit: "binary", maxLength: 250 }),
  fc.string({ unit: "binary", minLength: 30, maxLength: 80 }).map((rest) => `\ufeff${rest}`),
);
const key = text.map((value) => (value === "" ? "k" : value));
const bytes = fc.oneof(fc.constant(new Uint8Array(0)), fc.uint8Array({ maxLength: 300 }));
const format = fc.constantFrom<ValueFormat>(0, 1, 2, 3);
const outcome = fc.oneof(fc.boolean(), finite);
const memberId = fc.stringMatching(/^[A-Za-z0-9._-]{1,64}$/).map((value) => value as MemberId);
const memberIdOrNone = fc.oneof(memberId, fc.constant<"">(""));
const ringId = fc.stringMatching(/^[0-9a-f]{16}$/).map((value) => value as RingId);
const ringIdOrNone = fc.oneof(ringId, fc.constant<"">(""));
const zone = fc.stringMatching(/^[A-Za-z0-9._-]{0,64}$/);
const address = fc.stringMatching(/^[a-z0-9.-]{1,60}:[0-9]{1,5}$/);
const slots = (maxLength: number) =>
  fc
    .uniqueArray(fc.nat({ max: 16_383 }), { maxLength })
    .map((values) => values.sort((a, b) => a - b) as Slot[]);
const weight = fc.integer({ min: 1, max: 64 });
const liveness = fc.constantFrom("alive", "suspect", "dead");
const ringState = fc.constantFrom("joining", "warming", "active", "leaving", "condemned", "left", "evicted");
const writeMode = fc.constantFrom("async", "quorum", "all");
const readMode = fc.constantFrom("one", "quorum");

export const entryArbitrary: fc.Arbitrary<Entry> = fc.record({
  key,
  version: positive,
  origin: fc.nat({ max: 0xffff_ffff }),
  expiresAt: millis,
  format,
  value: fc.option(bytes, { nil: undefined }),
  opClient: count,
  opSeq: count,
  opAttempt: attempt,
});

const set = {
  type: fc.constant("set" as const),
  value: bytes,
  format,
  ttlMs: millis,
  condition: fc.constantFrom("none" as const, "absent", "present", "version"),
  ifVersion: count,
};
const singleChange: fc.Arbitrary<Change> = fc.oneof(
  fc.record(set),
  fc.record({ ...set, wantsVersion: fc.constant(true as const) }),
  fc.constant({ type: "delete" as const }),
  fc.record({ type: fc.constant("reserve" as const), holdMs: millis }),
  fc.record({
    type: fc.constant("rateLimit" as const),
    limit: positive,
    perMs: positive,
    burst: positive,
    costs: fc.array(count),
    metadata: bytes,
  }),
  fc.record({
    type: fc.constant("edit" as const),
    operation: fc.constantFrom(
      "put",
      "remove",
      "increment",
      "incrementInteger",
      ...(["add", "expire", "removeRange", "keepRange", "pushFirst", "pushLast", "revise"] as const),
      ...(["putHigher", "putLower"] as const),
    ),
    members: bytes,
    by: finite,
    ttlMs: millis,
    metadata: fc.option(bytes, { nil: undefined }),
  }),
  fc.record({ type: fc.constant("touch" as const), ttlMs: millis }),
  fc.record({ type: fc.constant("increment" as const), by: finite, ttlMs: millis }),
  fc.record({
    type: fc.constant("increment" as const),
    by: finite,
    ttlMs: millis,
    integersOnly: fc.constant(true as const),
  }),
  fc.record({
    type: fc.constant("increment" as const),
    by: finite,
    ttlMs: millis,
    isPinned: fc.constant(true as const),
  }),
  fc.record(
    {
      type: fc.constant("increment" as const),
      by: finite,
      ttlMs: millis,
      metadata: bytes,
      isPinned: fc.constant(true as const),
    },
    { requiredKeys: ["type", "by", "ttlMs", "metadata"] },
  ),
  fc.record({
    type: fc.constant("put" as const),
    value: fc.option(bytes, { nil: undefined }),
    format,
    expiresAt: millis,
    condition: fc.constantFrom("none" as const, "absent", "present", "version"),
    ifVersion: count,
  }),
  fc.record({
    type: fc.constant("commit" as const),
    items: fc.array(
      fc.record({
        key,
        value: fc.option(bytes, { nil: undefined }),
        format,
        expiresAt: millis,
        condition: fc.constantFrom("none" as const, "absent", "present", "version"),
        ifVersion: count,
        isRead: fc.boolean(),
      }),
      { maxLength: 5 },
    ),
  }),
);

const maybe = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined, freq: 2 });
const flag = fc.boolean();
const listedCall = fc.record({
  read: maybe(
    fc.record({ want: fc.constantFrom("value" as const, "entry", "exists"), select: maybe(bytes) }),
  ),
  change: maybe(singleChange.filter(isListable)),
  keeping: maybe(
    fc.record({
      keepsStale: flag,
      keepsTags: flag,
      keepsPinned: flag,
      keepsEvictLast: flag,
      staleMs: millis,
    }),
  ),
});
const changeArbitrary: fc.Arbitrary<Change> = fc.oneof(
  { arbitrary: singleChange, weight: 9 },
  fc.record({ type: fc.constant("list" as const), calls: fc.array(listedCall) }),
);

const role = fc.constantFrom("entering", "moving", "leaving", "dead");
/** Mostly absent, so that some lists of members have none. */
const transit = fc.oneof(
  { arbitrary: fc.constant(undefined), weight: 3 },
  fc.record({ step: positive, role, zone, weight }),
);

export const recordArbitrary: fc.Arbitrary<MemberRecord> = fc.record({
  id: memberId,
  address,
  zone,
  weight,
  transit,
  placeSeq: count,
  wanted: fc.option(fc.record({ seq: positive, zone, weight }), { nil: undefined }),
  generation: positive,
  incarnation: count,
  liveness,
  ringSeq: count,
  ringState,
  settledRingId: ringIdOrNone,
  preparedRingId: ringIdOrNone,
});

const updates: fc.Arbitrary<Update[]> = fc.array(
  fc.record({ record: recordArbitrary, accuser: memberIdOrNone }),
  { maxLength: 5 },
);

type Arbitraries = { readonly [K in Message["kind"]]: fc.Arbitrary<Extract<Message, { kind: K }>> };

const kind = <K extends string>(name: K) => fc.constant(name);

const scan = fc.record({
  kind: kind("scan"),
  id,
  slots: slots(40),
  after: text,
  prefix: text,
  limit: fc.integer({ min: 1, max: 1_000 }),
  isAlone: fc.boolean(),
});
const countRequest = fc.record({ kind: kind("count"), id, slots: slots(1_024) });
const scanOwned = fc.record({
  kind: kind("scanOwned"),
  id,
  ringId,
  prefix: text,
  limit: fc.integer({ min: 1, max: 1_000 }),
});
const countDatabase = fc.record({
  kind: kind("countDatabase"),
  id,
  slots: slots(1_024),
  database: fc.integer({ min: 1, max: 15 }),
});
const scanned = fc.record({
  kind: kind("scanned"),
  id,
  keys: fc.array(key, { maxLength: 20 }),
  slotsDone: fc.nat({ max: 1_024 }),
  after: text,
});
const counted = fc.record({ kind: kind("counted"), id, count });
const get = fc.record({
  kind: kind("get"),
  id,
  key,
  read: fc.constantFrom("one", "quorum", "any"),
  want: fc.constantFrom("value", "entry", "exists"),
  notAfter: millis,
});
const write = fc.record({
  kind: kind("write"),
  id,
  key,
  change: changeArbitrary,
  write: writeMode,
  opClient: count,
  opSeq: count,
  attempt,
  isDecidedHere: fc.boolean(),
  notAfter: millis,
  begunAt: millis,
});
const got = fc.record({
  kind: kind("got"),
  id,
  found: fc.boolean(),
  format,
  value: bytes,
  version: count,
  expiresAt: millis,
});
const written = fc.record(
  { kind: kind("written"), id, outcome, results: bytes },
  { requiredKeys: ["kind", "id", "outcome"] },
);
const failed = fc.record({
  kind: kind("failed"),
  id,
  code: fc.constantFrom(...ERROR_CODES),
  message: text,
  applied: fc.constantFrom("no", "maybe"),
  elsewhere: fc.boolean(),
});

/** The fields shared by the requests that send one digest for each of several hash slots. */
const question = slots(40).chain((asked) =>
  fc.record({
    id,
    ringId,
    slots: fc.constant(asked),
    digests: fc.array(fc.record({ sum: count, count: id }), {
      minLength: asked.length,
      maxLength: asked.length,
    }),
    after: text,
  }),
);

const slotSet = fc
  .uint8Array({ maxLength: 8 })
  .map((bits) => Uint8Array.from({ length: 2_048 }, (_, at) => bits[at] ?? 0));

const packedList = (itemBytes: number) =>
  fc.nat(5).chain((items) => fc.uint8Array({ minLength: items * itemBytes, maxLength: items * itemBytes }));

const decidedOperations = fc.array(
  fc.record(
    { opClient: count, opSeq: count, attempt, number: finite, results: bytes },
    { requiredKeys: ["opClient", "opSeq", "attempt", "number"] },
  ),
  {
    maxLength: 20,
  },
);

const pulledSlots = fc.nat({ max: 20 }).chain((slotsDone) => {
  const perSlot = { minLength: slotsDone, maxLength: slotsDone };
  return fc.record({
    kind: kind("pulledSlots"),
    id,
    status: fc.constantFrom("ok", "ring"),
    outcomes: fc.array(fc.constantFrom("sent", "same", "unlisted", "filling", "absent", "large"), perSlot),
    floors: fc.array(count, perSlot),
    cleared: fc.array(count, perSlot),
    records: fc.array(entryArbitrary, { maxLength: 5 }).map((entries) => packEntries(entries).slice()),
    unmatched: packedList(6),
    after: text,
    load: fc.constantFrom("idle", "serving", "busy"),
  });
});

/** One arbitrary per kind of message. A kind without one does not compile. */
export const MESSAGE_ARBITRARIES = {
  get,
  write,
  scan,
  clear: fc.record({
    kind: kind("clear"),
    id,
    slots: slots(40),
    opClient: count,
    opSeq: count,
    attempt: id,
    notAfter: millis,
    begunAt: millis,
  }),
  count: countRequest,
  proxy: fc.record({ kind: kind("proxy"), id, member: memberId, request: fc.oneof(scan, countRequest) }),
  scanOwned,
  countDatabase,
  command: fc.record({
    kind: kind("command"),
    id,
    command: fc.constantFrom("leave", "evict"),
    member: memberIdOrNone,
  }),
  ping: fc.record({ kind: kind("ping"), sentMs: millis }),
  got,
  written,
  scanned,
  cleared: fc.record({ kind: kind("cleared"), id }),
  counted,
  commanded: fc.record({ kind: kind("commanded"), id }),
  failed,
  pong: fc.record({ kind: kind("pong"), sentMs: millis, monoMs: millis, wallMs: millis }),
  topology: fc.record({
    kind: kind("topology"),
    ringId: ringIdOrNone,
    replicas: fc.integer({ min: 1, max: 7 }),
    defaultWrite: writeMode,
    defaultRead: readMode,
    valueBytesMax: positive,
    members: fc.array(fc.record({ id: memberId, address, zone, weight, transit, liveness, ringState }), {
      maxLength: 8,
    }),
  }),
  topologyUpdate: fc.record({
    kind: kind("topologyUpdate"),
    ringId,
    members: fc.array(fc.record({ id: memberId, address, zone, weight, transit, liveness, ringState }), {
      maxLength: 8,
    }),
    gone: fc.array(memberId, { maxLength: 8 }),
    suspect: fc.array(memberId, { maxLength: 8 }),
    dead: fc.array(memberId, { maxLength: 8 }),
  }),
  read: fc.record({
    kind: kind("read"),
    id,
    ringId,
    key,
    opClient: count,
    opSeq: count,
    attempt,
    begunAt: millis,
  }),
  readReply: fc.record({
    kind: kind("readReply"),
    id,
    status: fc.constantFrom("ok", "ring", "notReplica"),
    isInSync: fc.boolean(),
    isNewcomer: fc.boolean(),
    entry: fc.option(entryArbitrary, { nil: undefined }),
    clearedVersion: count,
    known: fc.option(
      fc.record({ version: positive, outcome, results: bytes }, { requiredKeys: ["version", "outcome"] }),
      { nil: undefined },
    ),
  }),
  replicate: fc.record(
    {
      kind: kind("replicate"),
      id,
      ringId,
      purpose: fc.constantFrom("client", "repair", "hint", "preCopy"),
      entry: entryArbitrary,
      over: count,
      notAfter: millis,
      results: bytes,
    },
    { requiredKeys: ["kind", "id", "ringId", "purpose", "entry", "over", "notAfter"] },
  ),
  replicated: fc.record({
    kind: kind("replicated"),
    id,
    status: fc.constantFrom("stored", "newer", "fenced", "late", "clock", "ring", "notReplica", "full"),
    isInSync: fc.boolean(),
    heldVersion: count,
  }),
  clearReplica: fc.record({
    kind: kind("clearReplica"),
    id,
    ringId,
    slots: slots(40),
    version: count,
    opClient: count,
    opSeq: count,
    attempt: id,
    begunAt: millis,
  }),
  clearReplicaReply: fc.record({
    kind: kind("clearReplicaReply"),
    id,
    status: fc.constantFrom("ok", "ring", "fenced"),
    isInSync: fc.array(fc.boolean(), { maxLength: 40 }),
    newest: count,
    known: count,
  }),
  forward: fc.record({
    kind: kind("forward"),
    id,
    request: fc.oneof(get, write, scan, scanOwned, countRequest, countDatabase),
  }),
  forwarded: fc.record({
    kind: kind("forwarded"),
    id,
    reply: fc.oneof(got, written, failed, scanned, counted),
  }),
  pull: question.chain((asked) =>
    fc.record({ kind: kind("pull"), isPreCopy: fc.boolean() }).map((pull) => ({ ...pull, ...asked })),
  ),
  pullLoaded: question.map((asked) => ({ kind: "pullLoaded", ...asked })),
  pulledSlots,
  catchUp: fc.record({ kind: kind("catchUp"), id }),
  catchUpReply: fc.record({ kind: kind("catchUpReply"), id, isDrained: fc.boolean(), slots: slots(2_000) }),
  probe: fc.record({ kind: kind("probe"), seq: count, target: memberId, updates }),
  ack: fc.record({ kind: kind("ack"), seq: count, updates }),
  probeRequest: fc.record({ kind: kind("probeRequest"), seq: count, target: memberId, updates }),
  nack: fc.record({ kind: kind("nack"), seq: count }),
  gossip: fc.record({ kind: kind("gossip"), updates }),
  sync: fc.record({
    kind: kind("sync"),
    wantsReply: fc.boolean(),
    records: fc.array(recordArbitrary, { maxLength: 8 }),
  }),
  departed: fc.record({
    kind: kind("departed"),
    boots: fc.array(fc.record({ id: memberId, address, generation: positive, outForMs: count }), {
      maxLength: 8,
    }),
  }),
  redisAddress: fc.record({ kind: kind("redisAddress"), address }),
  publish: fc.record({ kind: kind("publish"), channel: bytes, payload: bytes }),
  shardPublish: fc.record({ kind: kind("shardPublish"), channel: bytes, payload: bytes }),
  shardListeners: fc.record({
    kind: kind("shardListeners"),
    id,
    of: fc.constantFrom("names", "channels"),
    names: fc.array(bytes, { maxLength: 5 }),
  }),
  post: fc.record({
    kind: kind("post"),
    id,
    channel: key,
    format,
    payload: bytes,
    opClient: count,
    opSeq: count,
  }),
  relay: fc.record({
    kind: kind("relay"),
    channel: key,
    format,
    payload: bytes,
    opClient: count,
    opSeq: count,
  }),
  poll: fc.record({
    kind: kind("poll"),
    id,
    action: fc.constantFrom("open", "read", "close"),
    feed: count,
    plan: fc.option(
      fc.record({
        type: fc.constantFrom("key", "prefix", "keyspace", "channel"),
        name: text,
        ringId,
        skipped: fc.array(memberId, { maxLength: 3 }),
      }),
      { nil: undefined },
    ),
    seq: count,
    waitMs: millis,
  }),
  polled: fc.record({
    kind: kind("polled"),
    id,
    status: fc.constantFrom("ok", "lost", "full"),
    items: fc.array(
      fc.record({
        type: fc.constantFrom("set", "delete", "expire", "evict", "message", "gap"),
        key: text,
        version: count,
        format,
        payload: bytes,
      }),
      { maxLength: 5 },
    ),
  }),
  listeners: fc.record({
    kind: kind("listeners"),
    id,
    of: fc.constantFrom("names", "channels", "patterns"),
    names: fc.array(bytes, { maxLength: 5 }),
  }),
  listening: fc.record({
    kind: kind("listening"),
    id,
    items: fc.array(fc.record({ name: bytes, count }), { maxLength: 5 }),
    isWhole: fc.boolean(),
  }),
  overloaded: fc.record({
    kind: kind("overloaded"),
    ids: fc.array(id, { maxLength: 20 }),
    retryAfterMs: millis,
  }),
  trackSlots: fc.record({
    kind: kind("trackSlots"),
    id,
    round: count,
    isAll: fc.boolean(),
    slots: slots(1_000),
  }),
  trackingSlots: fc.record({ kind: kind("trackingSlots"), id, round: count, seq: count }),
  trackedChanges: fc.record({
    kind: kind("trackedChanges"),
    round: count,
    seq: count,
    isCleared: fc.boolean(),
    items: fc.array(fc.record({ key, version: count, opClient: count, opSeq: count }), { maxLength: 20 }),
  }),
  memoryInfo: fc.record({ kind: kind("memoryInfo"), bytes: positive }),
  buildInfo: fc.record({ kind: kind("buildInfo"), build: fc.stringMatching(/^[A-Za-z0-9.+_-]{1,64}$/) }),
  secrets: fc.record({
    kind: kind("secrets"),
    fingerprints: fc.array(fc.stringMatching(/^[0-9a-f]{16}$/), { maxLength: 4 }),
  }),
  snapshot: fc.record({ kind: kind("snapshot"), id }),
  keepPlace: fc.record({ kind: kind("keepPlace"), id, member: memberId }),
  recover: fc.record({ kind: kind("recover"), id }),
  place: fc.record({
    kind: kind("place"),
    id,
    zone: fc.option(zone, { nil: undefined }),
    weight: fc.option(weight, { nil: undefined }),
  }),
  claim: fc.record(
    {
      kind: kind("claim"),
      id,
      key,
      isEarly: fc.boolean(),
      waitMs: millis,
      notAfter: millis,
      isRead: fc.boolean(),
    },
    { requiredKeys: ["kind", "id", "key", "isEarly", "waitMs", "notAfter"] },
  ),
  claimed: fc.record({
    kind: kind("claimed"),
    id,
    key,
    status: fc.constantFrom("fresh", "yours", "taken"),
    found: fc.boolean(),
    format,
    value: bytes,
    expiresAt: millis,
    version: count,
  }),
  queue: fc.record({
    kind: kind("queue"),
    id,
    key,
    tag: id,
    arrivedAt: millis,
    waitMs: millis,
    notAfter: millis,
  }),
  queued: fc.record({ kind: kind("queued"), id, status: fc.constantFrom("free", "first", "behind") }),
  invalidateUpTo: fc.record({
    kind: kind("invalidateUpTo"),
    id,
    tags: fc.array(id, { maxLength: 20 }),
    prefixes: fc.array(text, { maxLength: 20 }),
    version: count,
    notAfter: millis,
  }),
  follow: fc.record({ kind: kind("follow"), id, ringId: ringIdOrNone, term: id, next: count }),
  followed: fc.record(
    {
      kind: kind("followed"),
      id,
      term: id,
      next: count,
      status: fc.constantFrom("current", "behind", "lost"),
      ageMs: id,
      changed: fc.array(id, { maxLength: 5 }),
      invalidated: fc.record({
        tags: fc.array(id, { maxLength: 5 }),
        prefixes: fc.array(key, { maxLength: 5 }),
      }),
    },
    { requiredKeys: ["kind", "id", "term", "next", "status", "ageMs", "changed"] },
  ),
  release: fc.record({ kind: kind("release"), id, key, version: positive, restMs: millis }),
  invalidateAll: fc.record({
    kind: kind("invalidateAll"),
    id,
    tags: fc.array(id, { maxLength: 20 }),
    prefixes: fc.array(text, { maxLength: 20 }),
    notAfter: millis,
  }),
  pendingCutoff: fc.record({
    kind: kind("pendingCutoff"),
    origin: id,
    id,
    prefixes: fc.array(text, { maxLength: 20 }),
    firstSlot: fc.nat(16_383),
    lastSlot: fc.nat(16_383),
    version: count,
    ttlMs: count,
  }),
  invalidateRules: fc.record({
    kind: kind("invalidateRules"),
    id,
    tags: fc.array(fc.tuple(id, positive), { maxLength: 20 }),
    prefixes: fc.array(fc.tuple(text, positive), { maxLength: 20 }),
    taggedVersion: count,
    checksums: fc.array(id, { maxLength: 20 }),
    retiredVersion: count,
  }),
  invalidateTags: fc.record({
    kind: kind("invalidateTags"),
    id,
    tags: fc.array(id, { maxLength: 20 }),
    prefixes: fc.array(text, { maxLength: 20 }),
    checksums: fc.array(id, { maxLength: 20 }),
    version: count,
    notAfter: millis,
  }),
  invalidated: fc.record({ kind: kind("invalidated"), id, newest: count }),
  promise: fc.record({
    kind: kind("promise"),
    id,
    ringId,
    key,
    opClient: count,
    opSeq: count,
    attempt,
    begunAt: millis,
    version: positive,
    origin: id,
    others: fc.array(fc.record({ opClient: count, opSeq: count, attempt }), { maxLength: 20 }),
  }),
  promised: fc.record({
    kind: kind("promised"),
    id,
    status: fc.constantFrom("ok", "ring", "notReplica"),
    isInSync: fc.boolean(),
    isNewcomer: fc.boolean(),
    entry: fc.option(entryArbitrary, { nil: undefined }),
    clearedVersion: count,
    known: fc.option(fc.record({ version: positive, outcome }), { nil: undefined }),
    refusedBy: count,
    floor: count,
    operations: decidedOperations,
    others: fc.array(fc.record({ version: count, number: finite }), { maxLength: 20 }),
    isPlain: fc.boolean(),
    wasAboveHeld: fc.boolean(),
  }),
  decide: fc.record({
    kind: kind("decide"),
    id,
    ringId,
    entry: entryArbitrary,
    basis: fc.constantFrom("held", "promised", "again"),
    baseVersion: count,
    baseOrigin: id,
    hadValue: fc.boolean(),
    operations: decidedOperations,
    notAfter: millis,
  }),
  askReport: fc.record({ kind: kind("askReport"), sinceMs: millis }),
  report: fc.record({ kind: kind("report"), text: bytes }),
  copyQuery: fc.record({ kind: kind("copyQuery"), id, key }),
  copyReply: fc.record({ kind: kind("copyReply"), id, text: bytes }),
  pageQuery: fc.record({ kind: kind("pageQuery"), target: fc.string() }),
  pageReply: fc.record({ kind: kind("pageReply"), status: count, body: bytes }),
  confirm: fc.record({
    kind: kind("confirm"),
    id,
    upTo: count,
    lacking: fc.array(count, { maxLength: 20 }),
    namedBefore: count,
  }),
  settle: fc.record({
    kind: kind("settle"),
    record: key,
    isCommitted: fc.boolean(),
    keys: fc.array(key, { maxLength: 5 }),
  }),
  use: fc.record({ kind: kind("use"), id, keys: packedList(6) }),
  purged: fc.record({ kind: kind("purged"), id, versions: packedList(18) }),
  purgeAck: fc.record({ kind: kind("purgeAck"), id, disputed: fc.array(id, { maxLength: 20 }) }),
  absenceQuery: fc.record({
    kind: kind("absenceQuery"),
    id,
    key,
    version: positive,
    origin: id,
    isUnevictable: fc.boolean(),
    holders: fc.array(memberId, { maxLength: 7 }),
    askedAt: millis,
  }),
  absenceReply: fc.record({
    kind: kind("absenceReply"),
    id,
    cause: fc.constantFrom(...(["aboveFloor", "missed", "gone", "superseded", "unsure", "retry"] as const)),
  }),
  used: fc.record({ kind: kind("used"), keys: packedList(6) }),
  idle: fc.record({ kind: kind("idle"), keys: packedList(6) }),
  pinnedRoom: fc.record({ kind: kind("pinnedRoom"), bytes: count }),
  stopping: fc.record({ kind: kind("stopping"), isStopping: fc.boolean(), isReply: fc.boolean() }),
  forget: fc.record({ kind: kind("forget"), version: count, isReply: fc.boolean() }),
  forgetSlots: fc.record({ kind: kind("forgetSlots"), version: count, slots: slots(40) }),
  versionQuery: fc.record({ kind: kind("versionQuery"), id, ringId, keys: fc.array(key, { maxLength: 8 }) }),
  versionReply: fc.record({
    kind: kind("versionReply"),
    id,
    held: fc.array(
      fc.option(fc.record({ version: count, origin: id, hasValue: fc.boolean(), clearedVersion: count }), {
        nil: undefined,
      }),
      { maxLength: 8 },
    ),
  }),
  digestQuery: fc.record({
    kind: kind("digestQuery"),
    id,
    ringId,
    slots: slotSet,
    checksums: fc.array(count, { maxLength: 8 }),
  }),
  digestReply: fc.record({
    kind: kind("digestReply"),
    id,
    status: fc.constantFrom(...(["ok", "ring"] as const)),
    same: slotSet,
  }),
  leasePing: fc.record({ kind: kind("leasePing"), sentMs: millis, ringId }),
  leasePong: fc.record({
    kind: kind("leasePong"),
    sentMs: millis,
    monoMs: millis,
    wallMs: millis,
    generation: count,
    isSameRing: fc.boolean(),
    refusing: fc.array(memberId, { maxLength: 3 }),
  }),
  revokeLeases: fc.record({
    kind: kind("revokeLeases"),
    id,
    members: fc.array(memberId, { maxLength: 3 }),
    slots: slots(3),
  }),
  leasesRevoked: fc.record({ kind: kind("leasesRevoked"), id, leftMs: millis }),
  safetyQuery: fc.record({ kind: kind("safetyQuery"), sentMs: millis }),
  safetyReply: fc.record({
    kind: kind("safetyReply"),
    sentMs: millis,
    ringId: ringIdOrNone,
    isInSync: fc.boolean(),
  }),
} satisfies Arbitraries;

const all = MESSAGE_ARBITRARIES;

export const clientRequestArbitrary: fc.Arbitrary<ClientRequest> = fc.oneof(
  all.get,
  all.write,
  all.scan,
  all.clear,
  all.count,
  all.proxy,
  all.scanOwned,
  all.countDatabase,
  all.command,
  all.place,
  all.snapshot,
  all.recover,
  all.claim,
  all.release,
  all.invalidateAll,
  all.follow,
  all.poll,
  all.post,
  all.queue,
  all.invalidateUpTo,
  all.invalidateTags,
  all.replicate,
  all.confirm,
  all.use,
  all.ping,
);
export const clientReplyArbitrary: fc.Arbitrary<ClientReply> = fc.oneof(
  all.got,
  all.written,
  all.scanned,
  all.cleared,
  all.counted,
  all.commanded,
  all.failed,
  all.overloaded,
  all.pong,
  all.topology,
  all.topologyUpdate,
  all.claimed,
  all.followed,
  all.polled,
  all.queued,
  all.replicated,
);
export const peerMessageArbitrary: fc.Arbitrary<PeerMessage> = fc.oneof(
  all.read,
  all.readReply,
  all.replicate,
  all.replicated,
  all.clearReplica,
  all.clearReplicaReply,
  all.forward,
  all.forwarded,
  all.pull,
  all.pulledSlots,
  all.promise,
  all.promised,
  all.decide,
  all.settle,
  all.invalidateRules,
  all.pendingCutoff,
  all.purged,
  all.purgeAck,
  all.absenceQuery,
  all.absenceReply,
  all.used,
  all.idle,
  all.pinnedRoom,
  all.versionQuery,
  all.versionReply,
  all.digestQuery,
  all.digestReply,
  all.leasePing,
  all.leasePong,
  all.revokeLeases,
  all.leasesRevoked,
  all.safetyQuery,
  all.safetyReply,
  all.stopping,
  all.forget,
  all.catchUp,
  all.catchUpReply,
  all.redisAddress,
  all.publish,
  all.listeners,
  all.poll,
  all.polled,
  all.relay,
  all.shardPublish,
  all.shardListeners,
  all.listening,
  all.trackSlots,
  all.trackingSlots,
  all.trackedChanges,
  all.secrets,
  all.buildInfo,
  all.memoryInfo,
  all.askReport,
  all.report,
  all.copyQuery,
  all.copyReply,
  all.ping,
  all.pong,
);
export const gossipMessageArbitrary: fc.Arbitrary<GossipMessage> = fc.oneof(
  all.probe,
  all.ack,
  all.probeRequest,
  all.nack,
  all.gossip,
  all.sync,
);
