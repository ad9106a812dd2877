// Links: authenticated WebSocket connections that carry messages. This file has their interfaces. Callers see
// only messages: encoding, batching, the handshake and slow readers are handled below them. `link-dial.ts`
// opens links, `link-acceptor.ts` accepts them, `link-handshake.ts` authenticates both sides, and
// `link-socket.ts` is the established link.

import type { Grants } from "../base/grants.ts";
import type { Message, Path } from "../core/messages/message.ts";
import type { LinkLimits } from "../wire/limits.ts";
import type { SecretBytes, SecretRing } from "./proofs.ts";

/**
 * The identity that this process presents in the handshake. Protocol range, capabilities and ring parameters
 * are added inside.
 */
export interface LocalIdentity {
  readonly role: "client" | "node";
  /** A client may say "" for any cluster. */
  readonly clusterName: string;
  /**
   * The cluster ID. While it is "", any cluster is accepted, and `RemoteIdentity.genesisId` is the one to
   * adopt.
   */
  readonly genesisId: string;
  /** A node's member id; "" for a client. */
  readonly id: string;
  /** A node's boot number; 0 for a client. */
  readonly generation: number;
  /** `host:port` at which a node is reached; "" for a client. */
  readonly address: string;
  /** A client's number, a safe integer above 0; 0 for a node. */
  readonly clientId: number;
  /** Copies of each key; 0 for a client. */
  readonly replicas: number;
  /** Whether a node has loaded copies from a snapshot. @default false */
  readonly isWarm?: boolean;
}

/** A client's identity. An omitted cluster name or cluster ID matches any cluster. */
export function clientIdentity({
  clientId,
  clusterName = "",
  genesisId = "",
}: Pick<LocalIdentity, "clientId"> &
  Partial<Pick<LocalIdentity, "clusterName" | "genesisId">>): LocalIdentity {
  const noNode = { id: "", generation: 0, address: "", replicas: 0 };
  return { role: "client", clusterName, genesisId, clientId, ...noNode };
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
  /** The user whose secret the dialer proved; "" for the cluster's, or where there is none. */
  readonly user: string;
  /** What that user may do; `undefined` for everything. */
  readonly grants: Grants | undefined;
  /**
   * Fingerprints of the secrets, or the one of the user's key, that the other side proved to know. Empty
   * where there is no secret, and at a user's own end.
   */
  readonly provedBy: readonly string[];
}

/** The access of links without a secret. */
export const OPEN_ACCESS: Access = Object.freeze({
  user: "",
  grants: undefined,
  provedBy: Object.freeze([]),
});

/** An established connection. After {@link LinkHandlers.onClose} all methods do nothing. */
export interface Link {
  readonly path: Path;
  readonly remote: RemoteIdentity;
  /** `host:port` of the other end of the socket: for logs. */
  readonly remoteAddress: string;
  /**
   * Queues a message; all of one turn of the event loop leave as one frame. Owns the message's byte arrays
   * until it has been sent at the end of the turn.
   */
  send(message: Message): void;
  /** Bytes accepted by {@link send} that the operating system has not taken yet. */
  readonly bufferedBytes: number;
  readonly isOpen: boolean;
  /** Flushes the queue and closes; destroys the socket after a second if the peer does not respond. */
  close(): void;
  /** Destroys the connection at once. `reason` is passed to `onClose`. */
  terminate(reason?: string): void;
  /** Keeps the process alive (the default). */
  ref(): void;
  /** Lets the process end although the link is open. */
  unref(): void;
}

/** A link's callbacks. None of them may throw. */
export interface LinkHandlers {
  /**
   * The messages of one frame, in order, checked. Byte arrays are views of the frame: copy what is kept for
   * long.
   */
  onMessages(messages: readonly Message[]): void;
  /**
   * Exactly once. Reasons of this side: "closed", "terminated", "protocol: ...", "slow reader"; otherwise the
   * peer's reason, if known.
   */
  onClose(reason: string): void;
  /** A message was not sent because it alone is larger than a frame may be. */
  onOversized?(message: Message, reason: string): void;
  /**
   * The messages have been written into a large frame: the link does not need their bytes any more. Not
   * called for small frames.
   */
  onLargeWritten?(messages: readonly Message[]): void;
}

/** Certificates in PEM. */
export interface TlsOptions {
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  readonly ca?: string | Uint8Array | undefined;
}

export interface DialOptions {
  /** `host:port`. */
  readonly address: string;
  /** Which of the host's IP addresses to dial. @default any that accepts the connection */
  readonly ip?: string | undefined;
  readonly path: Path;
  readonly identity: LocalIdentity;
  /** The secret, or several of which the peer may know any, the active one first. */
  readonly secret?: SecretBytes | SecretRing | undefined;
  /** The user that owns the secret. @default "", the cluster's */
  readonly user?: string | undefined;
  /** When given, dials `wss:`. */
  readonly tls?: TlsOptions | undefined;
  /** One limit for everything: name lookup, connection, handshake. */
  readonly timeoutMs: number;
  /** Aborting rejects with ERR_CLOSED. */
  readonly signal?: AbortSignal | undefined;
  readonly limits?: LinkLimits | undefined;
  /** Lets the process end while dialling and afterwards. @default false */
  readonly unref?: boolean | undefined;
  /** Called once, before the promise resolves and before any message is delivered. */
  readonly onLink: (link: Link) => LinkHandlers;
}
