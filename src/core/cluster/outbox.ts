// The outbox collects the messages, replies and events that a node's components produce while the node
// handles one input. It also looks up the address of each receiving member.

import type { MemberId } from "../../base/ids.ts";
import type { NodeEvent } from "../events.ts";
import type { PeerMessage } from "../messages/message.ts";
import type { ClientReply } from "../messages/replies.ts";
import type { ClientHandle, Effect } from "../state-machine.ts";
import { type Discard, describeDiscard } from "./discards.ts";
import { noPathCounts } from "./path-counts.ts";
import { TableOverflows } from "./table-overflows.ts";

export class Outbox {
  /** Members that were sent a message other than a heartbeat while {@link notesReceivers} was set. */
  readonly receivers = new Set<MemberId>();
  notesReceivers = false;
  /** What this node last discarded and why, for its status. */
  lastDiscard: string | undefined;
  readonly overflows = new TableOverflows();
  readonly paths = noPathCounts();
  #effects: Effect[] = [];
  readonly #addressOf: (member: MemberId) => string | undefined;

  constructor(addressOf: (member: MemberId) => string | undefined) {
    this.#addressOf = addressOf;
  }

  /** The output collected so far (messages, replies, events). Components may append to it directly. */
  get effects(): Effect[] {
    return this.#effects;
  }

  /** Sends a message on the peer's data link. Drops the message if the peer's address is unknown. */
  peer(to: MemberId, message: PeerMessage): void {
    if (this.notesReceivers) this.receivers.add(to);
    this.heartbeat(to, message);
  }

  /** Sends a message like {@link peer}, but does not record the receiver in {@link receivers}. */
  heartbeat(to: MemberId, message: PeerMessage): void {
    const address = this.#addressOf(to);
    if (address !== undefined) this.#effects.push({ kind: "send", to, address, path: "peer", message });
  }

  reply(client: ClientHandle, message: ClientReply): void {
    this.#effects.push({ kind: "reply", client, message });
  }

  /** Sends a reply that this node's metrics do not count. Only the first replica counts a fast-path write. */
  replyUnmetered(client: ClientHandle, message: ClientReply): void {
    this.#effects.push({ kind: "reply", client, message, isPart: true });
  }

  event(event: NodeEvent): void {
    this.#effects.push({ kind: "event", event });
  }

  /** Announces a discard. Call it before the entries are removed. */
  discarding(discard: Discard): void {
    this.lastDiscard = describeDiscard(discard);
    this.event({ type: "discarding", ...discard, what: this.lastDiscard });
  }

  take(): readonly Effect[] {
    const taken = this.#effects;
    this.#effects = [];
    return taken;
  }
}
