// A slow, simple validator for every message. It is written from the message interfaces, independently of the
// codec, so that it can check the codec's own validation.

import { ERROR_CODES } from "../../../src/base/errors.ts";
import { unpackEntries } from "../../../src/core/store/packed-records.ts";

type Check = (value: unknown) => boolean;
type Shape = Readonly<Record<string, Check>>;

const isInteger =
  (min: number, max: number): Check =>
  (value) =>
    Number.isSafeInteger(value) && Number(value) >= min && Number(value) <= max && !Object.is(value, -0);
const uint32 = isInteger(0, 2 ** 32 - 1);
const count = isInteger(0, Number.MAX_SAFE_INTEGER);
const positive = isInteger(1, Number.MAX_SAFE_INTEGER);
const boolean: Check = (value) => typeof value === "boolean";
const finite: Check = (value) => typeof value === "number" && Number.isFinite(value) && !Object.is(value, -0);
const millis: Check = (value) =>
  finite(value) && Number(value) >= 0 && Number(value) <= Number.MAX_SAFE_INTEGER;
const bytes: Check = (value) => value instanceof Uint8Array;
const among =
  (...values: readonly unknown[]): Check =>
  (value) =>
    values.includes(value);
const matches =
  (pattern: RegExp): Check =>
  (value) =>
    typeof value === "string" && pattern.test(value);
const or =
  (...checks: readonly Check[]): Check =>
  (value) =>
    checks.some((check) => check(value));
const text: Check = (value) => typeof value === "string" && Buffer.byteLength(value) <= 1024;
const key: Check = (value) => text(value) && value !== "";
const memberId = matches(/^[A-Za-z0-9._-]{1,64}$/);
const ringId = matches(/^[0-9a-f]{16}$/);
const none = among("");
const absent = among(undefined);
const address = matches(/^[!-~]{0,300}$/);
const shortName = matches(/^[A-Za-z0-9._-]{0,64}$/);
const listOf =
  (check: Check, lengthMax: number): Check =>
  (value) =>
    Array.isArray(value) && value.length <= lengthMax && value.every((item) => check(item));
const pairOf =
  (first: Check, second: Check): Check =>
  (value) =>
    Array.isArray(value) && value.length === 2 && first(value[0]) && second(value[1]);
const slots =
  (lengthMax: number): Check =>
  (value) =>
    listOf(isInteger(0, 16_383), lengthMax)(value) &&
    (value as number[]).every((slot, index, all) => index === 0 || slot > all[index - 1]!);
const shaped =
  (shape: Shape): Check =>
  (value) => {
    if (typeof value !== "object" || value === null) return false;
    if (Object.keys(value).sort().join() !== Object.keys(shape).sort().join()) return false;
    return Object.entries(shape).every(([name, check]) => check((value as Record<string, unknown>)[name]));
  };

const slotSet = (value: unknown) => value instanceof Uint8Array && value.length === 2048;
const packedList = (itemBytes: number) => (value: unknown) =>
  value instanceof Uint8Array && value.length % itemBytes === 0 && value.length <= 2048 * itemBytes;
const format = among(0, 1, 2, 3);
const outcome = or(boolean, finite);
const entry = shaped({
  key,
  version: positive,
  origin: uint32,
  expiresAt: millis,
  format,
  value: or(bytes, among(undefined)),
  opClient: count,
  opSeq: count,
  opAttempt: uint32,
});
const set = {
  type: among("set"),
  value: bytes,
  format,
  ttlMs: millis,
  condition: among("none", "absent", "present", "version"),
  ifVersion: count,
};
const singleChange = or(
  shaped(set),
  shaped({ ...set, wantsVersion: among(true) }),
  shaped({ type: among("delete") }),
  shaped({ type: among("reserve"), holdMs: millis }),
  shaped({
    type: among("rateLimit"),
    limit: positive,
    perMs: positive,
    burst: positive,
    costs: listOf(count, 4096),
    metadata: bytes,
  }),
  shaped({
    type: among("edit"),
    operation: among(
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
    metadata: or(bytes, among(undefined)),
  }),
  shaped({ type: among("touch"), ttlMs: millis }),
  shaped({ type: among("increment"), by: finite, ttlMs: millis }),
  shaped({ type: among("increment"), by: finite, ttlMs: millis, integersOnly: among(true) }),
  shaped({ type: among("increment"), by: finite, ttlMs: millis, isPinned: among(true) }),
  shaped({ type: among("increment"), by: finite, ttlMs: millis, metadata: bytes }),
  shaped({ type: among("increment"), by: finite, ttlMs: millis, metadata: bytes, isPinned: among(true) }),
  shaped({
    type: among("put"),
    value: or(bytes, among(undefined)),
    format,
    expiresAt: millis,
    condition: among("none", "absent", "present", "version"),
    ifVersion: count,
  }),
  shaped({
    type: among("commit"),
    items: listOf(
      shaped({
        key,
        value: or(bytes, among(undefined)),
        format,
        expiresAt: millis,
        condition: among("none", "absent", "present", "version"),
        ifVersion: count,
        isRead: boolean,
      }),
      100,
    ),
  }),
);
const listedCall = shaped({
  read: or(shaped({ want: among("value", "entry", "exists"), select: or(bytes, absent) }), absent),
  change: or(singleChange, absent),
  keeping: or(
    shaped({
      keepsStale: boolean,
      keepsTags: boolean,
      keepsPinned: boolean,
      keepsEvictLast: boolean,
      staleMs: millis,
    }),
    absent,
  ),
});
const change = or(singleChange, shaped({ type: among("list"), calls: listOf(listedCall, 1024) }));
const withResults = (shape: Shape) => or(shaped(shape), shaped({ ...shape, results: bytes }));
const weight = isInteger(1, 64);
const liveness = among("alive", "suspect", "dead");
const ringState = among("joining", "warming", "active", "leaving", "condemned", "left", "evicted");
const role = among("entering", "moving", "leaving", "dead");
const transit = or(shaped({ step: positive, role, zone: shortName, weight }), absent);
const topologyMember = shaped({
  id: memberId,
  address,
  zone: shortName,
  weight,
  transit,
  liveness,
  ringState,
});
const record = shaped({
  id: memberId,
  address,
  zone: shortName,
  weight,
  transit,
  placeSeq: count,
  wanted: or(shaped({ seq: positive, zone: shortName, weight }), absent),
  generation: positive,
  incarnation: count,
  liveness,
  ringSeq: count,
  ringState,
  settledRingId: or(ringId, none),
  preparedRingId: or(ringId, none),
});
const operations = listOf(
  withResults({ opClient: count, opSeq: count, attempt: uint32, number: finite }),
  1024,
);
const updates = listOf(shaped({ record, accuser: or(memberId, none) }), 4096);
const writeMode = among("async", "quorum", "all");
const readMode = among("one", "quorum");

const nested =
  (...kinds: readonly string[]): Check =>
  (value) =>
    isValidMessage(value) && kinds.includes((value as { kind: string }).kind);

const SHAPES: Readonly<Record<string, Shape>> = {
  get: {
    id: uint32,
    key,
    read: among("one", "quorum", "any"),
    want: among("value", "entry", "exists"),
    notAfter: millis,
  },
  write: {
    id: uint32,
    key,
    change,
    write: writeMode,
    opClient: count,
    opSeq: count,
    attempt: uint32,
    isDecidedHere: boolean,
    notAfter: millis,
    begunAt: millis,
  },
  scan: {
    id: uint32,
    slots: slots(1024),
    after: text,
    prefix: text,
    limit: isInteger(1, 1000),
    isAlone: boolean,
  },
  clear: {
    id: uint32,
    slots: slots(1024),
    opClient: count,
    opSeq: count,
    attempt: uint32,
    notAfter: millis,
    begunAt: millis,
  },
  count: { id: uint32, slots: slots(1024) },
  proxy: { id: uint32, member: memberId, request: nested("scan", "count") },
  scanOwned: { id: uint32, ringId, prefix: text, limit: isInteger(1, 1000) },
  countDatabase: { id: uint32, slots: slots(1024), database: isInteger(1, 15) },
  command: { id: uint32, command: among("leave", "evict"), member: shortName },
  snapshot: { id: uint32 },
  keepPlace: { id: uint32, member: memberId },
  recover: { id: uint32 },
  place: { id: uint32, zone: or(shortName, absent), weight: or(weight, absent) },
  ping: { sentMs: millis },
  got: { id: uint32, found: boolean, format, value: bytes, version: count, expiresAt: millis },
  written: { id: uint32, outcome },
  scanned: { id: uint32, keys: listOf(key, 1000), slotsDone: isInteger(0, 1024), after: text },
  cleared: { id: uint32 },
  counted: { id: uint32, count },
  commanded: { id: uint32 },
  failed: {
    id: uint32,
    code: among(...ERROR_CODES),
    message: (value) => typeof value === "string" && value.length <= 3072,
    applied: among("no", "maybe"),
    elsewhere: boolean,
  },
  pong: { sentMs: millis, monoMs: millis, wallMs: millis },
  topology: {
    ringId: or(ringId, none),
    replicas: isInteger(1, 7),
    defaultWrite: writeMode,
    defaultRead: readMode,
    valueBytesMax: positive,
    members: listOf(topologyMember, 4096),
  },
  topologyUpdate: {
    ringId,
    members: listOf(topologyMember, 4096),
    gone: listOf(memberId, 4096),
    suspect: listOf(memberId, 4096),
    dead: listOf(memberId, 4096),
  },
  read: { id: uint32, ringId, key, opClient: count, opSeq: count, attempt: uint32, begunAt: millis },
  readReply: {
    id: uint32,
    status: among("ok", "ring", "notReplica"),
    isInSync: boolean,
    isNewcomer: boolean,
    entry: or(entry, among(undefined)),
    clearedVersion: count,
    known: or(withResults({ version: positive, outcome }), among(undefined)),
  },
  replicate: {
    id: uint32,
    ringId,
    purpose: among("client", "repair", "hint", "preCopy"),
    entry,
    over: count,
    notAfter: millis,
  },
  replicated: {
    id: uint32,
    status: among("stored", "newer", "fenced", "late", "clock", "ring", "notReplica", "full"),
    isInSync: boolean,
    heldVersion: count,
  },
  clearReplica: {
    id: uint32,
    ringId,
    slots: slots(1024),
    version: count,
    opClient: count,
    opSeq: count,
    attempt: uint32,
    begunAt: millis,
  },
  clearReplicaReply: {
    id: uint32,
    status: among("ok", "ring", "fenced"),
    isInSync: listOf(boolean, 1024),
    newest: count,
    known: count,
  },
  forward: { id: uint32, request: nested("get", "write", "scan", "scanOwned", "count", "countDatabase") },
  forwarded: { id: uint32, reply: nested("got", "written", "failed", "scanned", "counted") },
  pull: {
    id: uint32,
    ringId,
    isPreCopy: boolean,
    slots: slots(1024),
    digests: listOf(shaped({ sum: count, count: uint32 }), 1024),
    after: text,
  },
  pullLoaded: {
    id: uint32,
    ringId,
    slots: slots(1024),
    digests: listOf(shaped({ sum: count, count: uint32 }), 1024),
    after: text,
  },
  pulledSlots: {
    id: uint32,
    status: among("ok", "ring"),
    outcomes: listOf(among("sent", "same", "unlisted", "filling", "absent", "large"), 1024),
    floors: listOf(count, 1024),
    cleared: listOf(count, 1024),
    records: (value) => value instanceof Uint8Array && listOf(entry, 4096)(unpackEntries(value)),
    unmatched: bytes,
    after: text,
    load: among("idle", "serving", "busy"),
  },
  promise: {
    ...{ id: uint32, ringId, key, opClient: count, opSeq: count, attempt: uint32, begunAt: millis },
    version: positive,
    origin: uint32,
    others: listOf(shaped({ opClient: count, opSeq: count, attempt: uint32 }), 1024),
  },
  promised: {
    id: uint32,
    status: among("ok", "ring", "notReplica"),
    isInSync: boolean,
    isNewcomer: boolean,
    entry: or(entry, among(undefined)),
    clearedVersion: count,
    known: or(withResults({ version: positive, outcome }), among(undefined)),
    refusedBy: count,
    floor: count,
    operations,
    others: listOf(shaped({ version: count, number: finite }), 1024),
    isPlain: boolean,
    wasAboveHeld: boolean,
  },
  decide: {
    id: uint32,
    ringId,
    entry,
    basis: among("held", "promised", "again"),
    baseVersion: count,
    baseOrigin: uint32,
    hadValue: boolean,
    operations,
    notAfter: millis,
  },
  catchUp: { id: uint32 },
  catchUpReply: { id: uint32, isDrained: boolean, slots: slots(16_384) },
  probe: { seq: count, target: memberId, updates },
  ack: { seq: count, updates },
  probeRequest: { seq: count, target: memberId, updates },
  nack: { seq: count },
  gossip: { updates },
  sync: { wantsReply: boolean, records: listOf(record, 4096) },
  departed: {
    boots: listOf(shaped({ id: memberId, address, generation: positive, outForMs: count }), 8_192),
  },
  redisAddress: { address },
  publish: { channel: bytes, payload: bytes },
  listeners: {
    id: uint32,
    of: among("names", "channels", "patterns", "receivers"),
    names: listOf(bytes, 10_000),
  },
  shardPublish: { channel: bytes, payload: bytes },
  shardListeners: {
    id: uint32,
    of: among("names", "channels", "patterns", "receivers"),
    names: listOf(bytes, 10_000),
  },
  post: { id: uint32, channel: key, format, payload: bytes, opClient: count, opSeq: count },
  relay: { channel: key, format, payload: bytes, opClient: count, opSeq: count },
  poll: {
    id: uint32,
    action: among("open", "read", "close"),
    feed: count,
    plan: or(
      absent,
      shaped({
        type: among("key", "prefix", "keyspace", "channel"),
        name: text,
        ringId,
        skipped: listOf(memberId, 4096),
      }),
    ),
    seq: count,
    waitMs: millis,
  },
  polled: {
    id: uint32,
    status: among("ok", "lost", "full"),
    items: listOf(
      shaped({
        type: among("set", "delete", "expire", "evict", "message", "gap"),
        key: text,
        version: count,
        format,
        payload: bytes,
      }),
      1000,
    ),
  },
  listening: { id: uint32, items: listOf(shaped({ name: bytes, count }), 10_000), isWhole: boolean },
  overloaded: { ids: listOf(uint32, 4096), retryAfterMs: millis },
  trackSlots: { id: uint32, round: count, isAll: boolean, slots: slots(1024) },
  trackingSlots: { id: uint32, round: count, seq: count },
  memoryInfo: { bytes: positive },
  buildInfo: { build: matches(/^[A-Za-z0-9.+_-]{1,64}$/) },
  secrets: { fingerprints: listOf(shortName, 4) },
  askReport: { sinceMs: millis },
  report: { text: bytes },
  copyQuery: { id: uint32, key },
  copyReply: { id: uint32, text: bytes },
  pageQuery: { target: text },
  pageReply: { status: count, body: bytes },
  trackedChanges: {
    round: count,
    seq: count,
    isCleared: boolean,
    items: listOf(shaped({ key, version: count, opClient: count, opSeq: count }), 1000),
  },
  claim: { id: uint32, key, isEarly: boolean, waitMs: millis, notAfter: millis },
  claimed: {
    id: uint32,
    key,
    status: among("fresh", "yours", "taken"),
    found: boolean,
    format,
    value: bytes,
    expiresAt: millis,
    version: count,
  },
  queue: { id: uint32, key, tag: uint32, arrivedAt: millis, waitMs: millis, notAfter: millis },
  queued: { id: uint32, status: among("free", "first", "behind") },
  invalidateUpTo: {
    id: uint32,
    tags: listOf(uint32, 1000),
    prefixes: listOf(text, 1000),
    version: count,
    notAfter: millis,
  },
  follow: { id: uint32, ringId: or(ringId, none), term: uint32, next: count },
  confirm: { id: uint32, upTo: count, lacking: listOf(count, 1024), namedBefore: count },
  use: { id: uint32, keys: packedList(6) },
  followed: {
    id: uint32,
    term: uint32,
    next: count,
    status: among("current", "behind", "lost"),
    ageMs: uint32,
    changed: listOf(uint32, 16_384),
  },
  release: { id: uint32, key, version: positive, restMs: millis },
  invalidateAll: { id: uint32, tags: listOf(uint32, 1000), prefixes: listOf(text, 1000), notAfter: millis },
  pendingCutoff: {
    origin: uint32,
    id: uint32,
    prefixes: listOf(text, 1000),
    firstSlot: isInteger(0, 16_383),
    lastSlot: isInteger(0, 16_383),
    version: count,
    ttlMs: count,
  },
  invalidateRules: {
    id: uint32,
    tags: listOf(pairOf(uint32, positive), 1000),
    prefixes: listOf(pairOf(text, positive), 1000),
    taggedVersion: count,
    checksums: listOf(uint32, 1000),
    retiredVersion: count,
  },
  invalidateTags: {
    id: uint32,
    tags: listOf(uint32, 1000),
    prefixes: listOf(text, 1000),
    checksums: listOf(uint32, 1000),
    version: count,
    notAfter: millis,
  },
  invalidated: { id: uint32, newest: count },
  settle: { record: key, isCommitted: boolean, keys: listOf(key, 100) },
  purged: { id: uint32, versions: packedList(18) },
  purgeAck: { id: uint32, disputed: listOf(uint32, 2048) },
  absenceQuery: {
    id: uint32,
    key,
    version: positive,
    origin: uint32,
    isUnevictable: boolean,
    holders: listOf(memberId, 4096),
    askedAt: millis,
  },
  absenceReply: { id: uint32, cause: among("aboveFloor", "missed", "gone", "superseded", "unsure", "retry") },
  used: { keys: packedList(6) },
  idle: { keys: packedList(6) },
  pinnedRoom: { bytes: count },
  versionQuery: { id: uint32, ringId, keys: listOf(key, 512) },
  versionReply: {
    id: uint32,
    held: listOf(
      (held) =>
        held === undefined ||
        shaped({ version: count, origin: uint32, hasValue: boolean, clearedVersion: count })(held),
      512,
    ),
  },
  digestQuery: { id: uint32, ringId, slots: slotSet, checksums: listOf(count, 2048) },
  digestReply: { id: uint32, status: among("ok", "ring"), same: slotSet },
  leasePing: { sentMs: millis, ringId },
  leasePong: {
    sentMs: millis,
    monoMs: millis,
    wallMs: millis,
    generation: count,
    isSameRing: boolean,
    refusing: listOf(memberId, 4096),
  },
  revokeLeases: { id: uint32, members: listOf(memberId, 4096), slots: slots(1024) },
  leasesRevoked: { id: uint32, leftMs: millis },
  safetyQuery: { sentMs: millis },
  safetyReply: { sentMs: millis, ringId: or(ringId, none), isInSync: boolean },
  stopping: { isStopping: boolean, isReply: boolean },
  forget: { version: count, isReply: boolean },
  forgetSlots: { version: count, slots: slots(16_384) },
};

/** Whether a value is a message whose every field has a type and range that its interface allows. */
export function isValidMessage(message: unknown): boolean {
  if (typeof message !== "object" || message === null || !("kind" in message)) return false;
  const shape = SHAPES[String(message.kind)];
  const name = {
    get: "select",
    read: "select",
    promise: "select",
    decide: "patch",
    written: "results",
    replicate: "results",
  }[String(message.kind)];
  const part = name !== undefined && name in message ? { [name]: bytes } : {};
  const names = shaped({ tags: listOf(uint32, 1000), prefixes: listOf(text, 1000) });
  const rules = message.kind === "followed" && "invalidated" in message ? { invalidated: names } : {};
  const read = message.kind === "claim" && "isRead" in message && { isRead: boolean };
  const record = { version: count, number: Number.isFinite };
  const writes = listOf(
    listOf(or(withResults(record), withResults({ ...record, isDecided: boolean })), 64),
    1025,
  );
  const own = { writes, sinceVersion: count, copiedVersion: count, previousRingId: text };
  const history = or(shaped(own), shaped({ ...own, senders: listOf(text, 4096) }));
  const versions = message.kind === "promised" && "history" in message && { history };
  return (
    shape !== undefined &&
    shaped({ kind: among(message.kind), ...shape, ...part, ...rules, ...read, ...versions })(message)
  );
}
