// Connects to the host: the process that runs the cache shared by an application's processes on one machine.
// Starts a host whenever there is none, so the client's ordinary reconnection also replaces a host that died.

import type { Socket } from "node:net";
import { CacheError } from "../base/errors.ts";
import { sleep } from "../io/real-timers.ts";
import { startBackgroundHost } from "./background-process.ts";
import { connectToHost } from "./host-election.ts";
import { GOODBYE, type Greeting, HELLO, type HostPlan, readLine } from "./local-cache-messages.ts";
import type { LocalHost } from "./local-cache-server.ts";
import { rendezvousFolder } from "./shared-temp-folder.ts";

/** How many times to try connecting to the local cache's process, which may be stopping at that moment. */
const ATTEMPTS_MAX = 5;
/** How long `close` waits for the local cache's process to exit; it may be writing a snapshot. */
const STOP_MS_MAX = 10_000;

export class HostAttachment {
  readonly #plan: Omit<HostPlan, "folder">;
  /** The cached result of {@link greeting}. Cleared when connecting fails or the connection closes. */
  #greeting: Promise<Greeting> | undefined;
  #socket: Socket | undefined;
  #isGreeted = false;
  /** The local cache's server, if it runs in this process because no background process could start. */
  #ownHost: Promise<LocalHost | undefined> | undefined;
  #isClosed = false;

  constructor(plan: Omit<HostPlan, "folder">) {
    this.#plan = plan;
  }

  /**
   * Resolves to the local cache's address and secret. Stays pending while the cache's process is paused.
   *
   * @throws {CacheError} ERR_INVALID_OPTION when the node rejects its options
   */
  greeting(): Promise<Greeting> {
    this.#greeting ??= this.#attach().catch((error: unknown) => {
      this.#greeting = undefined;
      throw error;
    });
    return this.#greeting;
  }

  /** Disconnects from the local cache. If this was its last user, waits until the cache has stopped. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const socket = this.#socket;
    if (this.#isGreeted && socket !== undefined) {
      const closed = new AbortController();
      socket.once("close", () => closed.abort()).write(GOODBYE);
      await sleep(STOP_MS_MAX, closed.signal);
    }
    socket?.destroy();
    await (await this.#ownHost?.catch(() => undefined))?.stop();
  }

  async #attach(): Promise<Greeting> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX && !this.#isClosed; attempt++) {
      // Create the folder on each attempt: a temp file cleaner may have removed it.
      const folder = rendezvousFolder(this.#plan.application);
      this.#socket = await connectToHost(folder);
      if (this.#isClosed) this.#socket?.destroy();
      else if (this.#socket === undefined) await this.#startHost({ ...this.#plan, folder });
      else {
        const greeting = await this.#greet(this.#socket);
        if (greeting !== undefined) return greeting;
      }
    }
    throw new CacheError("ERR_UNREACHABLE", "The process that holds the local cache keeps stopping");
  }

  async #greet(socket: Socket): Promise<Greeting | undefined> {
    socket.unref().write(HELLO);
    const greeting = await readLine<Greeting>(socket);
    if (greeting === undefined) return undefined;
    this.#isGreeted = true;
    socket.once("close", () => {
      this.#isGreeted = false;
      this.#greeting = undefined;
    });
    return greeting;
  }

  async #startHost(plan: HostPlan): Promise<void> {
    const report = await startBackgroundHost(plan);
    if (report?.error !== undefined)
      throw new CacheError(report.error.code, report.error.message, report.error);
    if (report !== undefined || this.#isClosed) return;
    this.#ownHost = import("./local-cache-server.ts").then(({ LocalHost }) => LocalHost.maybeStart(plan));
    await this.#ownHost;
  }
}
