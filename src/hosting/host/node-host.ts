// A host: runs an application's node on one machine for as long as processes use it. Each user stays
// connected to the host, which thereby notices when the user ends.
//
// Invariants:
// 1. A host runs one node, once. A restart is a successor process, which gets the entries
//    (state-transfer.ts).
// 2. The last user is disconnected only when the node is safe to kill, because a container ends with that
//    user. A member, or a node with a data folder, has stopped by then.
// 3. A host without users ends after LINGER_MS. Until then it keeps the entries, even those of a stopped
//    node.

import { monotonicMs } from "../../io/clock.ts";
import { clearInterval, setInterval } from "../../io/real-timers.ts";
import { deferred } from "../../server/async-helpers.ts";
import type { HostChannel } from "../channel/host-channel.ts";
import { authenticateToHost, authenticateUser, type HostKeys } from "../channel/host-handshake.ts";
import { keysOf, newSecret } from "../channel/host-keys.ts";
import {
  type Configuration,
  type Goodbye,
  type HostPlan,
  LINGER_MS,
  reportOf,
} from "../channel/host-messages.ts";
import { MeetingPoint } from "../channel/meeting-point.ts";
import { namespaceOf } from "../channel/shared-temp-folder.ts";
import { HostedNode } from "../node/hosted-node.ts";
import { HostUsers, type User } from "./host-users.ts";
import { chooseReplacement, configurationOf, hasConfiguration, unmetSettings } from "./replacement-rules.ts";
import { receiveState } from "./state-transfer.ts";

const CHECK_MS = 500;
/** A connection that stays silent this long before it has attached is closed. */
const HANDSHAKE_MS_MAX = 10_000;
/** How long a user has to start a successor before one is asked again. */
const SUCCESSOR_MS_MAX = 5_000;
/**
 * If the host is still alive this long after a container's main process, its other users get a node again.
 */
const KILL_MS_MAX = 2_000;

interface HostSetup {
  readonly plan: HostPlan;
  readonly point: MeetingPoint;
  /** Set for a local cache. */
  readonly secret: string | undefined;
  readonly isInProcess: boolean;
}

export class NodeHost {
  readonly #setup: HostSetup;
  readonly #keys: HostKeys;
  readonly #configuration: Configuration;
  readonly #users: HostUsers;
  readonly #node: HostedNode;
  readonly #channels = new Set<HostChannel>();
  /** The node waits for its first user, which writes its log and resolves its seeds. */
  readonly #mayStart = deferred<void>();
  readonly #ended = deferred<void>();
  #timer: NodeJS.Timeout | undefined;
  #phase: "hosting" | "vacated" | "ending" = "hosting";
  #isSignalled = false;
  #lastUsedMs = monotonicMs();
  /** When the node should restart although its configuration is wanted. */
  #restartMs = Number.POSITIVE_INFINITY;
  /** Since when a successor has been wanted. */
  #outdatedMs: number | undefined;
  #askedMs = Number.NEGATIVE_INFINITY;

  /** Tries to make this process the host. Resolves to `undefined` if another process is. */
  static async maybeStart(
    plan: HostPlan,
    { isInProcess = false, point = new MeetingPoint(plan) } = {},
  ): Promise<NodeHost | undefined> {
    const predecessor = plan.isSuccessor ? await askToVacate(point, keysOf(plan, point)) : undefined;
    const secret = plan.places ? undefined : (predecessor && point.readSecret()) || newSecret();
    const host = new NodeHost({ plan, point, secret, isInProcess });
    if (!(await point.maybeClaim(host.#accept))) return void predecessor?.close();
    predecessor?.send({ kind: "claimed" });
    void host.#run(predecessor);
    return host;
  }

  private constructor(setup: HostSetup) {
    const { plan, point, secret } = setup;
    this.#setup = setup;
    this.#users = new HostUsers(plan.places === undefined);
    this.#keys = secret === undefined ? keysOf(plan, point) : { topic: plan.topic, secrets: () => [secret] };
    this.#configuration = configurationOf(plan.node);
    const onGreeting = (): void => this.#greet([...this.#users.attached]);
    this.#node = new HostedNode({ ...setup, users: this.#users, onGreeting });
  }

  /** Resolves when the node has stopped and another host can be elected. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /**
   * Handles SIGTERM. A service manager signals all processes at once, so the node serves its users while they
   * drain, and ends with the last. If they stay, the signal was for the node alone, and it restarts.
   */
  signal(): void {
    this.#isSignalled = true;
    this.#restartMs = Math.min(this.#restartMs, monotonicMs() + LINGER_MS);
    this.#review();
  }

  /** Stops the node and the host. Idempotent. Any remaining users then start a new host. */
  async end(): Promise<void> {
    this.#phase = "ending";
    this.#mayStart.resolve();
    await this.#node.stop();
    clearInterval(this.#timer);
    this.#setup.point.release();
    for (const channel of this.#channels) channel.close();
    this.#ended.resolve();
  }

  async #run(predecessor: HostChannel | undefined): Promise<void> {
    this.#timer = setInterval(() => void this.#check(), CHECK_MS);
    if (this.#setup.isInProcess) this.#timer.unref();
    const inheritance = predecessor && receiveState(predecessor);
    try {
      // A node that an operator has removed stays stopped until another process attaches.
      if ((await this.#node.run(this.#mayStart.promise.then(() => inheritance))) === undefined) return;
    } catch (error) {
      for (const user of this.#users.attached)
        if (!user.isLegacy && hasConfiguration(user, this.#configuration))
          user.channel.send({ kind: "failed", error: reportOf(error) });
    }
    if (this.#phase === "hosting") await this.end();
  }

  readonly #accept = (channel: HostChannel): void => {
    this.#channels.add(channel);
    channel.socket.setTimeout(HANDSHAKE_MS_MAX, () => channel.close());
    void this.#serve(channel)
      .catch((error: unknown) =>
        this.#users.warn("A process could not attach to the cache's node", `: ${error}`),
      )
      .finally(() => {
        channel.close();
        this.#channels.delete(channel);
      });
  };

  async #serve(channel: HostChannel): Promise<void> {
    const { point, secret } = this.#setup;
    const first = await channel.receive();
    if (first?.kind === "legacy" && channel.isPrivate) {
      const legacy = { pid: 0, configuration: this.#configuration, logLevel: undefined, isLegacy: true };
      return this.#serveUser({ ...legacy, channel, isGreeted: false });
    }
    if (first?.kind !== "challenge") return;
    if (secret !== undefined) point.publishSecret(secret);
    const verdict = await authenticateUser(channel, first.nonce, this.#keys);
    // The node's port is free, so make way for an application with another secret.
    if (verdict === "refused" && this.#node.isStopping && this.#isUnused()) return this.end();
    const request = verdict === "accepted" ? await channel.receive() : undefined;
    if (this.#phase === "ending") return this.ended;
    if (this.#phase === "vacated") return;
    if (request?.kind === "vacate") return this.#vacate(channel);
    const { greeting } = this.#node;
    if (request?.kind === "describe" && greeting !== undefined)
      channel.send({ kind: "greeting", ...greeting });
    if (request?.kind !== "attach") return;
    if (request.isExclusive && !this.#isUnused()) return channel.send({ kind: "taken" });
    return this.#serveUser({ ...request, channel, isLegacy: false, isGreeted: false });
  }

  async #serveUser(user: User): Promise<void> {
    const users = this.#users;
    user.channel.socket.setTimeout(0);
    users.add(user);
    this.#mayStart.resolve();
    if (this.#node.isStopping) this.#restartMs = 0;
    this.#review();
    for await (const message of user.channel) {
      if (message.kind === "found") users.found(message.id, message.result);
      else if (message.kind === "goodbye") void this.#onGoodbye(user, message);
      else if (message.kind === "legacy") void this.#onGoodbye(user, { kind: "goodbye", isExit: false });
    }
    users.detach(user);
    users.leaving.delete(user);
    this.#lastUsedMs = monotonicMs();
    this.#review();
  }

  async #onGoodbye(user: User, { isExit, endsNamespace }: Goodbye): Promise<void> {
    const { plan, isInProcess } = this.#setup;
    const { attached, leaving } = this.#users;
    this.#users.detach(user);
    leaving.add(user);
    const isLast = isInProcess
      ? ![...attached].some(({ pid }) => pid === process.pid)
      : attached.size === 0 || endsNamespace === namespaceOf("pid");
    // With a data folder, the next start must read that folder: an operator may put a backup there.
    const isFinal = isInProcess || plan.node.data !== undefined || (plan.isTest && !isExit);
    if (isLast && isFinal && this.#phase === "hosting") await this.end();
    else if (isLast && plan.places !== undefined) {
      await this.#node.stop();
      this.#restartMs = Math.min(this.#restartMs, monotonicMs() + KILL_MS_MAX);
    }
    user.channel.close();
  }

  async #vacate(successor: HostChannel): Promise<void> {
    const { point } = this.#setup;
    this.#phase = "vacated";
    point.release();
    successor.send({ kind: "vacated" });
    if ((await successor.receive())?.kind === "claimed") {
      successor.socket.setTimeout(0);
      for (const { channel } of this.#users.attached) channel.close();
      await this.#node.passOn(successor).finally(() => this.end());
    } else if (await point.maybeClaim(this.#accept).catch(() => false)) this.#phase = "hosting";
    else await this.end();
  }

  async #check(): Promise<void> {
    this.#review();
    if (this.#phase !== "hosting" || this.#isUnused()) return;
    this.#node.checkCapacity();
    if (this.#node.greeting?.copiedBytes) this.#greet([...this.#users.attached]);
    // If the temp folder is unusable now, the attached users keep their cache, and the next check tries
    // again.
    if (!(await this.#setup.point.restore().catch(() => true))) await this.end();
  }

  /** Decides whether to end, to ask for a successor, or to greet new users. */
  #review(): void {
    if (this.#phase !== "hosting") return;
    const nowMs = monotonicMs();
    const isOver = this.#isSignalled || nowMs >= this.#lastUsedMs + LINGER_MS;
    if (this.#isUnused() && this.#users.leaving.size === 0 && isOver) return void this.end();
    const starter = this.#successorStarter(nowMs);
    if (starter !== undefined && nowMs >= this.#askedMs + SUCCESSOR_MS_MAX) {
      this.#askedMs = nowMs;
      starter.channel.send({ kind: "startSuccessor" });
    }
    // New users wait for the successor, unless it fails to appear.
    if (starter === undefined || nowMs >= (this.#outdatedMs ?? nowMs) + SUCCESSOR_MS_MAX)
      this.#greet([...this.#users.attached].filter(({ isGreeted }) => !isGreeted));
  }

  /** The user that should start a successor now, if any. */
  #successorStarter(nowMs: number): User | undefined {
    const users = [...this.#users.attached];
    const change = chooseReplacement(this.#configuration, users);
    const isRestartDue = nowMs >= this.#restartMs || this.#node.canMoveIn;
    const same = users.find((user) => !user.isLegacy && hasConfiguration(user, this.#configuration));
    const user = change?.user ?? (isRestartDue ? same : undefined);
    this.#outdatedMs = user && (this.#outdatedMs ?? nowMs);
    if (this.#outdatedMs === undefined) return undefined;
    if (this.#node.isStopping) return isRestartDue ? user : undefined;
    const waitMs = change?.afterMs === 0 ? 0 : (change?.afterMs ?? 0) + this.#node.restartDelayMs();
    return nowMs >= this.#outdatedMs + waitMs ? user : undefined;
  }

  #greet(users: readonly User[]): void {
    const { greeting } = this.#node;
    if (greeting === undefined) return;
    for (const user of users) {
      if (user.isLegacy && user.isGreeted) continue;
      const unmet = user.isGreeted ? [] : unmetSettings(user.configuration, this.#configuration);
      if (unmet.length > 0) {
        const text = `The cache's node was started by a process with another ${unmet.join(", ")}. This process's settings take effect when all processes with the earlier ones have ended`;
        user.channel.send({ kind: "warning", text });
      }
      user.isGreeted = true;
      user.channel.send({ kind: "greeting", ...greeting });
    }
  }

  #isUnused(): boolean {
    return this.#users.attached.size === 0;
  }
}

/** Asks the running host to give up the meeting point. Resolves to the connection to it if it has. */
async function askToVacate(point: MeetingPoint, keys: HostKeys): Promise<HostChannel | undefined> {
  const channel = await point.connect();
  if (channel === undefined) return undefined;
  channel.socket.ref();
  if ((await authenticateToHost(channel, keys)) === "accepted") {
    channel.send({ kind: "vacate" });
    if ((await channel.receive())?.kind === "vacated") return channel;
  }
  channel.close();
  return undefined;
}
