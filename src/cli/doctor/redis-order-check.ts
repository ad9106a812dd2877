// The `ringhold doctor` check for Redis connections that are held up by the order of their commands. Pure.

import type { NodeStatus } from "../../core/status.ts";
import { type Finding, risk } from "./finding.ts";

/** Reports a node on which a connection was held up between the two statuses. */
export function checkRedisOrder(before: NodeStatus | undefined, now: NodeStatus): readonly Finding[] {
  const { id, redisHoldUp: holdUp } = now;
  if (before === undefined || holdUp === undefined || holdUp.msTotal === before.redisHoldUp?.msTotal)
    return [];
  return [
    risk(
      `the Redis connection from ${holdUp.client} to ${id} is held up by the order of its commands, so its calls are slow or time out`,
      holdUp.remedy,
    ),
  ];
}
