// Writes that a client coordinates itself: it gives an unconditional `set` its version, sends it to all
// replicas of the key at once, and counts their answers (`client/requests/direct-sets.ts`). That takes one
// round trip instead of two.
//
// To a replica such a write is what a coordinator's is, a `Replicate`, and goes by the same rules. What only
// a coordinator would know, each replica looks at by itself: whether it may take writes, is in touch with
// half of the ring, and all members know this way; whether a change of the ring is planned, whose newcomers
// would have to be told; and whether the key is being changed here. If anything is amiss it says "not now",
// and the client has a coordinator go on, with the next attempt of the same operation. So asking who knows
// the write, shutting out its first attempt and completing it are left to those who do that anyway.
//
// Invariants:
// 1. What a client says of itself is checked: it gives versions of the cluster's time, as itself, and to
//    nothing but values.
// 2. A client may die when some replicas have its write and others do not. So each remembers what it has
//    stored until the client says that all have it. This node sees to the rest: what the client names, what
//    it does not confirm in time, and what is left when its link is gone. Each of the other replicas gets a
//    hint.
// 3. A confirmation holds only together with all names before it. Where some have not arrived, any write that
//    is remembered may be among them.

import { mix32, slotOfKey } from "../../base/hash.ts";
import type { Slot } from "../../base/ids.ts";
import { DIRECT } from "../capabilities.ts";
import { isTooFarAhead, stampOf } from "../cluster/hybrid-clock.ts";
import type { ClientHandle, Now } from "../machine.ts";
import type { Replicate, ReplicateReply } from "../messages/replicas.ts";
import type { ConfirmRequest } from "../messages/requests.ts";
import type { Entry } from "../messages/values.ts";
import type { RequestContext } from "../quorum/request-context.ts";
import { ORIGIN_MAX } from "../replica/prepared.ts";
import { NO_MEMBER } from "../replica/replica.ts";
import { isOfSeveral, isPrepared } from "../store/entry.ts";
import { Unconfirmed } from "./unconfirmed.ts";

/** Clients confirm several times a second: what is older than this is not going to be confirmed. */
const CONFIRMED_MS_MAX = 1_000;
/** Writes of one client that are not confirmed. Past the bound the oldest are seen to at once. */
const UNCONFIRMED_MAX = 16_384;

/**
 * A client whose machine was saved and goes on tells the time by clocks that have stood still until it hears
 * from the nodes, and what it sets would expire by them.
 */
const BEHIND_MS_MAX = 1_000;

/** See the top of the file. */
export class DirectWrites {
  readonly #requestContext: RequestContext;
  readonly #isChanging: (key: string) => boolean;
  readonly #unconfirmed = new Map<ClientHandle, Unconfirmed>();

  /** @param isChanging Whether changes of the key are being decided here: a write would make them void. */
  constructor(requestContext: RequestContext, isChanging: (key: string) => boolean) {
    this.#requestContext = requestContext;
    this.#isChanging = isChanging;
  }

  take(client: ClientHandle, request: Replicate, now: Now): void {
    const { id, entry } = request;
    const { context, state, replies } = this.#requestContext;
    if (isForged(request) || (entry.value?.length ?? 0) > state.valueBytesMax) {
      const message = "No client of Ringhold writes this";
      replies.fail({ type: "client", client, id }, "ERR_PROTOCOL", message, { elsewhere: false });
      return;
    }
    const slot = slotOfKey(entry.key);
    const { view, replica, slots, outbox } = context;
    const isFirst = view.ring?.ownerOf(slot) === view.self;
    const obstacle = this.#obstacle(request, slot, now);
    let reply: ReplicateReply;
    if (obstacle === undefined) {
      reply = replica.replicate(request, NO_MEMBER, now, slot);
    } else {
      reply = { kind: "replicated", id, status: obstacle, counts: false, heldVersion: 0 };
      // Nothing is acknowledged without the first replica. The others may do without this one.
      if (!isFirst) slots.flagForRepair(slot);
    }
    if (reply.status === "stored") this.#remember(client, entry, now);
    if (isFirst) outbox.reply(client, reply);
    else outbox.replyInPart(client, reply);
  }

  /**
   * What only a coordinator can see to: `newer` when it is about this key, `ring` for anything else;
   * `undefined` for nothing.
   */
  #obstacle({ entry }: Replicate, slot: Slot, now: Now): "newer" | "ring" | undefined {
    const { context, state } = this.#requestContext;
    const { view, options } = context;
    const skewMsMax = options.clockSkewMsMax;
    if (state.writeObstacle(now) !== undefined || !state.hasLease(now)) return "ring";
    if (!view.canAll(DIRECT) || view.newcomers(slot).length > 0) return "ring";
    if (isTooFarAhead(entry.version, { wallMs: now.wallMs, skewMsMax, held: 0 })) return "ring";
    if (entry.expiresAt > 0 && entry.version < stampOf(now.wallMs - BEHIND_MS_MAX)) return "ring";
    return this.#isChanging(entry.key) ? "newer" : undefined;
  }

  #remember(client: ClientHandle, entry: Entry, now: Now): void {
    let unconfirmed = this.#unconfirmed.get(client);
    if (unconfirmed === undefined) {
      unconfirmed = new Unconfirmed();
      this.#unconfirmed.set(client, unconfirmed);
    }
    unconfirmed.add(entry, now.monoMs);
    if (unconfirmed.size > UNCONFIRMED_MAX) this.#seeTo(unconfirmed.takeFirst(), now);
  }

  /** All replicas have the client's writes up to a number, but for those that it names, now or before. */
  confirm(client: ClientHandle, { upTo, lacking, namedBefore }: ConfirmRequest, now: Now): void {
    const unconfirmed = this.#unconfirmed.get(client);
    if (unconfirmed === undefined) return;
    if (namedBefore > unconfirmed.namedCount) this.#seeToAll(unconfirmed, now);
    unconfirmed.namedCount = Math.max(unconfirmed.namedCount, namedBefore + lacking.length);
    if (lacking.length > 0) for (const key of unconfirmed.keysOf(new Set(lacking))) this.#seeTo(key, now);
    while (unconfirmed.size > 0 && unconfirmed.firstSeq <= upTo) unconfirmed.takeFirst();
  }

  closed(client: ClientHandle, now: Now): void {
    const unconfirmed = this.#unconfirmed.get(client);
    if (unconfirmed === undefined) return;
    this.#unconfirmed.delete(client);
    this.#seeToAll(unconfirmed, now);
  }

  /** To be called every so often. */
  review(now: Now): void {
    for (const unconfirmed of this.#unconfirmed.values()) {
      while (unconfirmed.size > 0 && now.monoMs - unconfirmed.firstMs > CONFIRMED_MS_MAX)
        this.#seeTo(unconfirmed.takeFirst(), now);
    }
  }

  #seeToAll(unconfirmed: Unconfirmed, now: Now): void {
    while (unconfirmed.size > 0) this.#seeTo(unconfirmed.takeFirst(), now);
  }

  /** The others are told of whatever is newest here by then. */
  #seeTo(key: string, now: Now): void {
    const { view, hints } = this.#requestContext.context;
    const slot = slotOfKey(key);
    for (const member of view.ring?.preferenceList(slot) ?? [])
      if (member !== view.self) hints.add(member, { key, slot }, now);
  }
}

/**
 * Breaks ties between writers, as a node's does. The same at all replicas, whatever the client may say: it is
 * made from the id that its operations have.
 */
export function originOfClient(clientId: number): number {
  const high = Math.floor(clientId / 0x1_0000_0000);
  return Math.min(ORIGIN_MAX, mix32((clientId >>> 0) ^ mix32(high)));
}

/** Invariant 1. */
function isForged({ entry, purpose, over }: Replicate): boolean {
  const isOwn = entry.opClient > 0 && entry.opAttempt === 1 && !isOfSeveral(entry);
  const isPlain = entry.value !== undefined && !isPrepared(entry);
  const isOrderly = purpose === "client" && over === entry.version - 1;
  return !isOwn || !isPlain || !isOrderly || entry.origin !== originOfClient(entry.opClient);
}
