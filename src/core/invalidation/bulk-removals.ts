// Entry point for bulk removal: clearing whole slots, and invalidation by tag or prefix.

import { isTooFarAhead } from "../cluster/hybrid-clock.ts";
import type { ClearRequest, InvalidateRequest, InvalidateUpToRequest } from "../messages/requests.ts";
import { isFromAhead } from "../quorum/deadlines.ts";
import type { TaskContext } from "../quorum/in-flight-tasks.ts";
import type { ReplyTo } from "../quorum/replies.ts";
import { NOT_IN_RING, OUT_OF_TOUCH, type RequestContext } from "../quorum/request-context.ts";
import type { Now } from "../state-machine.ts";
import { ClearTask } from "./clear-task.ts";
import { InvalidateTask, newestOf } from "./invalidate-task.ts";

/** Checks that this node may coordinate a clear or an invalidation, runs its task and replies. */
export class BulkRemovals {
  readonly #requestContext: RequestContext;
  readonly #context: TaskContext;

  constructor(requestContext: RequestContext) {
    this.#requestContext = requestContext;
    this.#context = requestContext.context;
  }

  clear(request: ClearRequest, replyTo: ReplyTo, now: Now): void {
    const timeoutMessage = "Not enough replicas cleared the slots in time";
    if (isFromAhead(request.begunAt, now)) {
      const message = "Clear deadline may have expired: its start time is ahead of this node's clock";
      this.#requestContext.replies.fail(replyTo, "ERR_TIMEOUT", message, { elsewhere: true });
      return;
    }
    this.#run(replyTo, now, timeoutMessage, (...plan) => new ClearTask(this.#context, request, ...plan));
  }

  invalidate(request: InvalidateRequest | InvalidateUpToRequest, replyTo: ReplyTo, now: Now): void {
    const older = this.#requestContext.olderMembers("invalidate");
    if (older !== undefined) {
      this.#requestContext.replies.fail(replyTo, older.code, older.message, older);
      return;
    }
    if (request.kind === "invalidateUpTo" && !this.#isPlausible(request.version, now)) {
      // After this error the client falls back to `invalidateAll`, which lets the node choose the version.
      const message = "The version of the invalidation is ahead of this node's clock";
      this.#requestContext.replies.fail(replyTo, "ERR_UNSUPPORTED", message, { elsewhere: false });
      return;
    }
    const timeoutMessage = "Not enough nodes acknowledged the invalidation in time";
    this.#run(replyTo, now, timeoutMessage, (...plan) => new InvalidateTask(this.#context, request, ...plan));
  }

  /** Whether the version is not too far ahead. A future version would invalidate values not yet written. */
  #isPlausible(version: number, { wallMs }: Now): boolean {
    const { options, store } = this.#context;
    const limits = { wallMs, skewMsMax: options.clockSkewMsMax };
    if (!isTooFarAhead(version, { ...limits, held: 0 })) return true;
    return !isTooFarAhead(version, { ...limits, held: newestOf(store) });
  }

  #run(
    replyTo: ReplyTo,
    now: Now,
    timeoutMessage: string,
    taskFor: (deadlineMs: number, done: (isDone: boolean, at: Now) => void) => ClearTask | InvalidateTask,
  ): void {
    const { state, replies } = this.#requestContext;
    const { view, options } = this.#context;
    const obstacle =
      state.writeObstacle(now) ??
      (state.hasLease(now) ? undefined : OUT_OF_TOUCH) ??
      (view.ring === undefined ? NOT_IN_RING : undefined);
    if (obstacle !== undefined) {
      replies.fail(replyTo, "ERR_NO_QUORUM", obstacle, { elsewhere: true });
      return;
    }
    if (this.#requestContext.isOverloaded(replyTo)) return;
    this.#requestContext.pending++;
    const task = taskFor(now.monoMs + options.requestMsMax, (isDone, at) => {
      this.#requestContext.pending--;
      if (isDone && state.hasLease(at)) replies.send(replyTo, task.reply());
      else replies.fail(replyTo, "ERR_TIMEOUT", timeoutMessage, { elsewhere: true, applied: "maybe" });
    });
    task.start(now);
  }
}
