// What every kind of request goes by: who is answered, how much is under way, and what this node may do at
// the moment.

import { LOADS } from "../capabilities.ts";
import type { Now } from "../machine.ts";
import type { Forwards } from "./forwards.ts";
import type { Replies, ReplyTo } from "./replies.ts";
import type { TaskContext } from "./tasks.ts";

/** What this node may do, beside the tasks' context. */
export interface Permissions {
  /** Whether this node may have missed writes. */
  isBehind(): boolean;
  /** Why this node must not coordinate writes now; `undefined` when it may. */
  writeObstacle(now: Now): string | undefined;
  /** Why this node must not answer reads now; `undefined` when it may. */
  readObstacle(now: Now): string | undefined;
  /**
   * Whether this node is in touch with enough of the ring to begin and to acknowledge quorum operations
   * (view-lease.ts).
   */
  hasLease(now: Now): boolean;
  /** How long nothing is known of the member that has answered no heartbeat for the longest time. */
  silenceMs(now: Now): number;
  readonly valueBytesMax: number;
}

/** See the top of the file. */
export class RequestContext {
  readonly context: TaskContext;
  readonly state: Permissions;
  readonly replies: Replies;
  readonly #forwards: Forwards;
  /** Requests that this node works on. */
  pending = 0;

  constructor(context: TaskContext, state: Permissions, replies: Replies, forwards: Forwards) {
    this.context = context;
    this.state = state;
    this.replies = replies;
    this.#forwards = forwards;
  }

  /** Requests under way, here or handed on. */
  get total(): number {
    return this.pending + this.#forwards.size;
  }

  /** Whether there is too much under way for one more; then it is refused. */
  isOverloaded(replyTo: ReplyTo): boolean {
    if (this.total < this.context.options.pendingMax) return false;
    this.replies.refuse(replyTo, this.total);
    return true;
  }

  /**
   * What speaks against something that every member of the ring must know. Whoever has not been reached since
   * this node started may know it: another node can tell.
   */
  olderMembers(what: string, capability = LOADS) {
    const { view } = this.context;
    const members = view.lacking(capability);
    if (members.length === 0) return undefined;
    const elsewhere = view.canAll(capability);
    const who = members.join(", ");
    const why = elsewhere ? `nothing has been heard of ${who} yet` : `${who} must be upgraded first`;
    return { code: "ERR_UNSUPPORTED", message: `Cannot ${what}: ${why}`, elsewhere } as const;
  }
}

export const NOT_IN_RING = "This node is not in the ring yet";
export const OUT_OF_TOUCH = "This node has not heard from half of the cluster of late";
