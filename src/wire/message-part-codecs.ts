// Codecs of the values inside messages: enumerations, entries, write operations and members. The numbers of
// enumeration values and the order of fields are part of the protocol, as in `schema.ts`.

import type { ErrorCode } from "../base/errors.ts";
import type { AbsenceCause } from "../core/messages/eviction-notices.ts";
import {
  DECIDED_OPERATIONS_MAX,
  LIST_CALLS_MAX,
  MEMBERS_MAX,
  PULLED_RECORDS_MAX,
  RATE_LIMIT_CALLS_MAX,
  STORED_VERSIONS_MAX,
} from "../core/messages/limits.ts";
import type {
  DepartedBoot,
  Liveness,
  MemberRecord,
  Place,
  RingState,
  Update,
} from "../core/messages/members.ts";
import type { ChangedKey, ListenedTo } from "../core/messages/redis-server.ts";
import type {
  ClientLoad,
  Decide,
  DecidedOperation,
  HeldVersion,
  KnownWrite,
  ReadReplicaReply,
  RememberedOperation,
  RepeatedOperation,
  Replicate,
  ReplicateStatus,
  SlotDigest,
  SlotOutcome,
  WriteHistory,
} from "../core/messages/replicas.ts";
import type { TopologyMember } from "../core/messages/replies.ts";
import type { Want } from "../core/messages/requests.ts";
import type { Transit } from "../core/messages/transit.ts";
import type {
  Change,
  CollectionEdit,
  Condition,
  Entry,
  Keeping,
  ListedCall,
  RateLimitChange,
  ReadMode,
  ReadScope,
  TransactionItem,
  ValueFormat,
  WriteMode,
} from "../core/messages/values.ts";
import { isListable } from "../core/replica/compute-write-effect.ts";
import { plainEntry } from "../core/store/entry.ts";
import type { PackedEntry } from "../core/store/packed-entry.ts";
import { RecordReader } from "../core/store/packed-records.ts";
import {
  address,
  bool,
  bytes,
  type Constant,
  check,
  count,
  type Field,
  type Fields,
  finite,
  integer,
  key,
  list,
  memberId,
  memberIdOrNone,
  millis,
  oneOf,
  optional,
  outcome,
  positive,
  ringIdOrNone,
  shortName,
  struct,
  uint32,
} from "./field-codecs.ts";
import { KEY_BYTES_MAX, TRANSACTION_KEYS_MAX } from "./limits.ts";

/** The codec of a value's format. The format is already a small integer, so it is sent unchanged. */
export const format = integer(0, 3) as Field<ValueFormat>;
export const writeMode = oneOf<WriteMode>({ async: 0, quorum: 1, all: 2 });
export const readMode = oneOf<ReadMode>({ one: 0, quorum: 1 });
export const readScope = oneOf<ReadScope>({ one: 0, quorum: 1, any: 2 });
export const want = oneOf<Want>({ value: 0, entry: 1, exists: 2 });
export const condition = oneOf<Condition>({ none: 0, absent: 1, present: 2, version: 3 });
export const readStatus = oneOf<ReadReplicaReply["status"]>({ ok: 0, ring: 1, notReplica: 2 });
export const purpose = oneOf<Replicate["purpose"]>({ client: 0, repair: 1, hint: 2, preCopy: 3 });
export const replicateStatus = oneOf<ReplicateStatus>({
  stored: 0,
  newer: 1,
  fenced: 2,
  late: 3,
  clock: 4,
  ring: 5,
  notReplica: 6,
  full: 7,
});
export const basis = oneOf<Decide["basis"]>({ held: 0, promised: 1, again: 2 });
export const absenceCause = oneOf<AbsenceCause>({
  aboveFloor: 0,
  missed: 1,
  gone: 2,
  superseded: 3,
  unsure: 4,
  retry: 5,
});
export const ringStatus = oneOf<"ok" | "ring">({ ok: 0, ring: 1 });
export const clearStatus = oneOf<"ok" | "ring" | "fenced">({ ok: 0, ring: 1, fenced: 2 });
export const liveness = oneOf<Liveness>({ alive: 0, suspect: 1, dead: 2 });
export const ringState = oneOf<RingState>({
  joining: 0,
  warming: 1,
  active: 2,
  leaving: 3,
  condemned: 4,
  left: 5,
  evicted: 6,
});
const knownErrorCode = oneOf<ErrorCode>({
  ERR_INVALID_OPTION: 0,
  ERR_INVALID_ARGUMENT: 1,
  ERR_TOO_LARGE: 2,
  ERR_NO_QUORUM: 3,
  ERR_TIMEOUT: 4,
  ERR_OVERLOADED: 5,
  ERR_UNREACHABLE: 6,
  ERR_UNAUTHORIZED: 7,
  ERR_CLOSED: 8,
  ERR_PROTOCOL: 9,
  ERR_NOT_A_NUMBER: 10,
  ERR_FORBIDDEN: 11,
  ERR_UNSUPPORTED: 12,
  ERR_LOCKED: 13,
  ERR_CONFLICT: 14,
  ERR_FULL: 15,
  ERR_WRONG_TYPE: 16,
});
/** The codec of an error code. A code that only a later release knows decodes as ERR_PROTOCOL. */
export const errorCode: Constant<ErrorCode> = {
  ...knownErrorCode,
  parse: (raw) =>
    Number.isSafeInteger(raw) && (raw as number) >= knownErrorCode.values.length
      ? "ERR_PROTOCOL"
      : knownErrorCode.parse(raw),
};

export const value: Field<Uint8Array | undefined> = optional(bytes);

const entryFields = struct<Entry>({
  key,
  version: positive,
  origin: uint32,
  expiresAt: millis,
  format,
  value,
  opClient: count,
  opSeq: count,
  opAttempt: uint32,
});

export const entry: Field<Entry> = { ...entryFields, parse: (raw) => plainEntry(entryFields.parse(raw)) };

export const clientLoad: Constant<ClientLoad> = oneOf({ idle: 0, serving: 1, busy: 2 });

export const slotOutcome: Constant<SlotOutcome> = oneOf({
  sent: 0,
  same: 1,
  unlisted: 2,
  filling: 3,
  absent: 4,
  large: 5,
});

/** Packed entries (`core/store/packed-records.ts`), whose fields have the ranges of {@link entry}. */
export const records: Field<Uint8Array> = {
  ...bytes,
  parse(raw) {
    const all = bytes.parse(raw);
    const reader = new RecordReader(all);
    for (let left = PULLED_RECORDS_MAX; left > 0 && reader.next(); left--)
      check(hasValidFields(reader.packed) && reader.hasValidKey, "valid records");
    check(reader.isAtEnd, "whole records, within their limit");
    return all;
  },
};

function hasValidFields({ version, expiresAt, opClient, opSeq, keyBytes }: PackedEntry): boolean {
  const areIntegers =
    Number.isSafeInteger(version) && Number.isSafeInteger(opClient) && Number.isSafeInteger(opSeq);
  const isExpiry = expiresAt >= 0 && expiresAt <= Number.MAX_SAFE_INTEGER;
  const isKey = keyBytes > 0 && keyBytes <= KEY_BYTES_MAX;
  return areIntegers && version > 0 && opClient >= 0 && opSeq >= 0 && isExpiry && isKey;
}

const changeSet = struct<Omit<Extract<Change, { type: "set" }>, "type" | "wantsVersion">>({
  value: bytes,
  format,
  ttlMs: millis,
  condition,
  ifVersion: count,
});
const changeTouch = struct<{ ttlMs: number }>({ ttlMs: millis });
const putFields = { value, format, expiresAt: millis, condition, ifVersion: count };
const changePut = struct<Omit<Extract<Change, { type: "put" }>, "type">>(putFields);

/** Decodes an increment, `[by, ttlMs]`. Hand-written, because the generic `struct` codec is slower. */
function parseIncrement(raw: unknown): Extract<Change, { type: "increment" }> {
  check(Array.isArray(raw) && raw.length >= 2, "an array of at least 2 fields");
  return { type: "increment", by: finite.parse(raw[0]), ttlMs: millis.parse(raw[1]) };
}

/**
 * Decodes `[by, ttlMs, isPinned, metadata]`. Most increments have metadata and nothing else, so they avoid
 * the cost of object spread.
 */
function parseIncrementWithOptions(raw: unknown, wantsExpiry: boolean): Change {
  check(Array.isArray(raw) && raw.length >= 4, "an array of at least 4 fields");
  const { type, by, ttlMs } = parseIncrement(raw);
  const isPinned = bool.parse(raw[2]);
  const metadata = wantsExpiry ? value.parse(raw[3]) : bytes.parse(raw[3]);
  const plain = metadata === undefined ? { type, by, ttlMs } : { type, by, ttlMs, metadata };
  if (!isPinned && !wantsExpiry) return plain;
  return { ...plain, ...(isPinned && { isPinned }), ...(wantsExpiry && { wantsExpiry }) };
}

const changeEdit = struct<Omit<CollectionEdit, "type">>({
  operation: oneOf<CollectionEdit["operation"]>({
    put: 0,
    remove: 1,
    increment: 2,
    incrementInteger: 3,
    add: 4,
    expire: 5,
    removeRange: 6,
    keepRange: 7,
    pushFirst: 8,
    pushLast: 9,
    revise: 10,
    putHigher: 11,
    putLower: 12,
  }),
  members: bytes,
  by: finite,
  ttlMs: millis,
  metadata: value,
});
const changeRateLimit = struct<Omit<RateLimitChange, "type">>({
  limit: positive,
  perMs: positive,
  burst: positive,
  costs: list(count, RATE_LIMIT_CALLS_MAX),
  metadata: bytes,
});
const changeReserve = struct<{ holdMs: number }>({ holdMs: millis });

const transactionItem = struct<Omit<TransactionItem, "isRevision">>({ key, ...putFields, isRead: bool });
const transactionItems = list(transactionItem, TRANSACTION_KEYS_MAX);

/** The codec of a write's operation, encoded as `[type number, fields]`. */
export const change: Field<Change> = {
  pack(value) {
    if (value.type === "set") return [value.wantsVersion ? 7 : 0, changeSet.pack(value)];
    if (value.type === "delete") return [1, null];
    if (value.type === "touch") return [2, changeTouch.pack(value)];
    if (value.type === "put") return [4, changePut.pack(value)];
    if (value.type === "commit") return [6, transactionItems.pack(value.items)];
    if (value.type === "edit") return [10, changeEdit.pack(value)];
    if (value.type === "reserve") return [11, changeReserve.pack(value)];
    if (value.type === "rateLimit") return [14, changeRateLimit.pack(value)];
    if (value.type === "list") return [15, listedCalls.pack(value.calls)];
    if (value.wantsExpiry || value.metadata !== undefined) {
      const fields = [value.by, value.ttlMs, value.isPinned === true, value.metadata ?? null];
      return [value.wantsExpiry ? 13 : 9, fields];
    }
    return [value.isPinned ? 8 : value.integersOnly ? 5 : 3, [value.by, value.ttlMs]];
  },
  parse(raw) {
    check(Array.isArray(raw), "an array");
    check(raw.length >= 2, "2 fields");
    if (raw[0] === 0) return { type: "set", ...changeSet.parse(raw[1]) };
    if (raw[0] === 2) return { type: "touch", ...changeTouch.parse(raw[1]) };
    if (raw[0] === 3) return parseIncrement(raw[1]);
    if (raw[0] === 4) return { type: "put", ...changePut.parse(raw[1]) };
    if (raw[0] === 5) return { ...parseIncrement(raw[1]), integersOnly: true };
    if (raw[0] === 7) return { type: "set", ...changeSet.parse(raw[1]), wantsVersion: true };
    if (raw[0] === 8) return { ...parseIncrement(raw[1]), isPinned: true };
    if (raw[0] === 9 || raw[0] === 13) return parseIncrementWithOptions(raw[1], raw[0] === 13);
    if (raw[0] === 6) return { type: "commit", items: transactionItems.parse(raw[1]) };
    if (raw[0] === 10) return { type: "edit", ...changeEdit.parse(raw[1]) };
    if (raw[0] === 11) return { type: "reserve", ...changeReserve.parse(raw[1]) };
    if (raw[0] === 14) return { type: "rateLimit", ...changeRateLimit.parse(raw[1]) };
    if (raw[0] === 15) return { type: "list", calls: listedCalls.parse(raw[1]) };
    check(raw[0] === 1 && raw[1] === null, "a known change");
    return { type: "delete" };
  },
  weigh(value, cost) {
    if (value.type === "set") changeSet.weigh?.(value, cost);
    else if (value.type === "put") changePut.weigh?.(value, cost);
    else if (value.type === "commit") transactionItems.weigh?.(value.items, cost);
    else if (value.type === "list") listedCalls.weigh?.(value.calls, cost);
    else if (value.type === "edit") changeEdit.weigh?.(value, cost);
    else if (value.type === "rateLimit") changeRateLimit.weigh?.(value, cost);
    else if (value.type === "increment" && value.metadata !== undefined) bytes.weigh?.(value.metadata, cost);
    // Other kinds of write have only fixed-size fields, which `costOf` in `schema.ts` already allows for.
  },
};

const listedChange: Field<Change> = {
  ...change,
  parse(raw) {
    const parsed = change.parse(raw);
    check(isListable(parsed), "a change that a list may have");
    return parsed;
  },
  weigh(value, cost) {
    // Outside a list, the bound for a whole message covers the type and the fields of a fixed size.
    cost.bytes += 32;
    cost.items += 7;
    change.weigh?.(value, cost);
  },
};
const keeping = struct<Keeping>({
  keepsStale: bool,
  keepsTags: bool,
  keepsPinned: bool,
  keepsEvictLast: bool,
  staleMs: millis,
});
const listedCall = struct<Required<ListedCall>>({
  read: optional(struct<NonNullable<ListedCall["read"]>>({ want, select: value })),
  change: optional(listedChange),
  keeping: optional(keeping),
});
const listedCalls = list<ListedCall>(listedCall, LIST_CALLS_MAX);

/** A struct that is followed by the results of a list of calls, if it has any. */
function withResults<T extends { readonly results?: Uint8Array }>(own: Field<T>, at: number): Field<T> {
  return {
    pack(record) {
      const packed = own.pack(record) as unknown[];
      if (record.results === undefined) return packed;
      while (packed.length < at) packed.push(null);
      return [...packed, record.results];
    },
    parse(raw) {
      const [record, results] = [own.parse(raw), (raw as unknown[])[at]];
      return results instanceof Uint8Array ? { ...record, results } : record;
    },
    weigh(record, cost) {
      own.weigh?.(record, cost);
      if (record.results !== undefined) bytes.weigh?.(record.results, cost);
    },
  };
}

/** The fields that identify one attempt of a client's write, in wire order. */
export const operation = { opClient: count, opSeq: count, attempt: uint32 };
export const decidedOperation = withResults<DecidedOperation>(
  struct<Omit<DecidedOperation, "results">>({ ...operation, number: finite }),
  4,
);
export const repeatedOperation = struct<RepeatedOperation>(operation);
export const rememberedOperation = struct<Omit<RememberedOperation, "isDecided" | "results">>({
  version: count,
  number: finite,
});

/** The flag is appended only if it is set, which leaves other records their layout of protocol 2. */
const historyRecord: Field<RememberedOperation> = {
  pack: ({ version, number, isDecided }) => (isDecided ? [version, number, true] : [version, number]),
  parse(raw) {
    const record = rememberedOperation.parse(raw);
    return (raw as unknown[])[2] === true ? { ...record, isDecided: true } : record;
  },
  weigh(record, cost) {
    rememberedOperation.weigh?.(record, cost);
    cost.bytes++;
    cost.items++;
  },
};

const HISTORY_FIELDS = {
  writes: list(list(withResults(historyRecord, 3), STORED_VERSIONS_MAX), 1 + DECIDED_OPERATIONS_MAX),
  sinceVersion: count,
  copiedVersion: count,
  previousRingId: ringIdOrNone,
};
const ownHistory = struct<Omit<WriteHistory, "senders">>(HISTORY_FIELDS);
const senders = list(memberId, MEMBERS_MAX);

/** The senders are appended only if they are set, which leaves other histories their layout of protocol 2. */
export const writeHistory: Field<WriteHistory> = {
  pack(history) {
    const packed = ownHistory.pack(history) as readonly unknown[];
    return history.senders === undefined ? packed : [...packed, senders.pack(history.senders)];
  },
  parse(raw) {
    const history = ownHistory.parse(raw);
    const appended = (raw as unknown[])[Object.keys(HISTORY_FIELDS).length] ?? null;
    return appended === null ? history : { ...history, senders: senders.parse(appended) };
  },
  weigh(history, cost) {
    ownHistory.weigh?.(history, cost);
    senders.weigh?.(history.senders ?? [], cost);
  },
};

export const heldVersion = struct<HeldVersion>({
  version: count,
  origin: uint32,
  hasValue: bool,
  clearedVersion: count,
});

export const changedKey = struct<ChangedKey>({ key, version: count, opClient: count, opSeq: count });

export const listenedTo = struct<ListenedTo>({ name: bytes, count });

export const weight = integer(1, 64);
export const replicas = integer(1, 7);

const placedMember = { id: memberId, address, zone: shortName, weight };
const role = oneOf<Transit["role"]>({ entering: 0, moving: 1, leaving: 2, dead: 3 });
const transit = struct<Transit>({ step: positive, role, zone: shortName, weight });

/** A struct that is followed by a transit, if the member has one. */
function withTransit<T extends object>(fields: Fields<T>): Field<T & Pick<MemberRecord, "transit">> {
  const [own, length] = [struct(fields), Object.keys(fields).length];
  return {
    pack: (value) =>
      (own.pack(value) as unknown[]).concat(value.transit ? [transit.pack(value.transit)] : []),
    parse(raw) {
      const [value, added] = [own.parse(raw), (raw as unknown[])[length] ?? null];
      return Object.assign(value, { transit: added === null ? undefined : transit.parse(added) });
    },
    weigh(value, cost) {
      own.weigh?.(value, cost);
      if (value.transit !== undefined) transit.weigh?.(value.transit, cost);
    },
  };
}

export const topologyMember = withTransit<Omit<TopologyMember, "transit">>({
  ...placedMember,
  liveness,
  ringState,
});

const place = struct<Place>({ seq: positive, zone: shortName, weight });
const settledRecord = struct<Omit<MemberRecord, "placeSeq" | "wanted" | "transit">>({
  ...placedMember,
  generation: positive,
  incarnation: count,
  liveness,
  ringSeq: count,
  ringState,
  settledRingId: ringIdOrNone,
  preparedRingId: ringIdOrNone,
});
const placeChange = withTransit<Pick<MemberRecord, "placeSeq" | "wanted">>({
  placeSeq: count,
  wanted: optional(place),
});

/**
 * The codec of a cluster member's gossip record. The field that describes a change of zone or weight is
 * omitted unless the member has requested such a change.
 */
export const memberRecord: Field<MemberRecord> = {
  pack(record) {
    const packed = settledRecord.pack(record) as readonly unknown[];
    const hasMoved = record.placeSeq > 0 || record.wanted !== undefined || record.transit !== undefined;
    return hasMoved ? [...packed, placeChange.pack(record)] : packed;
  },
  parse(raw) {
    check(Array.isArray(raw), "a member record");
    const moved: unknown = raw[RECORD_FIELDS] ?? null;
    return Object.assign(settledRecord.parse(raw), moved === null ? NOT_MOVED : placeChange.parse(moved));
  },
  weigh(record, cost) {
    settledRecord.weigh?.(record, cost);
    placeChange.weigh?.(record, cost);
  },
};
const RECORD_FIELDS = 11;
const NOT_MOVED = { placeSeq: 0, wanted: undefined, transit: undefined };

export const updates = list(struct<Update>({ record: memberRecord, accuser: memberIdOrNone }), MEMBERS_MAX);
export const departedBoot = struct<DepartedBoot>({
  id: memberId,
  address,
  generation: positive,
  outForMs: count,
});
export const digest = struct<SlotDigest>({ sum: count, count: uint32 });
export const known = withResults<KnownWrite>(
  struct<Omit<KnownWrite, "results">>({ version: positive, outcome }),
  2,
);
