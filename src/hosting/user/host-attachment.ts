// A process's connection to its host. It starts a host whenever there is none, so a node that dies is
// restarted.
//
// A cluster member keeps its only user alive, until that closes the cache or gets a signal: a program may run
// just to add a node. A script beside the application exits as usual.

import { CacheError } from "../../base/errors.ts";
import { monotonicMs } from "../../io/clock.ts";
import { clearInterval, setInterval, setTimeout, sleep } from "../../io/real-timers.ts";
import { deferred } from "../../server/async-helpers.ts";
import { lookUp } from "../../server/links/dns.ts";
import { resolveNodeOptions } from "../../server/options.ts";
import type { HostChannel } from "../channel/host-channel.ts";
import { authenticateToHost, type HostKeys } from "../channel/host-handshake.ts";
import { keysOf } from "../channel/host-keys.ts";
import {
  errorOf,
  type Greeting,
  type HostMessage,
  type HostPlan,
  reportOf,
} from "../channel/host-messages.ts";
import { MeetingPoint } from "../channel/meeting-point.ts";
import { namespaceOf } from "../channel/shared-temp-folder.ts";
import { configurationOf } from "../host/replacement-rules.ts";
import { warn } from "../warn.ts";
import type { ApplicationLog } from "./application-log.ts";
import { maybeStartBackgroundHost } from "./background-process.ts";
import { blockUntilClosed } from "./blocking-wait.ts";
import { beforeEnding, type Departure, stopWhenIdle } from "./exit-hooks.ts";

/** How many connections in a row may end without a greeting: a host may be stopping, or being replaced. */
const ATTEMPTS_MAX = 8;
/** How long a node may take to drain and write its snapshot, after a handover that used all its time. */
const CLOSE_MS_MAX = 4_000;
const RETRY_MS_MIN = 500;
const RETRY_MS_MAX = 30_000;

/** Why a process has no host: the host serves others only, or none can be started. */
export type NoHost = "taken" | "refused" | "cannot spawn";

export interface AttachmentOptions {
  readonly log: ApplicationLog;
  /** Whether to give up if the host has another user. */
  readonly isExclusive?: boolean;
  /** Whether to run a local cache's host in this process, even if a process could be spawned. */
  readonly isInProcess?: boolean;
  readonly point?: MeetingPoint;
}

export class HostAttachment implements Departure {
  /** The host's latest greeting; `undefined` before the first. */
  latest: Greeting | undefined;
  readonly #plan: HostPlan;
  readonly #options: AttachmentOptions;
  readonly #point: MeetingPoint;
  readonly #keys: HostKeys;
  readonly #stopMsMax: number;
  readonly #listening = deferred<void>();
  readonly #outcome = deferred<NoHost | Error | undefined>();
  readonly #keepAlive: NodeJS.Timeout = setInterval(() => {}, RETRY_MS_MAX).unref();
  #greeting = deferred<Greeting>();
  /** The connection on which this process has attached. */
  #channel: HostChannel | undefined;
  #forgetEnding: (() => void) | undefined;
  #isHostLegacy = false;
  #isClosed = false;

  /** Starts to attach, and keeps doing so until {@link leave}. @throws {Error} without a meeting point */
  constructor(plan: HostPlan, options: AttachmentOptions) {
    this.#plan = plan;
    this.#options = options;
    this.#point = options.point ?? new MeetingPoint(plan);
    this.#keys = keysOf(plan, this.#point);
    this.#stopMsMax = resolveNodeOptions(plan.node, () => "unnamed").stopTimeoutMs + CLOSE_MS_MAX;
    // A local cache without a data folder has nothing to hand over.
    if (plan.places !== undefined || plan.node.data !== undefined) this.#forgetEnding = beforeEnding(this);
    void this.#stayAttached();
  }

  /** Waits up to `ms` for the node to listen or be ready. Resolves to the reason if it could not start. */
  async waitUntil(stage: "listening" | "ready", ms: number): Promise<NoHost | Error | undefined> {
    const settled = new AbortController();
    const early = stage === "listening" ? [this.#listening.promise] : [];
    const outcome = await Promise.race([this.#outcome.promise, ...early, sleep(ms, settled.signal)]);
    settled.abort();
    return outcome ?? undefined;
  }

  /** Resolves to the greeting of a ready node. Stays pending while there is none. */
  greeting(): Promise<Greeting> {
    return this.#greeting.promise;
  }

  /** Detaches. If this was the host's last user, waits until the node is safe to kill. */
  async leave(isExit = false): Promise<void> {
    const channel = this.#sayGoodbye(isExit);
    if (channel !== undefined) {
      const closed = new AbortController();
      channel.socket.once("close", () => closed.abort());
      await sleep(this.#stopMsMax, closed.signal);
      channel.close();
    }
    this.#forgetEnding?.();
  }

  allowExit(): void {
    clearInterval(this.#keepAlive);
  }

  leaveBlocking(): () => void {
    const channel = this.#sayGoodbye(true);
    const deadlineMs = monotonicMs() + this.#stopMsMax;
    return () => {
      // A host in this process cannot answer while the process is blocked.
      if (channel === undefined || this.latest?.pid === process.pid) return;
      for (const message of blockUntilClosed(channel, deadlineMs)) this.#options.log.writeNow(message);
      channel.close();
    };
  }

  #sayGoodbye(isExit: boolean): HostChannel | undefined {
    this.allowExit();
    // A goodbye would make a host of 0.3.0 discard its keys.
    if (this.#isHostLegacy) this.#channel?.close();
    const channel = this.#channel?.socket.destroyed ? undefined : this.#channel;
    const endsNamespace = isExit && process.pid === 1 ? namespaceOf("pid") : undefined;
    if (!this.#isClosed) channel?.send({ kind: "goodbye", isExit, endsNamespace });
    this.#isClosed = true;
    return channel;
  }

  async #stayAttached(): Promise<void> {
    let retryMs = RETRY_MS_MIN;
    while (!this.#isClosed) {
      const problem = await this.#attach().catch((error: Error) => error);
      if (problem === undefined) {
        retryMs = RETRY_MS_MIN;
        continue;
      }
      this.#outcome.resolve(problem);
      await new Promise((resolve) => setTimeout(resolve, retryMs).unref());
      if (retryMs === RETRY_MS_MIN && !this.#isClosed)
        warn(`The cache's node cannot start, and this process keeps trying: ${problem}`);
      retryMs = Math.min(RETRY_MS_MAX, 2 * retryMs);
    }
  }

  /** Attaches to a host, and resolves to `undefined` when that host has gone. */
  async #attach(): Promise<NoHost | undefined> {
    let refusals = 0;
    for (let attempt = 0; attempt < ATTEMPTS_MAX && !this.#isClosed; attempt++) {
      const channel = await this.#point.connect();
      if (channel === undefined) {
        if (await this.#maybeStartHost(this.#plan)) continue;
        return "cannot spawn";
      }
      const before = this.latest;
      const problem = await this.#converse(channel).finally(() => channel.close());
      // A host whose node has stopped makes way after a refusal.
      if (problem === "refused" && refusals++ === 0) continue;
      if (problem !== undefined) return problem;
      if (this.latest === before) continue;
      if (this.latest?.isReady) this.#greeting = deferred();
      return undefined;
    }
    throw new CacheError("ERR_UNREACHABLE", "The process that runs the cache's node keeps stopping");
  }

  async #converse(channel: HostChannel): Promise<NoHost | undefined> {
    const verdict = await authenticateToHost(channel, this.#keys);
    if (verdict === "refused") return verdict;
    if (verdict === "closed" || this.#isClosed) return undefined;
    this.#channel = channel;
    this.#isHostLegacy = verdict !== "accepted";
    if (verdict === "accepted") {
      const [configuration, logLevel] = [configurationOf(this.#plan.node), this.#options.log.level];
      const isExclusive = this.#options.isExclusive === true && this.latest === undefined;
      const environment = process.env.NODE_ENV || undefined;
      channel.send({ kind: "attach", pid: process.pid, environment, configuration, logLevel, isExclusive });
    } else {
      warn(
        "The local cache still runs Ringhold 0.3.0 with its options, until the application stops for 10 s",
      );
      this.#onGreeting(verdict);
    }
    for await (const message of channel) {
      if (message.kind === "taken") return "taken";
      if (message.kind === "failed") throw errorOf(message.error);
      if (message.kind !== "startSuccessor") this.#onMessage(message, channel);
      else if (
        !(await this.#maybeStartHost({ ...this.#plan, isSuccessor: true })) &&
        this.latest === undefined
      )
        return "cannot spawn";
    }
    return undefined;
  }

  #onMessage(message: HostMessage, channel: HostChannel): void {
    if (message.kind === "greeting") this.#onGreeting(message);
    else if (message.kind === "users") this.#keepAlive[message.count === 1 ? "ref" : "unref"]();
    else if (message.kind !== "lookUp") this.#options.log.write(message);
    else
      void lookUp(message.host)
        .catch(reportOf)
        .then((result) => channel.send({ kind: "found", id: message.id, result }));
  }

  #onGreeting(greeting: Greeting): void {
    this.latest = greeting;
    this.#listening.resolve();
    if (!greeting.isReady) return;
    this.#greeting.resolve(greeting);
    this.#outcome.resolve(undefined);
  }

  async #maybeStartHost(plan: HostPlan): Promise<boolean> {
    if (!this.#options.isInProcess && (await maybeStartBackgroundHost(plan))) return true;
    if (plan.places !== undefined || this.#isClosed) return false;
    const { NodeHost } = await import("../host/node-host.ts");
    const host = await NodeHost.maybeStart(plan, { isInProcess: true, point: this.#point });
    if (host !== undefined && plan.node.data !== undefined)
      stopWhenIdle({ ended: host.ended, stop: () => this.leave() });
    return true;
  }
}
