// The `claim` request of `getOrSet`: asks a node for a key's value or, if the value is missing, for the
// exclusive right to load it (a load lease).

import { CacheError } from "../../../base/errors.ts";
import type { ClaimRequest } from "../../../core/messages/requests.ts";
import type { Claimed } from "../../core/contract/state-machine-types.ts";
import type { ClaimPlan, LoaderPorts, LoadPlan } from "./loader-types.ts";

/** How long a caller without a `loadTimeout` waits for another caller's load. */
const WAIT_LIMIT_MS = 30_000;
/**
 * The first request does not wait at the node, so that it counts in the window and a burst of them waits in
 * the client. The second waits this long while another client loads the value. The wait doubles with each
 * request, up to `WAIT_MS_MAX`, so that a slow cluster gets fewer requests.
 */
const WAIT_MS_MIN = 50;
const WAIT_MS_MAX = 400;
/**
 * The pauses between requests for the right to load a key, after a node has refused such a request outright.
 * A node does that when it is overloaded, for example.
 */
const REFUSAL_PAUSES_MS = [10, 30, 90];
const LATE_MS = 1_000;

/** How long a caller waits for another caller's load before it loads the value itself. */
export function waitLimitOf({ loadTimeoutMs }: LoadPlan): number {
  return loadTimeoutMs === 0 ? WAIT_LIMIT_MS : loadTimeoutMs;
}

/** Asks a node for a key's value, or else the right to load it. A `CacheError` is returned, not thrown. */
export async function claimOnce(
  ports: LoaderPorts,
  plan: ClaimPlan,
  { isEarly, waitMs, isRead = false }: Pick<ClaimRequest, "isEarly" | "waitMs" | "isRead">,
): Promise<Claimed | CacheError> {
  try {
    // The node may hold the request for `waitMs` while another client loads the key, so extend the timeout.
    const { key, timeoutMs } = plan;
    return (await ports.call(
      { kind: "claim", key, isEarly, waitMs, isRead },
      { ...plan, timeoutMs: timeoutMs + waitMs },
    )) as Claimed;
  } catch (error) {
    if (error instanceof CacheError) return error;
    throw error;
  }
}

export interface Claimant {
  readonly signal: AbortSignal;
  /** After this time, the caller asks the node to take the load lease away from its current holder. */
  readonly untilMs: number;
  /** Called before each request to the node. */
  onAsking(): void;
}

/**
 * Polls until a node returns the value, the load lease or an error. Returns `undefined` if the signal aborts,
 * the nodes keep refusing, or the lease cannot be taken over after `untilMs`.
 */
export async function claimUntilDecided(
  ports: LoaderPorts,
  plan: LoadPlan,
  { signal, untilMs, onAsking }: Claimant,
): Promise<Claimed | CacheError | undefined> {
  const { nowMs } = ports;
  const { key, tags, isPatient = false, bulk, chain } = plan;
  let waitMs = 0;
  let refusals = 0;
  // Only a wait for another client's load restarts the timeout.
  let timeoutMs = plan.timeoutMs - (plan.spentMs ?? 0);
  while (!signal.aborted && timeoutMs > 0) {
    const endTurn = waitMs > 0 && bulk !== undefined ? await bulk.turnToPoll() : undefined;
    if (signal.aborted) return void endTurn?.();
    const askedMs = nowMs();
    const isTakeover = askedMs >= untilMs;
    onAsking();
    const claimed = await claimOnce(
      ports,
      { key, tags, timeoutMs, isPatient, bulk, chain },
      {
        isEarly: isTakeover,
        waitMs: isTakeover ? 1 : waitMs,
        isRead: waitMs === 0 && plan.read !== undefined,
      },
    );
    endTurn?.();
    if (claimed instanceof CacheError || claimed.status !== "taken" || claimed.found) return claimed;
    if (isTakeover) break;
    const tookMs = nowMs() - askedMs;
    if (waitMs === 0) {
      waitMs = WAIT_MS_MIN;
      // This client's own queue may have caused the delay.
      timeoutMs -= Math.min(tookMs, timeoutMs / 2);
      continue;
    }
    if (tookMs >= waitMs / 2 && tookMs < waitMs + LATE_MS) {
      waitMs = Math.min(WAIT_MS_MAX, 2 * waitMs);
      refusals = 0;
      timeoutMs = plan.timeoutMs;
      continue;
    }
    const pauseMs = REFUSAL_PAUSES_MS[refusals++];
    if (pauseMs === undefined || tookMs + pauseMs >= timeoutMs) break;
    timeoutMs -= tookMs + pauseMs;
    await new Promise<void>((resolve) => ports.after(pauseMs, resolve));
  }
  return undefined;
}
