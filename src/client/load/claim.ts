// Asking a node for a value, or for the right to load it.

import { CacheError } from "../../base/errors.ts";
import type { ClaimRequest } from "../../core/messages/requests.ts";
import type { Claimed } from "../client-machine.ts";
import type { LoaderPorts, LoadPlan } from "./ports.ts";

/** How long a load is waited for by others than its caller, where no `loadTimeout` says. */
const PATIENCE_MS = 30_000;
/**
 * How long a claim waits at the node for another client's load: the first one, and the longest. Each waits
 * twice as long as the one before, so that a slow cluster is asked less.
 */
const WAIT_MS_MIN = 50;
const WAIT_MS_MAX = 400;
/**
 * A node that can neither give the right nor let the claim wait answers at once, or far too late: it has
 * no write majority, for instance. These are the pauses before it is asked again.
 */
const REFUSAL_PAUSES_MS = [10, 30, 90];
const LATE_MS = 1_000;

/** For how long the plan's caller waits for a load that is not its own. */
export function patienceOf({ loadTimeoutMs }: LoadPlan): number {
  return loadTimeoutMs === 0 ? PATIENCE_MS : loadTimeoutMs;
}

/** One claim. The cache's errors are returned. */
export async function claimOnce(
  ports: LoaderPorts,
  { key, timeoutMs }: LoadPlan,
  { isEarly, waitMs }: Pick<ClaimRequest, "isEarly" | "waitMs">,
): Promise<Claimed | CacheError> {
  try {
    // While it waits for another client's load it is not the cache that is slow.
    return (await ports.call({ kind: "claim", key, isEarly, waitMs }, timeoutMs + waitMs)) as Claimed;
  } catch (error) {
    if (error instanceof CacheError) return error;
    throw error;
  }
}

/** Who waits for the answer to claims. */
export interface Claimant {
  readonly signal: AbortSignal;
  /** From then on it asks to load beside the client that has the right. */
  readonly untilMs: number;
  /** Told before each claim. */
  onAsking(): void;
}

/** Claims until there is a value, the right to load it, or an error; `undefined` when it gives up. */
export async function claimUntilDecided(
  ports: LoaderPorts,
  plan: LoadPlan,
  { signal, untilMs, onAsking }: Claimant,
): Promise<Claimed | CacheError | undefined> {
  const { nowMs } = ports;
  let waitMs = WAIT_MS_MIN;
  let refusals = 0;
  let servedMs = nowMs();
  while (!signal.aborted) {
    const askedMs = nowMs();
    const isTakeover = askedMs >= untilMs;
    onAsking();
    const claimed = await claimOnce(ports, plan, { isEarly: isTakeover, waitMs: isTakeover ? 1 : waitMs });
    if (claimed instanceof CacheError || claimed.status !== "taken" || claimed.found) return claimed;
    if (isTakeover) break;
    const tookMs = nowMs() - askedMs;
    if (tookMs >= waitMs / 2 && tookMs < waitMs + LATE_MS) {
      waitMs = Math.min(WAIT_MS_MAX, 2 * waitMs);
      refusals = 0;
      servedMs = nowMs();
      continue;
    }
    const pauseMs = REFUSAL_PAUSES_MS[refusals++];
    if (pauseMs === undefined || nowMs() + pauseMs - servedMs >= plan.timeoutMs) break;
    await new Promise<void>((resolve) => ports.after(pauseMs, resolve));
  }
  return undefined;
}
