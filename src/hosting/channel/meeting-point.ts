// Where an application's processes find their host, and where candidates elect it.
//
// Linux has abstract sockets and Windows has named pipes. Both need no file, have one listener at a time, and
// vanish with it, so listening is the election. Other systems elect in a temp folder (host-election.ts).
//
// A local cache has no configured secret, so its host keeps one in that folder. On Linux it also takes part
// in the folder's election, where processes on Bun and Deno look for it. A host restores files that were
// deleted.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { join } from "node:path";
import { ignoreError } from "../../io/network/ignore-socket-error.ts";
import { unlessMissing } from "../../io/os/system-files.ts";
import { HostChannel } from "./host-channel.ts";
import { type Claim, claimantOf, connectToHost, maybeClaim, maybeConnect } from "./host-election.ts";
import type { HostPlan } from "./host-messages.ts";
import { findListener, type HostProcess } from "./host-process.ts";
import { namespaceOf, type Platform, rendezvousFolder } from "./shared-temp-folder.ts";

/** The size of a socket address on Linux. Versions of Node.js pad a shorter abstract name differently. */
const ABSTRACT_NAME_BYTES = 108;
const SECRET_FILE = "secret";

export class MeetingPoint {
  readonly #folder: () => string;
  readonly #name: string | undefined;
  readonly #isLocal: boolean;
  #electsInFolder: boolean;
  #onChannel: ((channel: HostChannel) => void) | undefined;
  #namedServer: Server | undefined;
  #folderServer: Server | undefined;
  #claim: Claim | undefined;
  #restoring: Promise<boolean> | undefined;

  /** @throws {Error} when it needs the temp folder, and cannot use it */
  constructor(
    { topic, places }: Pick<HostPlan, "topic" | "places">,
    system: Platform = process,
    temp?: string,
  ) {
    const isLocal = places === undefined;
    this.#isLocal = isLocal;
    this.#folder = () => rendezvousFolder(topic, system, temp);
    this.#name = socketName(isLocal ? `${namespaceOf("mnt")} ${this.#folder()}` : topic, system);
    this.#electsInFolder = this.#name === undefined || (isLocal && system.platform !== "win32");
  }

  /** Connects to the host; resolves to `undefined` if there is none. */
  async connect(): Promise<HostChannel | undefined> {
    const named = this.#name === undefined ? undefined : await maybeConnect(this.#name);
    if (named !== undefined) return new HostChannel(named);
    const socket = this.#electsInFolder ? await connectToHost(this.#folder()) : undefined;
    return socket && new HostChannel(socket);
  }

  /** Whether a host can be reached, even if it does not answer. */
  async hasHost(): Promise<boolean> {
    const channel = await this.connect().catch(() => undefined);
    channel?.close();
    return channel !== undefined;
  }

  /** The host's process, as far as the system tells. */
  findHost(): HostProcess | undefined {
    try {
      const listener = this.#name === undefined ? undefined : findListener(this.#name);
      const pid = listener === undefined && this.#electsInFolder ? claimantOf(this.#folder()) : undefined;
      return pid === undefined ? listener : { pid, isBackground: false };
    } catch {
      return undefined;
    }
  }

  /** Tries to make this process the host. Resolves to false if another one is. */
  async maybeClaim(onChannel: (channel: HostChannel) => void): Promise<boolean> {
    if (this.#onChannel === onChannel) return true;
    this.#onChannel = onChannel;
    try {
      if (this.#name !== undefined) {
        this.#namedServer = this.#newServer();
        await once(this.#namedServer.listen({ path: this.#name, exclusive: true }), "listening");
      }
      if (await this.restore()) return true;
    } catch (error) {
      this.release();
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    }
    this.release();
    return false;
  }

  /** Claims the temp folder again if its files are gone. Resolves to false if another host has it now. */
  async restore(): Promise<boolean> {
    if (!this.#electsInFolder || this.#onChannel === undefined || this.#claim?.isHeld()) return true;
    this.#restoring ??= this.#claimFolder().finally(() => {
      this.#restoring = undefined;
    });
    return this.#restoring;
  }

  /** Stops listening, so that another host can be elected. Open connections stay. */
  release(): void {
    this.#onChannel = undefined;
    this.#claim = undefined;
    this.#folderServer?.close();
    this.#namedServer?.close();
  }

  get secretFile(): string {
    return join(this.#folder(), SECRET_FILE);
  }

  /** The secret that a local cache's host has published; `undefined` if there is none. */
  readSecret(): string | undefined {
    return unlessMissing(() => readFileSync(this.secretFile, "utf8"));
  }

  publishSecret(secret: string): void {
    if (this.readSecret() !== secret) writeFileSync(this.secretFile, secret, { mode: 0o600 });
  }

  /** Returns why no host can publish its secret, such as ENOSPC; `undefined` if that is not the problem. */
  publishProblem(): string | undefined {
    if (!this.#isLocal) return undefined;
    const probe = `${this.secretFile}.${process.pid}`;
    try {
      writeFileSync(probe, "probe");
      return undefined;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      return `Cannot write to ${this.#folder()} (${code}): free some space, or set TMPDIR to another folder`;
    } finally {
      if (existsSync(probe)) rmSync(probe, { force: true });
    }
  }

  async #claimFolder(): Promise<boolean> {
    this.#folderServer?.close();
    this.#folderServer = this.#newServer();
    try {
      this.#claim = await maybeClaim(this.#folder(), this.#folderServer);
      return this.#claim !== undefined;
    } catch (error) {
      // Node's permission model forbids symbolic links. The named socket is enough.
      if (this.#name === undefined || (error as NodeJS.ErrnoException).code !== "ERR_ACCESS_DENIED")
        throw error;
      this.#electsInFolder = false;
      this.#folderServer.close();
      return true;
    }
  }

  #newServer(): Server {
    const server = createServer((socket) => this.#onChannel?.(new HostChannel(socket)));
    return server.on("error", ignoreError).unref();
  }
}

/** The name of a socket that needs no file; `undefined` on a system that has none. */
function socketName(scope: string, { platform, versions }: Platform): string | undefined {
  const name = `ringhold-${createHash("sha256").update(scope).digest("hex").slice(0, 32)}`;
  if (platform === "win32") return `\\\\.\\pipe\\${name}`;
  const isNode = versions.bun === undefined && versions.deno === undefined;
  return platform === "linux" && isNode ? `\0${name}`.padEnd(ABSTRACT_NAME_BYTES, "-") : undefined;
}
