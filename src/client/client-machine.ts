// The inputs and effects of a client's core: the contract between it and its drivers (`driver.ts` and the
// simulator). The rules of `core/machine.ts` hold here too.

import type { CacheError, ErrorCode } from "../base/errors.ts";
import type { Slot } from "../base/ids.ts";
import type {
  AwaitReply,
  ClaimReply,
  ClearReply,
  ClientReply,
  CommandReply,
  CountReply,
  FollowReply,
  GetReply,
  QueueReply,
  ScanReply,
  WriteReply,
} from "../core/messages/replies.ts";
import type {
  ClaimRequest,
  ClientRequest,
  FollowRequest,
  InvalidateRequest,
  InvalidateUpToRequest,
  QueueRequest,
  ReleaseRequest,
  UseRequest,
  Want,
} from "../core/messages/requests.ts";
import type { Change, ReadMode, WriteMode } from "../core/messages/values.ts";

/** Which replica a read tries first: the first of the preference list, or a fast, lightly loaded one. */
export const READ_FROM = ["first", "any"] as const;
export type ReadFrom = (typeof READ_FROM)[number];

/** How to read a key. An omitted mode is the cluster's default. */
export interface GetOptions {
  readonly want: Want;
  readonly read?: ReadMode | undefined;
  /** @default "first" */
  readonly readFrom?: ReadFrom | undefined;
}

/**
 * What a caller wants. A mode left out is the cluster's default. `target` is the address of the node to ask:
 * no other is tried.
 */
export type CallRequest =
  | ({ readonly kind: "get"; readonly key: string } & GetOptions)
  | {
      readonly kind: "write";
      readonly key: string;
      readonly change: Change;
      readonly write?: WriteMode | undefined;
    }
  | {
      readonly kind: "scan";
      readonly target: string;
      readonly slots: readonly Slot[];
      readonly after: string;
      readonly prefix: string;
      readonly limit: number;
      /** Whether this node is the only one asked about these slots. */
      readonly isAlone: boolean;
    }
  | { readonly kind: "clear"; readonly slots: readonly Slot[] }
  /** As in `core/messages/requests.ts`; the node must have the matching capability. */
  | ({ readonly kind: "claim" } & Pick<ClaimRequest, "key" | "isEarly" | "waitMs">)
  | Omit<QueueRequest, "id" | "notAfter">
  | Omit<InvalidateUpToRequest, "id" | "notAfter">
  | ({ readonly kind: "release"; readonly target: string } & Omit<ReleaseRequest, "kind" | "id">)
  | ({ readonly kind: "invalidateAll" } & Pick<InvalidateRequest, "tags" | "prefixes">)
  | ({ readonly kind: "follow"; readonly target: string } & Omit<FollowRequest, "kind" | "id">)
  | ({ readonly target: string } & Omit<UseRequest, "id">)
  | { readonly kind: "count"; readonly target: string; readonly slots: readonly Slot[] }
  | {
      readonly kind: "command";
      readonly target: string;
      readonly command: "leave" | "evict";
      readonly member: string;
    };

/** The result of a successful call. */
export type CallReply =
  | GetReply
  | WriteReply
  | ScanReply
  | ClearReply
  | CountReply
  | CommandReply
  | FollowReply
  | QueueReply
  | AwaitReply
  | Claimed;

/** A claim reply with the address of the node that granted the load lease: only that node can release it. */
export interface Claimed extends ClaimReply {
  readonly address: string;
}

export type ClientInput =
  /**
   * `callId` is the caller's, above 0, unique among those in flight. It is settled at `deadlineMs`
   * (monotonic) at the latest.
   */
  | {
      readonly kind: "call";
      readonly callId: number;
      readonly request: CallRequest;
      readonly deadlineMs: number;
      /** Exempt from load shedding, because its caller limits its own concurrency. @default false */
      readonly isPatient?: boolean;
    }
  /** A batch of reads: one call per key, with consecutive IDs starting at `callId`. */
  | {
      readonly kind: "gets";
      readonly callId: number;
      readonly keys: readonly string[];
      readonly get: GetOptions;
      readonly deadlineMs: number;
      /** As for `call`. @default false */
      readonly isPatient?: boolean;
    }
  /** The caller cancelled these calls: no `settle` follows for them. */
  | { readonly kind: "cancel"; readonly callIds: readonly number[] }
  /** Moves the deadline of these calls. Does nothing for those that have ended. */
  | { readonly kind: "extend"; readonly callIds: readonly number[]; readonly deadlineMs: number }
  /** `ownMs`: how much of a round trip that ends now may be this process's own delay. @default 0 */
  | {
      readonly kind: "message";
      readonly address: string;
      readonly message: ClientReply;
      readonly ownMs?: number;
    }
  /** The messages of one frame, in order. */
  | {
      readonly kind: "messages";
      readonly address: string;
      readonly messages: readonly ClientReply[];
      readonly ownMs?: number;
    }
  /** A dial came up, failed, or a connection ended. */
  | {
      readonly kind: "link";
      readonly address: string;
      readonly isUp: boolean;
      /** The capabilities that both ends of a new connection share. @default all of this version */
      readonly capabilities?: readonly string[] | "all";
      readonly reason?: string;
      readonly code?: ErrorCode;
    }
  | { readonly kind: "tick" }
  /** Final: links are dropped, and calls in flight end with ERR_CLOSED. */
  | { readonly kind: "close" };

export type ClientEffect =
  | { readonly kind: "send"; readonly address: string; readonly message: ClientRequest }
  /** To be answered with one `link` input, up or not. */
  | { readonly kind: "dial"; readonly address: string }
  /**
   * Close the connection, or stop dialling, at once; nothing more may be reported of it, because it may be
   * dialled again.
   */
  | { readonly kind: "drop"; readonly address: string }
  | {
      readonly kind: "settle";
      readonly callId: number;
      readonly result: CallReply | CacheError;
      /** Which node has answered a read. */
      readonly address?: string;
    }
  /** The topology view has changed. */
  | { readonly kind: "topology" };
