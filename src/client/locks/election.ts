// Who leads, among all who ask for it under one name: whoever has the lock of that name.

import { randomUUID } from "node:crypto";
import { CacheError } from "../../base/errors.ts";
import { sleep } from "../../io/timers.ts";
import { type AskOfLock, type Lock, type LockPlan, takeLock } from "./lock.ts";
import type { LockAnswer } from "./lock-machine.ts";
import { goneAfterMs } from "./lock-state.ts";

/** Who follows the election looks this often. */
const LOOK_MS = 250;

type ElectionPlan = Pick<LockPlan, "name" | "leaseMs" | "as" | "wallMs">;

/** The leader, as others see it. */
export interface Leader {
  /** The name that it gave itself. */
  readonly name: string;
  /** Rises with every leader. */
  readonly token: number;
}

/**
 * One election, for candidates and for those who only want to know. Iterate over it to hear of every change:
 * `for await (const leader of election)`, with `undefined` while nobody leads.
 */
export class Election implements AsyncIterable<Leader | undefined> {
  readonly #ask: AskOfLock;
  readonly #plan: ElectionPlan;

  /** Use `Cache.election`. */
  constructor(ask: AskOfLock, plan: ElectionPlan) {
    this.#ask = ask;
    this.#plan = plan;
  }

  /**
   * Resolves as soon as this program leads. Its term lasts until the lock's `signal` aborts; release it to
   * step down. Where the cluster cannot be reached it goes on trying until `signal` aborts.
   */
  campaign({ signal }: { readonly signal?: AbortSignal | undefined } = {}): Promise<Lock> {
    const waitMs = Number.POSITIVE_INFINITY;
    return takeLock(this.#ask, { ...this.#plan, id: randomUUID(), waitMs, signal });
  }

  /** Who leads now, `undefined` for nobody. One that has just died leads until its lease is over. */
  async leader(): Promise<Leader | undefined> {
    const answer = await this.#ask({ kind: "read", from: "quorum" });
    if (answer.kind === "failed") throw answer.error;
    return leaderIn(answer, this.#plan.wallMs());
  }

  /** The present leader, and then each change, until the loop ends or the cache is closed. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Leader | undefined, void, undefined> {
    let last: string | undefined;
    for (;;) {
      const answer = await this.#ask({ kind: "read", from: "quorum" });
      if (answer.kind !== "failed") {
        const leader = leaderIn(answer, this.#plan.wallMs());
        const text = leader === undefined ? "" : `${leader.token} ${leader.name}`;
        if (text !== last) yield leader;
        last = text;
      } else if (!answer.isPassing) {
        if (answer.error instanceof CacheError && answer.error.code === "ERR_CLOSED") return;
        throw answer.error;
      }
      await sleep(LOOK_MS);
    }
  }
}

function leaderIn(answer: LockAnswer, wallMs: number): Leader | undefined {
  const held = answer.kind === "read" ? answer.held : undefined;
  if (held === undefined || held.state.beat === 0) return undefined;
  if (wallMs - held.state.beatAt >= goneAfterMs(held.state)) return undefined;
  return { name: held.state.as, token: held.state.token || held.version };
}
