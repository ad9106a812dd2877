// The public API: everything an application may import. Only entry points like this one are barrels.

export { type Applied, CacheError, type ErrorCode, type ErrorDetails } from "./base/errors.ts";
export type { Cache, KeyLocation } from "./client/cache.ts";
export type {
  CallOptions,
  DeleteOptions,
  ElectionOptions,
  IncrementOptions,
  KeepOptions,
  KeysOptions,
  LockOptions,
  ManyEntry,
  ReadOptions,
  SetManyOptions,
  SetOptions,
  Ttl,
  ViewOptions,
  WriteOptions,
} from "./client/calls/arguments.ts";
export type { CacheStats } from "./client/calls/client-stats.ts";
export type { ClusterMember, ClusterTopology } from "./client/calls/cluster-topology.ts";
export type { CacheOptions, ClientSecret, ConnectTarget } from "./client/calls/options.ts";
export type { RateLimitOptions, RateLimitResult } from "./client/calls/rate-limit.ts";
export type { CacheEntry } from "./client/calls/single-reads.ts";
export type { Counter } from "./client/calls/single-writes.ts";
export { connect } from "./client/connect.ts";
export type { ReadFrom } from "./client/core/contract/state-machine-types.ts";
export type { WaitUntil } from "./client/driver/client-settings.ts";
export type { EntryList, ManyEntries } from "./client/features/bulk/bulk-calls.ts";
export type { CollectionOptions } from "./client/features/collections/collection-key.ts";
export type { Hash } from "./client/features/collections/hash.ts";
export type { MemberSet } from "./client/features/collections/member-set.ts";
export type {
  AddScoreOptions,
  RankOptions,
  ScoredMember,
  ScoreRangeOptions,
  SortedSet,
  TrimOptions,
} from "./client/features/collections/sorted-set.ts";
export type { EventStream } from "./client/features/events/buffered-stream.ts";
export type { KeyEvent, SubscribeOptions } from "./client/features/events/open-streams.ts";
export type { LoadMany } from "./client/features/loading/get-or-set.ts";
export type { LoadedRows } from "./client/features/loading/loaded-rows.ts";
export type { LoadContext } from "./client/features/loading/loader-types.ts";
export { type LoadOptions, loaded } from "./client/features/loading/options.ts";
export type { Election, Leader } from "./client/features/locks/election.ts";
export type { Lock } from "./client/features/locks/lock.ts";
export type { Transaction } from "./client/features/transactions/transaction.ts";
export type { CollectionValue, Member } from "./client/values/collection-value.ts";
export type { NodeEvent } from "./core/events.ts";
export type { Liveness, RingState } from "./core/messages/members.ts";
export type { ReadMode, WriteMode } from "./core/messages/values.ts";
export type { RecoverMode } from "./core/options.ts";
export type { MemberStatus, NodeStatus } from "./core/status.ts";
export { createCache } from "./create-cache.ts";
export { type EmbeddedNode, type NodeCacheOptions, startNode } from "./embedded.ts";
export type { CreateCacheOptions } from "./hosting/settings.ts";
export type { TlsOptions } from "./io/links/link.ts";
export type { NodeOptions } from "./server/options.ts";
export type { NodeTls, NodeTlsFiles } from "./server/security/tls.ts";
