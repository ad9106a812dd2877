// Opens a node's authenticated connections (links): dials other nodes, and accepts nodes and clients within
// the connection limits. Each handshake uses the current credentials and cluster ID. Once open, a link is
// handled by peer-links.ts, client-links.ts or page-link.ts.

import type { Server } from "node:http";
import { CacheError } from "../../base/errors.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import {
  CONNECTION_LIMITS,
  type ConnectionLimit,
  isConnectionLimit,
} from "../../io/flow-control/connection-limits.ts";
import type { ReadBarrier } from "../../io/flow-control/read-barrier.ts";
import type { RoundRobinScheduler } from "../../io/flow-control/round-robin-scheduler.ts";
import {
  clientIdentity,
  type DialOptions,
  type Link,
  type LinkHandlers,
  type LocalIdentity,
  NO_HANDLERS,
} from "../../io/links/link.ts";
import { LinkAcceptor, type Refusal } from "../../io/links/link-acceptor.ts";
import { dialLink, refusalDelayMs } from "../../io/links/link-dial.ts";
import { isLoopbackIp } from "../../io/network/loopback.ts";
import { readNow } from "../../io/time/clock.ts";
import { reachedItself } from "../../wire/handshake.ts";
import { resolveLinkLimits } from "../../wire/limits.ts";
import type { NodeLogger } from "../observability/logger.ts";
import type { ResolvedNodeOptions } from "../options.ts";
import type { ConnectionBudget } from "../resources/file-descriptors.ts";
import type { Credentials } from "../security/credentials.ts";
import { ConnectionGate } from "./connection-limiter.ts";

/** Why the gate or a handshake refuses a connection. */
const REFUSAL_CODES: readonly string[] = [
  ...Object.keys(CONNECTION_LIMITS),
  ...["unauthenticated", "time", "accept"],
  ...["ERR_PROTOCOL", "ERR_TIMEOUT", "ERR_UNAUTHORIZED", "ERR_UNREACHABLE"],
];
/** Timeout for DNS lookup, TCP, TLS and handshake together: six round trips of 300 ms. */
const DIAL_TIMEOUT_MS = 2_000;
/** The log names each connection limit at most this often. */
const WARNING_INTERVAL_MS = 60_000;
/** The status names at most this many peers whose links are not encrypted. */
const PLAIN_PEERS_MAX = 16;

export interface LinkEndpointSetup extends ConnectionBudget {
  readonly options: ResolvedNodeOptions;
  readonly credentials: Credentials;
  readonly logger: NodeLogger;
}

export interface LinkEndpointPorts {
  identity(): LocalIdentity;
  readonly barrier: ReadBarrier;
  readonly turns: RoundRobinScheduler;
  /** Called with each authenticated incoming connection. Returns the handlers for its messages. */
  accept(link: Link): LinkHandlers;
  /** Called when a connection is refused, by a connection limit or in its handshake. */
  onRefused(code: string): void;
}

/** Dials and accepts links, and counts refused connections. */
export class LinkEndpoint {
  /** Limits incoming connections, also for the HTTP routes and the Redis server. */
  readonly gate: ConnectionGate;
  readonly #options: ResolvedNodeOptions;
  readonly #credentials: Credentials;
  readonly #logger: NodeLogger;
  readonly #ports: LinkEndpointPorts;
  readonly #acceptor: LinkAcceptor;
  readonly #dials = new AbortController();
  /** The counts start at 0, because Prometheus sees no increase in a counter's first sample. */
  readonly #refusals = new Map(REFUSAL_CODES.map((code) => [code, 0]));
  readonly #warnedMs = new Map<ConnectionLimit, number>();
  /** The open links to the previous release on other machines, with the names of their peers. */
  readonly #plainLinks = new Map<Link, string>();

  constructor(setup: LinkEndpointSetup, ports: LinkEndpointPorts) {
    const { options } = setup;
    this.#options = options;
    this.#credentials = setup.credentials;
    this.#logger = setup.logger;
    this.#ports = ports;
    const limits = {
      connectionsMax: setup.connectionsMax,
      // If the file descriptor limit reduces `connectionsMax`, reduce the per-address limit in proportion.
      connectionsPerAddressMax: Math.ceil(
        (options.connectionsPerAddressMax * setup.connectionsMax) / options.connectionsMax,
      ),
    };
    this.gate = new ConnectionGate({
      ...limits,
      reservedMax: setup.reservedMax,
      nowMs: () => readNow().monoMs,
      onRefused: (reason, address) => {
        this.#countRefusal(reason);
        if (isConnectionLimit(reason)) this.#warnOf(reason, { address, ...limits });
      },
    });
    this.#acceptor = new LinkAcceptor({
      identity: ports.identity,
      secret: () => this.#credentials.secrets,
      findUser: this.#credentials.findUser,
      barrier: ports.barrier,
      turns: ports.turns,
      limits: {
        ...resolveLinkLimits(options.valueBytesMax),
        connectionsMax: setup.connectionsMax + setup.reservedMax,
      },
      maybeRefuse: (remoteAddress, isClient) => this.gate.maybeRefuse(remoteAddress, isClient),
      // A reload may replace the certificates but never removes them, so `tls` stays defined.
      nodeAuthorities: options.tls === undefined ? undefined : () => this.#credentials.tls!.ca,
      onLink: this.#whileValid((link) => {
        this.gate.markAuthenticated(link.remoteAddress);
        return ports.accept(link);
      }),
      onRefused: (refused) => this.#onRefused(refused),
    });
  }

  /** Refused connections since the start, by reason. */
  get refusals(): ReadonlyMap<string, number> {
    return this.#refusals;
  }

  /** See `NodeStatus.plainPeers`. */
  get plainPeers(): readonly string[] | undefined {
    if (!this.#credentials.isSecured) return undefined;
    return [...new Set(this.#plainLinks.values())].sort().slice(0, PLAIN_PEERS_MAX);
  }

  /** Starts to accept the server's connections. */
  attach(server: Server): void {
    this.#acceptor.attach(server);
    this.gate.attach(server);
  }

  /** Opens a link to another node. */
  dial(
    target: Pick<DialOptions, "address" | "path" | "onLink" | "ip">,
    identity = this.#ports.identity(),
  ): Promise<Link> {
    return dialLink({
      ...target,
      identity,
      secret: this.#credentials.secrets,
      tls: this.#credentials.tls,
      timeoutMs: DIAL_TIMEOUT_MS + refusalDelayMs(),
      signal: this.#dials.signal,
      limits: resolveLinkLimits(this.#options.valueBytesMax),
      onLink: this.#whileValid(target.onLink),
    });
  }

  /**
   * Adds the detail `refusedBy`, a cluster ID, if a member has refused this node's ring parameters. The
   * refusal does not say whether its sender has a cluster, but the welcome to a client does.
   */
  async explainRefusal(error: unknown, target: Pick<DialOptions, "address" | "ip">): Promise<unknown> {
    if (!(error instanceof CacheError) || !error.message.includes("Ring parameter")) return error;
    const identity = clientIdentity({ clientId: 1, clusterName: this.#options.cluster });
    const link = await this.dial({ ...target, path: "client", onLink: () => NO_HANDLERS }, identity).catch(
      () => undefined,
    );
    link?.close();
    const refusedBy = link?.remote.clusterId;
    return refusedBy
      ? new CacheError(error.code, error.message, { details: { ...error.details, refusedBy } })
      : error;
  }

  /** Whether a dial failed because this node itself answered. */
  isSelfDial(error: unknown): boolean {
    const { reason } = (error as CacheError).details ?? {};
    return reason === reachedItself(this.#ports.identity());
  }

  /** Aborts the dials in flight, and any later ones. */
  stopDialling(): void {
    this.#dials.abort();
  }

  /** Stops accepting, and closes the accepted links that remain. */
  close(): void {
    this.#acceptor.close();
  }

  /** Wraps `onLink`, so that a new link is closed instead if its secret was revoked during the handshake. */
  #whileValid(onLink: (link: Link) => LinkHandlers): (link: Link) => LinkHandlers {
    return (link) => {
      if (this.#credentials.isValid(link.remote.access)) return this.#noteIfPlain(link, onLink(link));
      link.terminate("its secret was revoked during the handshake");
      return NO_HANDLERS;
    };
  }

  #noteIfPlain(link: Link, handlers: LinkHandlers): LinkHandlers {
    const { remote, remoteAddress } = link;
    const ip = remoteAddress.slice(0, remoteAddress.lastIndexOf(":"));
    if (remote.protocol >= PROTOCOL_3 || this.#options.tls !== undefined || isLoopbackIp(ip)) return handlers;
    this.#plainLinks.set(link, remote.role === "node" ? remote.id : `a client at ${ip}`);
    return {
      ...handlers,
      onClose: (reason) => {
        this.#plainLinks.delete(link);
        handlers.onClose(reason);
      },
    };
  }

  #warnOf(limit: ConnectionLimit, fields: Readonly<Record<string, unknown>>): void {
    const { monoMs } = readNow();
    if (monoMs < (this.#warnedMs.get(limit) ?? Number.NEGATIVE_INFINITY) + WARNING_INTERVAL_MS) return;
    this.#warnedMs.set(limit, monoMs);
    this.#logger.warn(fields, CONNECTION_LIMITS[limit]);
  }

  #countRefusal(code: string): void {
    this.#refusals.set(code, (this.#refusals.get(code) ?? 0) + 1);
    this.#ports.onRefused(code);
  }

  #onRefused({ path, remoteAddress, code, reason }: Refusal): void {
    if (code === "ERR_UNAUTHORIZED") this.gate.recordAuthFailure(remoteAddress);
    this.#countRefusal(code);
    this.#logger.debug({ path, remoteAddress, code, reason }, "connection refused");
  }
}
