// A client's options after validation, which all layers from the driver up read. `calls/options.ts` resolves
// them.

import type { GetReply } from "../../core/messages/replies.ts";
import type { Want } from "../../core/messages/requests.ts";
import type { ReadMode, WriteMode } from "../../core/messages/values.ts";
import type { TlsOptions } from "../../io/links/link.ts";
import type { SecretList } from "../../io/security/auth-proofs.ts";
import type { ReadFrom } from "../core/contract/state-machine-types.ts";
import type { Decode } from "../values/value-codec.ts";

/** The options, with all defaults filled in. */
export interface ResolvedClientOptions {
  readonly seeds: readonly string[];
  readonly timeoutMs: number;
  /** Whether the application set `timeout` explicitly. */
  readonly isTimeoutGiven: boolean;
  readonly connectTimeoutMs: number;
  /** Returns the secrets to offer (several during a rotation). A function, so logged options hide them. */
  readonly secrets: () => SecretList;
  /** The user to authenticate as; "" to use the cluster's shared secret. */
  readonly user: string;
  readonly tls: TlsOptions | undefined;
  readonly write: WriteMode | undefined;
  readonly read: ReadMode | undefined;
  readonly readFrom: ReadFrom;
  /** The zone (such as a rack) in which this client runs; "" for none. */
  readonly zone: string;
  /** Set if this client belongs to a node that runs in the same process. */
  readonly ownNode?: OwnNode;
  readonly cluster: string;
  readonly isUnref: boolean;
  readonly isLazy: boolean;
  readonly decode: Decode;
  readonly useRecords: boolean;
  /** The default storage options of writes, such as `ttl` and `tags`. */
  readonly keep: KeepPlan;
  readonly near: NearOptions | undefined;
  readonly waitUntil: WaitUntil | undefined;
}

/** A node in the client's process. */
export interface OwnNode {
  readonly address: string;
  /** Reads the key from this node's store; `undefined` if the node is not an up-to-date replica of it. */
  read(key: string, want: Want): GetReply | undefined;
}

/** Keeps a serverless function running until the promise resolves. The promise never rejects. */
export type WaitUntil = (work: Promise<void>) => unknown;

export interface KeepPlan {
  /** The time to live; 0 for no expiry. */
  readonly ttlMs: number;
  readonly staleMs: number;
  readonly tags: readonly string[];
  /** The prefix of the namespace that the tags belong to; "" for none. */
  readonly namespace: string;
  /** The tags by which the views and namespaces around it remove its entries, in their stored form. */
  readonly outerTags: readonly string[];
  readonly isPinned: boolean;
  /** `undefined` leaves it to the call: counters and short `ifAbsent` values are sheltered. */
  readonly isEvictedLast: boolean | undefined;
  readonly isSheltered?: boolean;
}

export interface NearOptions {
  /** The approximate memory limit for keys and values. */
  readonly bytesMax: number;
  readonly staleMs: number;
  /** The greatest age of an entry that `getOrSet` uses in an outage; `undefined` for no such use. */
  readonly graceMs?: number | undefined;
}
