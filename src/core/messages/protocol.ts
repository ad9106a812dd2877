// The protocol number, which makes rolling upgrades possible.
//
// A release that adds to the wire has the next number, and still speaks that of the release before it. The
// handshake gives each link the highest number that both ends speak. A sender asks for it before it uses
// something new (`ClusterView.speaks`, `NodeLink.speaks`), and otherwise does what the previous release does.
// RELEASING.md says how to raise the numbers.

import type { Message } from "./message.ts";

/** The protocol of release 0.12.0. */
export const PROTOCOL_3 = 3;

/** The lowest and the highest protocol that this build speaks. */
export const PROTOCOL_MIN = 2;
export const PROTOCOL_MAX: number = PROTOCOL_3;

type Additions = {
  readonly [Kind in Message["kind"]]?: true | ((message: Extract<Message, { kind: Kind }>) => boolean);
};

/** What {@link PROTOCOL_3} has added: whole kinds, or the messages of a kind that a function picks. */
const ADDED: Additions = {
  digestQuery: true,
  digestReply: true,
  promised: ({ history }) => history?.writes.flat().some(({ isDecided }) => isDecided) === true,
};

/**
 * Whether a link of that protocol may carry the message. A link drops any other, because the peer may have
 * been rolled back while the message was queued. To the sender, that is a lost message.
 */
export function isInProtocol(message: Message, protocol: number): boolean {
  if (protocol >= PROTOCOL_3) return true;
  // The cast is safe: each kind maps to the function for its own messages.
  const added = ADDED[message.kind] as true | ((message: Message) => boolean) | undefined;
  return added === undefined || (added !== true && !added(message));
}
