// The public API: everything an application may import. Only entry points like this one are barrels.

export { type Applied, CacheError, type ErrorCode, type ErrorDetails } from "./base/errors.ts";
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
} from "./client/api/arguments.ts";
export type { Cache, KeyLocation } from "./client/api/cache.ts";
export type { CacheEntry } from "./client/api/cache-reads.ts";
export type { Counter, ManyEntries } from "./client/api/cache-writes.ts";
export type { ClusterMember, ClusterTopology } from "./client/api/cluster-topology.ts";
export { connect } from "./client/api/connect.ts";
export type { CacheOptions, ClientSecret, ConnectTarget } from "./client/api/options.ts";
export type { CollectionOptions } from "./client/collections/collection-key.ts";
export type { Hash } from "./client/collections/hash.ts";
export type { MemberSet } from "./client/collections/member-set.ts";
export type {
  RankOptions,
  ScoredMember,
  ScoreRangeOptions,
  SortedSet,
} from "./client/collections/sorted-set.ts";
export type { EventStream } from "./client/events/buffered-stream.ts";
export type { KeyEvent, SubscribeOptions } from "./client/events/open-streams.ts";
export type { CacheStats } from "./client/load/load-stats.ts";
export type { LoadContext } from "./client/load/loader-types.ts";
export { type LoadOptions, loaded, type WaitUntil } from "./client/load/options.ts";
export type { Election, Leader } from "./client/locks/election.ts";
export type { Lock } from "./client/locks/lock.ts";
export type { ReadFrom } from "./client/state-machine-types.ts";
export type { Transaction } from "./client/transactions/transaction.ts";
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
