// Callers that take tokens from buckets, alone and in combined writes. Invariants:
// 1. The calls on a bucket that does not refill are linearizable, with the level that each one found.
// 2. In any interval, a bucket that refills gives no more than its burst and its refill.
// 3. That bucket refuses a call only if other calls may have taken its tokens.
// 2 and 3 are checked while all clocks are right.

import { checkKey } from "../../../cluster/linearizability.ts";
import { EVICTED_LAST_HEADER } from "../../../src/core/shared/entry-metadata.ts";
import { UNDECIDED, Violation } from "../checkers/violation.ts";
import type { ClientProcess } from "../world/client-process.ts";
import { USUAL_CLOCK_ERROR_MS } from "../world/node-process.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

const CALLERS = 8;
const PAUSE_MS_MAX = 120;
/** A token takes 35 years. */
const STILL = { limit: 1, perMs: 2 ** 40, burst: 30 };
/** About as many writes as empty such a bucket, and a few more. */
const WRITES_PER_KEY = 20;
const REFILLING = { limit: 30, perMs: 1_000, burst: 10 };
const REFILLING_KEY = "bucket-xrefilling";
/** How much two clocks that are right may differ, in whole milliseconds. A failover changes the clock. */
const SKEW_MS = 2 * USUAL_CLOCK_ERROR_MS + 1;

interface Taking {
  readonly costs: readonly number[];
  readonly callMs: number;
  readonly returnMs: number;
  /** The whole tokens that the write found; `undefined` if it may or may not have been applied. */
  readonly found: number | undefined;
}

export class RateLimitCallers extends Callers {
  readonly #histories = new Map<string, Taking[]>();
  #writes = 0;

  constructor(world: World) {
    super(world, "limiter", "rate limits", 3);
    for (let each = 0; each < CALLERS; each++)
      this.later(PAUSE_MS_MAX, () => this.#next(this.clients[each % 3]!));
  }

  /** @throws {Violation} */
  check(): void {
    const areClocksRight = [...this.world.nodes.values()].every(({ loop }) => !loop.clock.wasOff);
    for (const [key, takings] of this.#histories) {
      if (key !== REFILLING_KEY) this.#checkStill(key, takings);
      else if (areClocksRight) this.#checkRefilling(takings);
    }
  }

  #next(client: ClientProcess): void {
    const isStill = this.chance.chance(0.5);
    const key = isStill ? `bucket-x${Math.floor(this.#writes++ / WRITES_PER_KEY)}` : REFILLING_KEY;
    const rule = isStill ? STILL : REFILLING;
    const costs = Array.from({ length: this.chance.pick([1, 1, 3])! }, () => this.chance.below(4));
    const change = { type: "rateLimit", ...rule, costs, metadata: EVICTED_LAST_HEADER } as const;
    const callMs = this.world.nowMs;
    this.call(client, { f: "write", key, change }, (result) => {
      const found = result.ok ? Math.floor(Number(result.outcome) / rule.perMs) : undefined;
      const returnMs = result.ok ? this.world.nowMs : Number.POSITIVE_INFINITY;
      const history = this.#histories.get(key) ?? [];
      if (result.ok || result.applied !== "no") history.push({ costs, callMs, returnMs, found });
      this.#histories.set(key, history);
      this.count(result.ok ? "rate limits" : "rate limits failed");
      this.later(PAUSE_MS_MAX, () => this.#next(client));
    });
  }

  #checkStill(key: string, takings: readonly Taking[]): void {
    const operations = takings.map(({ costs, callMs, returnMs, found }) => ({
      callMs,
      returnMs,
      next: (tokens: number) => ((found ?? tokens) === tokens ? tokens - taken(costs, tokens) : undefined),
    }));
    const verdict = checkKey(operations, STILL.burst);
    if (verdict === "unknown") this.world.count(UNDECIDED);
    if (verdict === "violated") throw new Violation("rate limits are linearizable", storyOf(key, takings));
  }

  #checkRefilling(takings: readonly Taking[]): void {
    const { limit, perMs, burst } = REFILLING;
    const refill = (ms: number): number => (Math.max(0, ms) * limit) / perMs;
    const answered = takings.filter(({ found }) => found !== undefined);
    for (const { callMs: fromMs } of answered) {
      let given = 0;
      // They are in the order of their answers.
      for (const { costs, callMs, returnMs, found } of answered) {
        if (callMs < fromMs) continue;
        given += taken(costs, found!);
        if (given > burst + refill(returnMs - fromMs + SKEW_MS))
          throw new Violation("a bucket keeps its rate", `${given} tokens from ${fromMs} to ${returnMs}`);
      }
    }
    const latestFirst = takings.toSorted((a, b) => lastMsOf(b) - lastMsOf(a));
    for (const taking of answered) {
      let [given, least] = [0, burst];
      for (const other of latestFirst) {
        if (other === taking || other.callMs > taking.returnMs) continue;
        given += taken(other.costs, other.found ?? Number.POSITIVE_INFINITY);
        least = Math.min(least, burst - given + refill(taking.callMs - lastMsOf(other) - SKEW_MS));
      }
      if (taking.found! < Math.floor(least))
        throw new Violation("a bucket refills", storyOf(`at least ${least} tokens`, [taking]));
    }
    this.count("refills checked");
  }
}

function taken(costs: readonly number[], tokens: number): number {
  return costs.reduce((sum, cost) => (sum + cost <= tokens ? sum + cost : sum), 0);
}

/** The latest time at which the write may have been decided: its answer, or its deadline. */
function lastMsOf({ callMs, returnMs }: Taking): number {
  return Number.isFinite(returnMs) ? returnMs : callMs + 1_000;
}

function storyOf(title: string, takings: readonly Taking[]): string {
  const lines = takings.map((each) => `${each.callMs} to ${each.returnMs}: ${each.costs} of ${each.found}`);
  return [title, ...lines].join("\n");
}
