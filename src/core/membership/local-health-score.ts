// Local health awareness (Lifeguard): a node that gets no answers should first suspect itself. The score
// rises with signs that this node is slow (unanswered probes without nacks, refutations, stalls) and falls
// with every answered probe. A higher score stretches the probe interval, so an unhealthy node suspects
// others less often.
// Source: Lifeguard (Dadgar, Phillips, Currey 2017), section 3; memberlist awareness.go.

/** Lifeguard's local health score: a counter from 0 (healthy) to `scoresMax` - 1. */
export class LocalHealthScore {
  readonly #scoresMax: number;
  #score = 0;

  constructor(scoresMax: number) {
    this.#scoresMax = scoresMax;
  }

  get score(): number {
    return this.#score;
  }

  apply(delta: number): void {
    this.#score = Math.min(this.#scoresMax - 1, Math.max(0, this.#score + delta));
  }
}
