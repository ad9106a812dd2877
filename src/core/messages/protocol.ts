// The protocol number, which makes rolling upgrades possible.
//
// A release that adds to the wire has the next number, and still speaks that of the release before it. The
// handshake gives each link the highest number that both ends speak. A sender asks for it before it uses
// something new (`ClusterView.speaks`, `NodeLink.speaks`), and otherwise does what the previous release does.
// RELEASING.md says how to raise the numbers.

import { storesLongHeader } from "../shared/entry-metadata.ts";
import { isPartialIntent, revisionIn } from "../store/write-intents.ts";
import { type GossipMessage, recordsOf } from "./members.ts";
import type { Message } from "./message.ts";
import type { Topology, TopologyUpdate } from "./replies.ts";
import type { Change } from "./values.ts";

/** The protocol of release 0.12.0. */
export const PROTOCOL_3 = 3;

/** The lowest and the highest protocol that this build speaks. */
export const PROTOCOL_MIN = 2;
export const PROTOCOL_MAX: number = PROTOCOL_3;

/** The refusal of a list of calls. Unless it may have been applied, its client then sends them one by one. */
export const NO_LISTS = Object.freeze({
  code: "ERR_UNSUPPORTED",
  message: "A node of 0.11.0 cannot apply a list of calls",
} as const);

export function isList<Request extends { readonly kind: string; readonly change?: Change }>(
  request: Request,
): request is Extract<Request, { kind: "write" }> {
  return request.change?.type === "list";
}

type Additions = {
  readonly [Kind in Message["kind"]]?: true | ((message: Extract<Message, { kind: Kind }>) => boolean);
};

/** What {@link PROTOCOL_3} has added: whole kinds, or the messages of a kind that a function picks. */
const ADDED: Additions = {
  probe: hasTransit,
  ack: hasTransit,
  probeRequest: hasTransit,
  gossip: hasTransit,
  sync: hasTransit,
  topology: hasTransit,
  topologyUpdate: hasTransit,

  digestQuery: true,
  digestReply: true,
  copyQuery: true,
  copyReply: true,
  pageQuery: true,
  pageReply: true,
  replicate: ({ patch, results }) => patch !== undefined || results !== undefined,
  pulledSlots: ({ outcomes, deltas }) => deltas !== undefined || outcomes.includes("large"),
  promised: ({ history, entry, operations }) =>
    operations.some(({ results }) => results) ||
    history?.senders !== undefined ||
    history?.writes.flat().some(({ isDecided, results }) => isDecided || results) === true ||
    isPartialIntent(entry),

  readReply: ({ entry, known }) => isPartialIntent(entry) || known?.results !== undefined,
  decide: ({ entry, basis, patch, operations }) =>
    (basis === "again" && patch !== undefined) ||
    isPartialIntent(entry) ||
    operations.some(({ results }) => results),

  // A node of the previous release would drop the tags of a counter or collection that it creates.
  write: ({ change }) => storesLongHeader(change) || change.type === "list",
  written: ({ results }) => results !== undefined,
  forwarded: ({ reply }) => !isInProtocol(reply, PROTOCOL_MIN),
  forward: ({ request }) =>
    request.kind === "write" &&
    (!isInProtocol(request, PROTOCOL_MIN) || revisionIn(request.change) !== undefined),
};

/**
 * Whether the message describes an intermediate ring, for which the previous release would build another.
 * Gossip does not ask first, so a node of that release gets no member table until the steps have ended.
 */
function hasTransit(message: GossipMessage | Topology | TopologyUpdate): boolean {
  return ("members" in message ? message.members : recordsOf(message)).some(
    ({ transit }) => transit !== undefined,
  );
}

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
