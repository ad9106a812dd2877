// Links: authenticated WebSocket connections that carry messages. This file has their interfaces. Callers see
// only messages: encoding, batching, the handshake and slow readers are handled below them. `link-dial.ts`
// opens links, `link-acceptor.ts` accepts them, `link-handshake.ts` authenticates both sides and agrees on
// keys, and `websocket-link.ts` is the established link.

import type { Grants } from "../../base/connection/acl-grants.ts";
import type { Message, Path } from "../../core/messages/message.ts";
import type { LastRun } from "../../core/shared/warm-start.ts";
import type { Identity } from "../../wire/handshake.ts";
import type { LinkLimits } from "../../wire/limits.ts";
import type { SecretBytes, SecretList } from "../security/auth-proofs.ts";

/** The identity that this process presents to its peer in the handshake. */
export interface LocalIdentity extends Omit<Identity, "ring"> {
  /** The cluster's replication factor; 0 for a client. */
  readonly replicas: number;
  /** Whether the node has loaded a snapshot. @default false */
  readonly isWarm?: boolean;
  /** How the run that wrote this snapshot ended. @default unknown */
  readonly lastRun?: LastRun | undefined;
  /** Whether clients must send every write to a coordinator, which checks it against the memory quota. */
  readonly needsAdmission?: boolean;
  /** Whether a command opens the link to read one of the node's HTTP pages. @default false */
  readonly isForPage?: boolean;
}

/** A client's identity. An omitted cluster name or cluster ID matches any cluster. */
export function clientIdentity({
  clientId,
  clusterName = "",
  clusterId = "",
}: Pick<LocalIdentity, "clientId"> &
  Partial<Pick<LocalIdentity, "clusterName" | "clusterId">>): LocalIdentity {
  const noNode = { id: "", generation: 0, address: "", replicas: 0 };
  return { role: "client", clusterName, clusterId, clientId, ...noNode };
}

/** The identity that the peer presented; authenticated if a secret is set. */
export interface RemoteIdentity extends LocalIdentity {
  /** The protocol version both sides speak on this link. */
  readonly protocol: number;
  /** Capabilities that both sides have. */
  readonly capabilities: readonly string[];
  readonly access: Access;
}

/** The authenticated principal of a link. Fixed for the link's lifetime, whatever a message claims. */
export interface Access {
  /** The user that the connecting side logged in as; "" for the cluster's secret, or if no secret is set. */
  readonly user: string;
  /** The user's permissions; `undefined` permits everything. */
  readonly grants: Grants | undefined;
  /**
   * Fingerprints (short hashes) of the secrets or the user key with which the peer authenticated. Empty if
   * authentication is off. Also empty at the client's end of a connection that logged in as a user.
   */
  readonly provedBy: readonly string[];
}

/** The unrestricted access of a link to a node that has no secret. */
export const OPEN_ACCESS: Access = Object.freeze({
  user: "",
  grants: undefined,
  provedBy: Object.freeze([]),
});

/** An established connection. After {@link LinkHandlers.onClose} all methods do nothing. */
export interface Link {
  readonly path: Path;
  readonly remote: RemoteIdentity;
  /** The `host:port` of the socket's remote end, for logs. */
  readonly remoteAddress: string;
  /** Queues a message for this event loop turn's frame. Its byte arrays are not copied: never change one. */
  send(message: Message): void;
  /** Bytes accepted by {@link send} that the operating system has not taken yet. */
  readonly bufferedBytes: number;
  readonly isOpen: boolean;
  /** Flushes the queue and closes; destroys the socket after a second if the peer does not respond. */
  close(): void;
  /** Sends the queued messages now, instead of at the end of the event loop turn. */
  flush?(): void;
  /** Destroys the connection at once. `reason` is passed to `onClose`. */
  terminate(reason?: string): void;
}

/** A link's callbacks. None of them may throw. */
export interface LinkHandlers {
  /**
   * Receives one frame's validated messages, in order. Their byte arrays are views of the frame. Copy bytes
   * that you store, or the whole frame stays in memory. `waitedMs` is how long a client's requests have
   * waited for their turn.
   */
  onMessages(messages: readonly Message[], waitedMs?: number): void;
  /**
   * Called exactly once, with this side's reason ("closed", "terminated", "protocol: ...", "slow reader") or
   * else the peer's reason, if known.
   */
  onClose(reason: string): void;
  /** For a client's request: the bytes to reserve for its reply (`request-inbox.ts`). */
  replyBytesOf?(request: Message): number;
  /** Called at intervals while a large frame is crossing a slow link, in either direction. */
  onProgress?(): void;
  /** Called for a message that was not sent because it exceeds the frame size limit by itself. */
  onOversized?(message: Message, reason: string): void;
  /** Called once the socket has written a frame with large values. Their buffers may now be reused. */
  onLargeWritten?(messages: readonly Message[]): void;
}

/** No-op handlers for a link that is closed as soon as it opens. */
export const NO_HANDLERS: LinkHandlers = Object.freeze({ onMessages: () => {}, onClose: () => {} });

/** Certificates in PEM. */
export interface TlsOptions {
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  readonly ca?: string | Uint8Array | undefined;
}

export interface DialOptions {
  /** The node's `host:port`. */
  readonly address: string;
  /** Which of the host's IP addresses to dial. @default any that accepts the connection */
  readonly ip?: string | undefined;
  readonly path: Path;
  readonly identity: LocalIdentity;
  /** The secret, or a list with the current secret first. The peer needs to know only one of them. */
  readonly secret?: SecretBytes | SecretList | undefined;
  /** The user that owns the secret. @default "", which means the cluster's secret */
  readonly user?: string | undefined;
  /** Certificates for dialling with TLS (`wss:`). @default no TLS */
  readonly tls?: TlsOptions | undefined;
  /** One timeout for DNS lookup, connection and handshake together. */
  readonly timeoutMs: number;
  /** Aborting cancels the dial, which then rejects with ERR_CLOSED. */
  readonly signal?: AbortSignal | undefined;
  readonly limits?: LinkLimits | undefined;
  /** Lets the process exit while the dial or the link is open. @default false */
  readonly unref?: boolean | undefined;
  /** Whether the link carries an operator's command, which a node full of clients accepts. @default false */
  readonly isOperator?: boolean | undefined;
  /** Called once, before the promise resolves and before any message is delivered. */
  readonly onLink: (link: Link) => LinkHandlers;
}
