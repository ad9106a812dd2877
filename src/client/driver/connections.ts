// A client's sockets: dials nodes, delivers their messages, and reports when a connection opens, fails or
// closes.
//
// Invariant: nothing is reported about a connection after it was dropped.

import { randomInt } from "node:crypto";
import type { Grants } from "../../base/connection/acl-grants.ts";
import { CacheError } from "../../base/errors.ts";
import { DIRECT } from "../../core/messages/capabilities.ts";
import type { Message } from "../../core/messages/message.ts";
import type { ClientReply } from "../../core/messages/replies.ts";
import type { ClientRequest } from "../../core/messages/requests.ts";
import { clientIdentity, type DialOptions, type Link, type LinkHandlers } from "../../io/links/link.ts";
import { refusalDelayMs } from "../../io/links/link-dial.ts";
import type { SecretList } from "../../io/security/auth-proofs.ts";
import { queueMicrotask, sleep } from "../../io/time/real-timers.ts";
import { resolveLinkLimits, VALUE_BYTES_MAX_DEFAULT } from "../../wire/limits.ts";
import type { ClientInput } from "../core/contract/state-machine-types.ts";
import { CLIENT_TIMING } from "../core/contract/timeouts-and-limits.ts";
import type { ResolvedClientOptions } from "./client-settings.ts";
import { KnownCluster } from "./known-cluster.ts";

/** Opens a connection to a node. Tests replace it with a fake. */
export type Dial = (options: DialOptions) => Promise<Link>;

export interface ConnectionsPorts {
  feed(input: Extract<ClientInput, { kind: "link" | "message" | "progress" }>): void;
  /** Delivers the replies of one frame. */
  receive(address: string, replies: readonly ClientReply[]): void;
}

/** An open connection, or a dial in progress. */
interface Connection {
  readonly abort: AbortController;
  link: Link | undefined;
  isDropped: boolean;
}

/** A socket's connect timeout is shorter than `dialMsMax` by this much, so that it fires first. */
const DIAL_MARGIN_MS = 50;
/** How long to wait for connections to close. Each one normally closes itself within a second. */
const CLOSE_MS_MAX = 1_500;
const CLIENT_ID_MAX = 2 ** 48 - 1;

/** Opens, writes to and closes sockets for the client's state machine, with one connection per address. */
export class Connections {
  readonly clientId = randomInt(1, CLIENT_ID_MAX);
  readonly dialMsMax: number = CLIENT_TIMING.dialMsMax + refusalDelayMs();
  readonly cluster = new KnownCluster();
  readonly #options: ResolvedClientOptions;
  readonly #dial: Dial;
  readonly #ports: ConnectionsPorts;
  readonly #connections = new Map<string, Connection>();
  /** Links that are closing gracefully and still flushing their buffers. */
  readonly #closing = new Set<Link>();
  #onGone: (() => void) | undefined;
  /** The maximum value size that new connections are configured to accept. */
  #valueBytesMax = VALUE_BYTES_MAX_DEFAULT;
  #grants: Grants | undefined;

  constructor(options: ResolvedClientOptions, dial: Dial, ports: ConnectionsPorts) {
    this.#options = options;
    this.#dial = dial;
    this.#ports = ports;
  }

  /** The user's ACL grants from the latest handshake; `undefined` if unrestricted or not yet connected. */
  get grants(): Grants | undefined {
    return this.#grants;
  }

  open(address: string): void {
    const connection: Connection = { abort: new AbortController(), link: undefined, isDropped: false };
    this.#connections.set(address, connection);
    const { user, tls, isUnref, cluster } = this.#options;
    let secret: SecretList;
    try {
      secret = this.#options.secrets();
    } catch (error) {
      // The application's `secret` function may throw. The next dial calls it again.
      queueMicrotask(() => this.#failed(address, connection, error));
      return;
    }
    const dialled = this.#dial({
      address,
      path: "client",
      identity: clientIdentity({
        clusterName: cluster,
        clusterId: this.#clusterId(),
        clientId: this.clientId,
      }),
      secret: secret.length === 0 ? undefined : secret,
      user,
      tls,
      timeoutMs: this.dialMsMax - DIAL_MARGIN_MS,
      signal: connection.abort.signal,
      limits: resolveLinkLimits(this.#valueBytesMax),
      unref: isUnref,
      onLink: (link) => this.#opened(address, connection, link),
    });
    dialled.catch((error: unknown) => this.#failed(address, connection, error));
  }

  /** Drops the message if there is no open connection to the address. */
  send(address: string, message: ClientRequest): void {
    this.#connections.get(address)?.link?.send(message);
  }

  flush(): void {
    for (const { link } of this.#connections.values()) link?.flush?.();
  }

  /** Closes a connection or aborts its dial. With `isGraceful`, buffered messages are flushed first. */
  drop(address: string, isGraceful: boolean): void {
    const connection = this.#connections.get(address);
    if (connection === undefined) return;
    connection.isDropped = true;
    this.#connections.delete(address);
    const { link } = connection;
    if (link === undefined) connection.abort.abort();
    else if (!isGraceful || link.bufferedBytes === 0) link.terminate("dropped");
    else {
      this.#closing.add(link);
      link.close();
    }
  }

  /** Waits for gracefully dropped links to close, and terminates those that take too long. */
  async gone(): Promise<void> {
    if (this.#closing.size === 0) return;
    const gone = new AbortController();
    this.#onGone = () => gone.abort();
    await sleep(CLOSE_MS_MAX, gone.signal);
    for (const link of this.#closing) link.terminate("closed");
  }

  /** Raises the maximum value size to the cluster's limit, if that is higher, and reconnects to apply it. */
  adoptLimits(valueBytesMax: number): void {
    if (valueBytesMax <= this.#valueBytesMax) return;
    this.#valueBytesMax = valueBytesMax;
    for (const { link } of [...this.#connections.values()])
      link?.terminate("reconnecting with a larger value size limit");
  }

  /**
   * Returns the cluster ID that new connections must match. Returns "" (any ID) if no connection is open, so
   * that the client can connect to a cluster that was recreated with a new ID.
   */
  #clusterId(): string {
    for (const { link } of this.#connections.values()) {
      if (link?.isOpen === true) return link.remote.clusterId;
    }
    return "";
  }

  #opened(address: string, connection: Connection, link: Link): LinkHandlers {
    // Seeds may belong to different clusters, so reject a node whose cluster ID differs from the others'.
    const isForeign = ![link.remote.clusterId, ""].includes(this.#clusterId());
    connection.link = link;
    this.#grants = link.remote.access.grants;
    if (connection.isDropped) link.terminate("dropped");
    else if (isForeign) link.terminate("it belongs to another cluster");
    else {
      const { protocol, capabilities } = link.remote;
      const acceptsDirect = capabilities.includes(DIRECT);
      this.#ports.feed({ kind: "link", address, isUp: true, protocol, acceptsDirect });
    }
    let hasRing = false;
    return {
      onMessages: (messages) => {
        if (!hasRing && !connection.isDropped && messages.some(announcesRing)) {
          hasRing = true;
          this.#noteCluster(address, connection, link);
        }
        // The cast is safe: the decoder rejects any message from a node that is not a reply.
        if (!connection.isDropped) this.#ports.receive(address, messages as readonly ClientReply[]);
      },
      onProgress: () => {
        if (!connection.isDropped) this.#ports.feed({ kind: "progress", address });
      },
      onClose: (reason) => {
        this.#lost(address, connection, { reason });
        this.#closing.delete(link);
        if (this.#closing.size === 0) this.#onGone?.();
      },
      onOversized: (message, reason) => this.#oversized(address, message, reason),
    };
  }

  /** Only a handshake names the cluster, so a node that has joined one since is dialled again. */
  #noteCluster(address: string, connection: Connection, link: Link): void {
    if (link.remote.clusterId !== "") {
      this.cluster.met(link.remote.clusterId);
      return;
    }
    const reason = "reconnecting, because it has just joined a cluster";
    link.terminate(reason);
    this.#lost(address, connection, { reason });
  }

  #failed(address: string, connection: Connection, error: unknown): void {
    const known = error instanceof CacheError ? error : undefined;
    // Prefer the error's bare reason: its message names the address, which `describeFailures` adds again.
    const bare = known?.details.reason;
    this.#lost(address, connection, {
      reason: typeof bare === "string" ? bare : error instanceof Error ? error.message : String(error),
      code: known?.code ?? "ERR_UNREACHABLE",
    });
  }

  #lost(
    address: string,
    connection: Connection,
    why: Pick<Extract<ClientInput, { kind: "link" }>, "reason" | "code">,
  ): void {
    if (connection.isDropped) return;
    connection.isDropped = true;
    if (this.#connections.get(address) === connection) this.#connections.delete(address);
    this.#ports.feed({ kind: "link", address, isUp: false, ...why });
  }

  /** A request that exceeds the frame limit was never sent, so it fails with `applied: "no"`. */
  #oversized(address: string, message: Message, reason: string): void {
    if (!("id" in message) || typeof message.id !== "number") return;
    const failure = { kind: "failed", id: message.id, applied: "no", elsewhere: false } as const;
    const text = `The request exceeds the maximum frame size (${reason})`;
    const reply = { ...failure, code: "ERR_TOO_LARGE", message: text } as const;
    this.#ports.feed({ kind: "message", address, message: reply });
  }
}

/** A node's first ring comes in a full topology. */
function announcesRing(message: Message): boolean {
  return message.kind === "topology" && message.ringId !== "";
}
