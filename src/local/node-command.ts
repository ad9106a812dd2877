// Sends admin commands to a node: leave, evict a member, change weight or zone, or write a snapshot. They use
// the client protocol, but the public client does not offer them: applications should not remove nodes.

import { SNAPSHOTS } from "../core/capabilities.ts";
import type { CommandReply, Failure } from "../core/messages/replies.ts";
import type { ClientRequest } from "../core/messages/requests.ts";
import { clientIdentity, type TlsOptions } from "../io/link.ts";
import { dialLink } from "../io/link-dial.ts";
import { clearTimeout, setTimeout } from "../io/timers.ts";

/**
 * An admin command. `member` is the member to evict, or for `leave` the node itself. An `undefined` zone or
 * weight stays unchanged.
 */
export type NodeCommand =
  | { readonly command: "leave" | "evict"; readonly member: string }
  | { readonly command: "snapshot" }
  | { readonly command: "place"; readonly zone: string | undefined; readonly weight: number | undefined };

/** Credentials and timeouts for an admin command. */
export interface NodeCommandOptions {
  /** One secret, or several of which the node must know at least one. */
  readonly secret?: string | readonly string[] | undefined;
  /** The user that the secret belongs to. @default "", for the cluster's secret */
  readonly user?: string | undefined;
  readonly tls?: TlsOptions | undefined;
  /** @default 5000 ms for connection and answer each */
  readonly timeoutMs?: number;
  /** Timeout for the answer alone, for slow commands. @default `timeoutMs` */
  readonly answerMs?: number;
}

/**
 * Resolves once the node has accepted the command. After `leave` it may still be transferring its slots.
 *
 * @param address `host:port` of a node
 * @throws {Error} when the node cannot be reached, refuses, or does not answer
 */
export async function sendCommand(
  address: string,
  { secret, user, tls, timeoutMs = 5000, answerMs = timeoutMs, ...command }: NodeCommand & NodeCommandOptions,
): Promise<void> {
  let resolve: (answer: CommandReply | Failure) => void = () => {};
  let reject: (error: Error) => void = () => {};
  const answered = new Promise<CommandReply | Failure>((onAnswer, onError) => {
    resolve = onAnswer;
    reject = onError;
  });
  // The connection may close before `answered` is awaited: avoid an unhandled rejection.
  answered.catch(() => {});
  const link = await dialLink({
    address,
    path: "client",
    identity: clientIdentity({ clientId: randomClientId() }),
    ...{ secret, user, tls, timeoutMs },
    onLink: () => ({
      onMessages: (messages) => {
        const answer = messages.find((message) => message.kind === "commanded" || message.kind === "failed");
        if (answer !== undefined) resolve(answer as CommandReply | Failure);
      },
      onClose: (reason) => reject(new Error(`${address} closed the connection: ${reason}`)),
    }),
  });
  const timer = setTimeout(
    () => reject(new Error(`${address} did not answer \`${command.command}\` within ${answerMs} ms`)),
    answerMs,
  );
  try {
    if (command.command === "snapshot" && !link.remote.capabilities.includes(SNAPSHOTS))
      throw new Error(`${address} is of a release without snapshots`);
    link.send(requestOf(command));
    const answer = await answered;
    if (answer.kind === "failed")
      throw new Error(`${address} refused \`${command.command}\`: ${answer.message}`);
  } finally {
    clearTimeout(timer);
    link.close();
  }
}

function requestOf(command: NodeCommand): ClientRequest {
  if (command.command === "snapshot") return { kind: "snapshot", id: 1 };
  if (command.command !== "place") return { kind: "command", id: 1, ...command };
  return { kind: "place", id: 1, zone: command.zone, weight: command.weight };
}

/** Returns a nonzero id that is very likely unique. */
function randomClientId(): number {
  return 1 + Math.floor(Math.random() * (Number.MAX_SAFE_INTEGER - 1));
}
