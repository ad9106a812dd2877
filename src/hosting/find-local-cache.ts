// Finds the local caches of the application in the working directory, for the command line. It does not
// attach, so a command neither starts the cache nor keeps it alive.

import { unlessMissing } from "../io/os/os-process.ts";
import { applicationOf } from "./channel/application-identity.ts";
import { mayShare, topicsOf } from "./channel/environments.ts";
import type { HostChannel } from "./channel/host-channel.ts";
import { authenticateToHost } from "./channel/host-handshake.ts";
import { MeetingPoint } from "./channel/meeting-point.ts";

export interface LocalCache {
  readonly address: string;
  readonly secretFile: string;
  /** The NODE_ENV that it serves, as in its host's plan. */
  readonly environment: string | undefined;
}

/** Resolves to the caches that answer in time: those of this process's NODE_ENV, or all if it has none. */
export async function findLocalCaches(cluster: string | undefined, timeoutMs: number): Promise<LocalCache[]> {
  // `process.cwd` throws if the working directory has been deleted.
  const application = unlessMissing(() =>
    applicationOf({ argv: [], env: process.env, cwd: () => process.cwd() }, cluster),
  );
  if (application === undefined) return [];
  const found = await Promise.all(topicsOf(application).map((topic) => describeCache(topic, timeoutMs)));
  const caches = found.filter((cache) => cache !== undefined);
  const own = process.env.NODE_ENV ?? "";
  return caches.filter(
    ({ environment }) => own === "" || environment === undefined || mayShare(own, environment),
  );
}

async function describeCache(topic: string, timeoutMs: number): Promise<LocalCache | undefined> {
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
    if (reply?.kind !== "greeting") return undefined;
    return { address: reply.address, secretFile: point.secretFile, environment: reply.environment };
  } catch {
    // Without a usable temp folder there is no shared cache.
    return undefined;
  } finally {
    channel?.close();
  }
}
