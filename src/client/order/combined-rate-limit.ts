// Combines the waiting `rateLimit` calls of a key into one write that carries their costs. The node answers
// with the level that the first call found, from which the others' follow.

import { RATE_LIMIT_CALLS_MAX } from "../../core/messages/limits.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { RateLimitChange } from "../../core/messages/values.ts";
import { levelAfter } from "../../core/shared/token-bucket.ts";
import { HEAD } from "../../core/store/value-head.ts";
import type { CallReply } from "../core/contract/state-machine-types.ts";
import type { EntryTags } from "../core/order/call-order.ts";
import { type Step, tagsIn } from "../core/order/step.ts";
import { outcomeIn } from "../driver/waiters.ts";

interface Ports {
  isClear(index: number, entryTags: EntryTags): boolean;
  read(select: Uint8Array): Promise<GetReply>;
  write(change: RateLimitChange): Promise<CallReply>;
}

export function rateLimitOf(step: Step): RateLimitChange | undefined {
  return step.kind === "write" && step.change.type === "rateLimit" ? step.change : undefined;
}

/** The changes of the first calls, as far as they have the same limit. */
export function leadingRateLimits(steps: readonly Step[]): readonly RateLimitChange[] {
  const changes: RateLimitChange[] = [];
  for (const [index, step] of steps.entries()) {
    const next = rateLimitOf(step);
    if (next === undefined || index === RATE_LIMIT_CALLS_MAX) break;
    if (index > 0 && !isAlike(changes[0]!, next)) break;
    changes.push(next);
  }
  return changes;
}

function isAlike(a: RateLimitChange, b: RateLimitChange): boolean {
  if (a.limit !== b.limit || a.perMs !== b.perMs || a.burst !== b.burst) return false;
  // An application may make a view for each request.
  return a.metadata === b.metadata || Buffer.compare(a.metadata, b.metadata) === 0;
}

/** Sends one write for the calls up to a removal that concerns the bucket, and returns their replies. */
export async function takeAll(alike: readonly RateLimitChange[], ports: Ports): Promise<CallReply[]> {
  const endFor = (tags: EntryTags): number =>
    alike.findIndex((_, index) => index > 0 && !ports.isClear(index, tags));
  // Only the bucket's tags show that an invalidation between the calls does not concern it.
  const end = endFor(undefined) < 0 ? -1 : endFor(await ports.read(HEAD).then(tagsIn, () => undefined));
  const changes = end < 0 ? alike : alike.slice(0, end);
  const costs = changes.map((change) => change.costs[0]!); // a call has one cost
  let level = Number(outcomeIn(await ports.write({ ...changes[0]!, costs })));
  return changes.map((change): CallReply => {
    const outcome = level;
    level = levelAfter(change, level, change.costs);
    return { kind: "written", id: 0, outcome };
  });
}
