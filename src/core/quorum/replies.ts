// Reply routing: a reply goes back the way its request came, to a client of this node or through the node
// that forwarded it.

import type { ErrorCode } from "../../base/errors.ts";
import type { MemberId } from "../../base/ids.ts";
import type { Outbox } from "../cluster/outbox.ts";
import type { Forwarded } from "../messages/forwarding.ts";
import type { ClientReply } from "../messages/replies.ts";
import { RETRY_AFTER_MS } from "../shared/failover-timing.ts";
import type { ClientHandle, Now } from "../state-machine.ts";

export type ReplyTo =
  | { readonly type: "client"; readonly client: ClientHandle; readonly id: number }
  | { readonly type: "peer"; readonly member: MemberId; readonly forwardId: number; readonly id: number }
  /** The request came from this node itself. */
  | { readonly type: "own"; readonly id: 0; tell(reply: ClientReply, now: Now): void };

/** Sends replies to clients, to forwarding peers, and to this node's own requests. */
export class Replies {
  readonly #outbox: Outbox;
  /** Queued replies to this node's own requests. They are delivered once the current input is handled. */
  #own: ((now: Now) => void)[] = [];

  constructor(outbox: Outbox) {
    this.#outbox = outbox;
  }

  /** Delivers the replies to this node's own requests. Returns whether there were any. */
  flush(now: Now): boolean {
    if (this.#own.length === 0) return false;
    const own = this.#own;
    this.#own = [];
    for (const tell of own) tell(now);
    return true;
  }

  send(replyTo: ReplyTo, reply: ClientReply): void {
    if (replyTo.type === "client") {
      this.#outbox.reply(replyTo.client, reply);
    } else if (replyTo.type === "own") {
      this.#own.push((now) => replyTo.tell(reply, now));
    } else if (isForwardable(reply)) {
      this.#outbox.peer(replyTo.member, { kind: "forwarded", id: replyTo.forwardId, reply });
    }
  }

  fail(
    replyTo: ReplyTo,
    code: ErrorCode,
    message: string,
    more: { readonly elsewhere: boolean; readonly applied?: "no" | "maybe" },
  ): void {
    const { elsewhere, applied = "no" } = more;
    this.send(replyTo, { kind: "failed", id: replyTo.id, code, message, applied, elsewhere });
  }

  /** Load shedding: rejects a request because too many requests are in flight. */
  refuse(replyTo: ReplyTo, pending: number): void {
    if (replyTo.type === "client") {
      const { client, id } = replyTo;
      this.#outbox.reply(client, { kind: "overloaded", ids: [id], retryAfterMs: RETRY_AFTER_MS });
      return;
    }
    const message = `This node is overloaded with ${pending} requests in flight: try again later`;
    this.fail(replyTo, "ERR_OVERLOADED", message, { elsewhere: false });
  }
}

function isForwardable(reply: ClientReply): reply is Forwarded["reply"] {
  const { kind } = reply;
  return (
    kind === "got" || kind === "written" || kind === "failed" || kind === "scanned" || kind === "counted"
  );
}
