// Finds an application's local caches without attaching, so that it neither starts one nor keeps it alive.

import { optionError } from "../base/errors.ts";
import { unlessMissing } from "../io/os/system-files.ts";
import { applicationOf } from "./channel/application-identity.ts";
import { environmentOf, topicsOf } from "./channel/environments.ts";
import type { HostChannel } from "./channel/host-channel.ts";
import { authenticateToHost } from "./channel/host-handshake.ts";
import type { Greeting } from "./channel/host-messages.ts";
import { MeetingPoint } from "./channel/meeting-point.ts";

export interface LocalCache extends Pick<Greeting, "address" | "secret" | "environment"> {
  readonly secretFile: string;
}

/**
 * Resolves to the caches in the working directory that answer in time: that of this process's NODE_ENV, or
 * all if it has none.
 *
 * @throws {CacheError} ERR_INVALID_OPTION if it has none, and only one of several caches answers
 */
export async function findLocalCaches(cluster: string | undefined, timeoutMs: number): Promise<LocalCache[]> {
  // `process.cwd` throws if the working directory has been deleted.
  const application = unlessMissing(() =>
    applicationOf({ argv: [], env: process.env, cwd: () => process.cwd() }, cluster),
  );
  if (application === undefined) return [];
  const found = await Promise.all(topicsOf(application).map((topic) => describeCache(topic, timeoutMs)));
  const caches = found.filter((cache) => cache !== undefined);
  const own = environmentOf(process);
  if (own === "" && caches.length === 1) await checkOnlyCache(application);
  if (!own) return caches;
  const exact = caches.filter(({ environment }) => environment === own);
  return exact.length > 0 ? exact : caches.filter(({ environment }) => environment === "");
}

/** @throws {CacheError} ERR_INVALID_OPTION if a process without NODE_ENV could mean several caches */
export async function checkOnlyCache(application: string): Promise<void> {
  const running = await Promise.all(
    topicsOf(application).map((topic) => new MeetingPoint({ topic }).hasHost()),
  );
  if (running.filter(Boolean).length <= 1) return;
  const message = `${application} has local caches for several environments: set NODE_ENV to choose one`;
  throw optionError("NODE_ENV", message);
}

/** Resolves to `undefined` if no node answers in time. */
export async function describeCache(topic: string, timeoutMs: number): Promise<LocalCache | undefined> {
  let channel: HostChannel | undefined;
  try {
    const point = new MeetingPoint({ topic });
    channel = await point.connect();
    if (channel === undefined) return undefined;
    // Imported here, because it loads the node's options and logger, which would slow every command.
    const { keysOf } = await import("./channel/host-keys.ts");
    channel.socket.ref().setTimeout(timeoutMs, () => channel?.close());
    if ((await authenticateToHost(channel, keysOf({ topic, node: {} }, point))) !== "accepted")
      return undefined;
    channel.send({ kind: "describe" });
    const reply = await channel.receive();
    return reply?.kind === "greeting" ? { ...reply, secretFile: point.secretFile } : undefined;
  } catch {
    // Without a usable temp folder there is no shared cache.
    return undefined;
  } finally {
    channel?.close();
  }
}
