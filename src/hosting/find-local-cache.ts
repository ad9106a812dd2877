// Finds the local cache of the application in the working directory, for the command line. It does not
// attach, so a command neither starts the cache nor keeps it alive.

import { applicationOf } from "./channel/application-identity.ts";
import type { HostChannel } from "./channel/host-channel.ts";
import { authenticateToHost } from "./channel/host-handshake.ts";
import { MeetingPoint } from "./channel/meeting-point.ts";

export interface LocalCache {
  readonly address: string;
  readonly secretFile: string;
}

/** Resolves to `undefined` if no local cache answers in time. */
export async function findLocalCache(
  cluster: string | undefined,
  timeoutMs: number,
): Promise<LocalCache | undefined> {
  let channel: HostChannel | undefined;
  try {
    const topic = applicationOf({ argv: [], env: process.env, cwd: () => process.cwd() }, cluster);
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
    return reply?.kind === "greeting" ? { address: reply.address, secretFile: point.secretFile } : undefined;
  } catch {
    // Without a usable temp folder there is no shared cache.
    return undefined;
  } finally {
    channel?.close();
  }
}
