// Leader election on top of a distributed lock: the leader is the holder of the lock of that name.

import { CacheError } from "../../../base/errors.ts";
import { sleep } from "../../../io/time/real-timers.ts";
import type { Lock, SendLockRequest } from "./lock.ts";
import type { LockAnswer } from "./lock-machine.ts";
import { goneAfterMs } from "./lock-state.ts";

/** How often an observer of an election polls for the current leader. */
const POLL_MS = 250;

interface ElectionPorts {
  readonly ask: SendLockRequest;
  /** Waits for the lock until the signal aborts. */
  take(signal: AbortSignal | undefined): Promise<Lock>;
  wallMs(): number;
}

/** The current leader, as other clients see it. */
export interface Leader {
  /** The name that the leader gave in the option `as` of `Cache.election`. */
  readonly name: string;
  /** The fencing token: increases with every leader. */
  readonly token: number;
}

/**
 * A leader election, for candidates and observers. Iterate over it to observe changes: `for await (const
 * leader of election)`, with `undefined` while there is no leader.
 */
export class Election implements AsyncIterable<Leader | undefined> {
  readonly #ports: ElectionPorts;

  /** Do not call this constructor; use `Cache.election`. */
  constructor(ports: ElectionPorts) {
    this.#ports = ports;
  }

  /**
   * Resolves to a lock when this program becomes the leader. The term lasts until `lock.signal` aborts;
   * release the lock to step down. Keeps trying, even during an outage, until the option `signal` aborts.
   */
  campaign({ signal }: { readonly signal?: AbortSignal | undefined } = {}): Promise<Lock> {
    return this.#ports.take(signal);
  }

  /** Returns the current leader, or `undefined` for none. A dead leader is reported until its lease ends. */
  async leader(): Promise<Leader | undefined> {
    const answer = await this.#ports.ask({ kind: "read", from: "quorum" });
    if (answer.kind === "failed") throw answer.error;
    return leaderIn(answer, this.#ports.wallMs());
  }

  /** Yields the current leader and then each new one, until the loop ends or the cache is closed. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Leader | undefined, void, undefined> {
    let last: string | undefined;
    for (;;) {
      const answer = await this.#ports.ask({ kind: "read", from: "quorum" });
      if (answer.kind !== "failed") {
        const leader = leaderIn(answer, this.#ports.wallMs());
        const text = leader === undefined ? "" : `${leader.token} ${leader.name}`;
        if (text !== last) yield leader;
        last = text;
      } else if (!answer.isPassing) {
        if (answer.error instanceof CacheError && answer.error.code === "ERR_CLOSED") return;
        throw answer.error;
      }
      await sleep(POLL_MS);
    }
  }
}

function leaderIn(answer: LockAnswer, wallMs: number): Leader | undefined {
  const held = answer.kind === "read" ? answer.held : undefined;
  if (held === undefined || held.state.beat === 0) return undefined;
  if (wallMs - held.state.beatAt >= goneAfterMs(held.state)) return undefined;
  return { name: held.state.as, token: held.state.token || held.version };
}
