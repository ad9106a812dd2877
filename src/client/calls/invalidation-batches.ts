// Lets the `invalidateTags` calls that start together share their requests, which reach every node.

import { RULES_MAX } from "../../core/messages/limits.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import { invalidate } from "./invalidate.ts";

/** A call joins a batch whose deadline is at most this much earlier than its own. */
const EARLIER_MS_MAX = 20;

interface Batch {
  readonly tags: Set<string>;
  readonly deadlineMs: number;
  readonly limits: CallLimits;
  readonly ended: Promise<void>;
}

const openBatches = new WeakMap<ClientDriver, Batch>();

export async function invalidateTags(
  driver: ClientDriver,
  tags: readonly string[],
  limits: CallLimits,
): Promise<void> {
  for (let at = 0; at < tags.length; at += RULES_MAX)
    await join(driver, tags.slice(at, at + RULES_MAX), limits);
}

function join(driver: ClientDriver, tags: readonly string[], limits: CallLimits): Promise<void> {
  const open = openBatches.get(driver);
  const earlierMs = limits.deadlineMs - (open?.deadlineMs ?? 0);
  const fits =
    open !== undefined &&
    open.limits.isPatient === limits.isPatient &&
    open.tags.size + tags.length <= RULES_MAX;
  const batch = fits && earlierMs >= 0 && earlierMs <= EARLIER_MS_MAX ? open : begin(driver, limits);
  for (const tag of tags) batch.tags.add(tag);
  return batch.ended;
}

function begin(driver: ClientDriver, limits: CallLimits): Batch {
  const tags = new Set<string>();
  // The batches of a burst take turns. Together they would stall the nodes for longer than the timeout.
  const before = limits.isPatient === true ? openBatches.get(driver) : undefined;
  const turn = before?.limits.isPatient === true ? before.ended.catch(() => {}) : Promise.resolve();
  const ended = turn.then(() => {
    if (openBatches.get(driver)?.tags === tags) openBatches.delete(driver);
    return invalidate(driver, { tags: [...tags], prefixes: [] }, limits);
  });
  const batch = { tags, deadlineMs: limits.deadlineMs, limits, ended };
  openBatches.set(driver, batch);
  return batch;
}
