// Elects the one process that hosts an application's node, without timeouts.
//
// Each candidate process listens on its own Unix socket in a shared temp folder. To become the host, it
// creates a claim: a symbolic link to its socket, with a number as its name. The process with the highest
// number is the host. If the host's socket refuses connections, the host has ended, and the candidates race
// to create the next number.
//
// Invariants:
// 1. A socket listens before it is claimed and until its node has stopped. The kernel accepts connections
//    for a paused process too, so a slow host is never taken for a dead one.
// 2. Creating a link is atomic, so each number has one winner.
// 3. The highest claim is never removed. A slow candidate may recreate a lower claim that was removed, but it
//    then sees the higher claim and gives up.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { connect, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { ignoreError } from "../../io/network/ignore-socket-error.ts";
import { unlessMissing } from "../../io/os/system-files.ts";

/** The errors of a connection to a socket whose process has ended. */
const DEAD = ["ECONNREFUSED", "ECONNRESET", "ENOENT"];

/** The symbolic link and socket that mark this process as the elected host. */
export interface Claim {
  /** Whether the claim's files still exist. If one was deleted, another process may become the host. */
  isHeld(): boolean;
}

/** Connects to the host; resolves to `undefined` if there is none. */
export function connectToHost(folder: string): Promise<Socket | undefined> {
  return connectToClaim(folder, highestClaim(folder));
}

/** The PID with which the host's socket is named; `undefined` if there is no claim. */
export function claimantOf(folder: string): number | undefined {
  return Number.parseInt(targetOf(join(folder, String(highestClaim(folder)))) ?? "", 10) || undefined;
}

/** Tries to become the host. Resolves to `undefined` if another one is. */
export async function maybeClaim(folder: string, server: Server): Promise<Claim | undefined> {
  const previous = highestClaim(folder);
  const rival = await connectToClaim(folder, previous);
  rival?.destroy();
  if (rival !== undefined) return undefined;
  const name = `${process.pid}-${randomBytes(3).toString("hex")}.sock`;
  await once(server.listen({ path: join(folder, name), exclusive: true }), "listening");
  const own = String(previous + 1);
  try {
    symlinkSync(name, join(folder, own));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return undefined;
    throw error;
  }
  if (highestClaim(folder) !== previous + 1) return undefined;
  for (const older of claimsIn(folder).filter((claim) => claim <= previous)) removeClaim(folder, older);
  return { isHeld: () => targetOf(join(folder, own)) === name && existsSync(join(folder, name)) };
}

function connectToClaim(folder: string, claim: number): Promise<Socket | undefined> {
  return maybeConnect(join(folder, String(claim)));
}

/** Connects to a Unix socket or a named pipe; resolves to `undefined` if nothing listens there. */
export async function maybeConnect(path: string): Promise<Socket | undefined> {
  const socket = connect({ path }).on("error", ignoreError);
  // HTTP mocks that patch sockets report a connection without trying it, unless a write is waiting.
  socket.write("");
  try {
    await once(socket, "connect");
    return socket;
  } catch (error) {
    if (DEAD.includes((error as NodeJS.ErrnoException).code ?? "")) return undefined;
    throw error;
  }
}

/** Each elected host creates a numbered symbolic link. Returns the highest number, or 0 if none exists. */
function highestClaim(folder: string): number {
  return Math.max(0, ...claimsIn(folder));
}

function claimsIn(folder: string): number[] {
  return readdirSync(folder).map(Number).filter(Number.isInteger);
}

/** Deletes an earlier host's claim (a symbolic link), and the socket file that the link points to. */
function removeClaim(folder: string, claim: number): void {
  for (const name of [targetOf(join(folder, String(claim))), String(claim)])
    if (name !== undefined) rmSync(join(folder, name), { force: true });
}

function targetOf(link: string): string | undefined {
  return unlessMissing(() => readlinkSync(link));
}
