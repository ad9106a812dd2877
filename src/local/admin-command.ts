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

export interface NodeCommandOptions {
  /** One secret, or several of which the node must know at least one. */
  readonly secret?: string | readonly string[] | undefined;
  /** The user that the secret belongs to. Omit it when `secret` is the cluster's secret. */
  readonly user?: string | undefined;
  readonly tls?: TlsOptions | undefined;
  /** Timeout for connecting, and again for the reply. @default 5000 */
  readonly timeoutMs?: number;
  /** A separate timeout for the reply, for slow commands. @default `timeoutMs` */
  readonly answerMs?: number;
}

/**
 * Sends an admin command to the node at `address` (`host:port`), and resolves once the node accepts it. After
 * `leave`, the node may still be transferring its slots.
 *
 * @throws {Error} if the node is unreachable, refuses the command, or does not reply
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
      throw new Error(`${address} runs an older release that does not support snapshots`);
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
