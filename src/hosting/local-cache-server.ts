// The host of a local cache: runs one node on a free loopback port with a random secret, for as long as the
// application uses it. Each client stays connected to the host's Unix socket. Over that connection it learns
// the node's address and secret, and the host notices when the client's process exits.

import { randomBytes } from "node:crypto";
import { createServer, type Socket } from "node:net";
import { monotonicMs } from "../io/clock.ts";
import { ignoreError } from "../io/ignore-socket-error.ts";
import { clearInterval, setInterval } from "../io/real-timers.ts";
import { type RunningServer, startServer } from "../server/node.ts";
import { type Claim, maybeClaim } from "./host-election.ts";
import { encodeLine, type HostPlan } from "./local-cache-messages.ts";

/** How long the cache keeps running after a client exits without `close()`, so the client can restart. */
const LINGER_MS = 10_000;
const CHECK_MS = 500;
const TOUCH_MS = 3_600_000;

export class LocalHost {
  readonly #listener = createServer((socket) => this.#accept(socket));
  readonly #sockets = new Set<Socket>();
  /** The sockets of the clients that are using the cache: they have sent `HELLO` but not yet `GOODBYE`. */
  readonly #clients = new Set<Socket>();
  #node: RunningServer | undefined;
  /** The node's address and secret, encoded for clients; `undefined` while the node starts or stops. */
  #greeting: string | undefined;
  /** The cache runs until this time even without clients, so that a crashed client can restart and return. */
  #lingerUntilMs = 0;
  #ended = Promise.resolve();

  /**
   * Tries to become the one process that hosts the local cache, and then starts the cache node. Resolves to
   * `undefined` if another process is the host.
   *
   * @throws {CacheError} ERR_INVALID_OPTION if a node option in `plan` is invalid
   */
  static async maybeStart(plan: HostPlan): Promise<LocalHost | undefined> {
    const host = new LocalHost();
    try {
      const claim = await maybeClaim(plan.folder, host.#listener);
      if (claim !== undefined) await host.#start(plan, claim);
      return claim && host;
    } finally {
      if (host.#node === undefined) host.#disconnect();
    }
  }

  /** Resolves when the node has stopped and another host can be elected. */
  get ended(): Promise<void> {
    return this.#ended;
  }

  /** Stops the node. Idempotent. Any remaining clients then start a new process to host the cache. */
  async stop(): Promise<void> {
    this.#greeting = undefined;
    await this.#node?.stop();
    await this.#ended;
  }

  async #start(plan: HostPlan, claim: Claim): Promise<void> {
    const secret = randomBytes(32).toString("hex");
    const node = await startServer({ ...plan.node, name: "local", listen: "127.0.0.1:0", secret });
    this.#node = node;
    this.#greeting = encodeLine({ address: node.address, secret });
    for (const socket of this.#clients) socket.write(this.#greeting);
    const firstClientByMs = monotonicMs() + LINGER_MS;
    const check = setInterval(() => {
      if (!claim.isHeld() || (monotonicMs() >= firstClientByMs && this.#isUnused())) void this.stop();
    }, CHECK_MS);
    const touch = setInterval(() => claim.isHeld() && claim.touch(), TOUCH_MS);
    this.#ended = node.ended.then(() => {
      for (const timer of [check, touch]) clearInterval(timer);
      this.#disconnect();
    });
  }

  #accept(socket: Socket): void {
    this.#sockets.add(socket.on("error", ignoreError));
    socket.on("data", () => (this.#clients.has(socket) ? this.#onGoodbye(socket) : this.#onHello(socket)));
    socket.once("close", () => {
      this.#sockets.delete(socket);
      if (this.#clients.delete(socket)) this.#lingerUntilMs = monotonicMs() + LINGER_MS;
    });
  }

  #onHello(socket: Socket): void {
    this.#clients.add(socket);
    if (this.#greeting !== undefined) socket.write(this.#greeting);
  }

  /** Disconnects a client that called `close()`. If the cache is now unused, stops the node first. */
  #onGoodbye(socket: Socket): void {
    this.#clients.delete(socket);
    if (this.#isUnused()) void this.stop();
    else socket.destroy();
  }

  #isUnused(): boolean {
    return this.#clients.size === 0 && monotonicMs() >= this.#lingerUntilMs;
  }

  #disconnect(): void {
    this.#listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
