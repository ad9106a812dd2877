// Searches the orders in which frames can arrive. Each new schedule is an earlier run with one *reordering*:
//
// - A reversal of two consecutive deliveries to one process, of which the first did not cause the second.
//   Deliveries to different processes commute, so reversals alone reach every order (dynamic partial-order
//   reduction: Flanagan and Godefroid, 2005).
// - A preemption: from some step on, the other caller's frames go first (Musuvathi and Qadeer, 2007). It does
//   the work of many reversals, such as letting a whole call pass between two rounds of the other.
// - A slow link, which from then on delivers only while no other can. A replica then lags by several rounds.
//
// Most races have too many orders. The search takes turns among schedules with one, two and three
// reorderings, and goes beyond only when those are used up.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { Delivery, Schedule, Step } from "./deliveries.ts";

const REORDERINGS_MAX = 3;
/** Reversing frames of one call, such as two replicas' replies, rarely matters: it counts as this many. */
const SAME_CALLER_REORDERINGS = 2;

interface Candidate extends Schedule {
  readonly reorderings: number;
  /** The link whose frame the script's last delivery overtakes. */
  readonly overtaken?: string;
}

/** Yields schedules to run, and takes each run's deliveries. Ends when it has seen every order. */
export class OrderSearch {
  readonly #prng: Prng;
  /** By their number of reorderings. */
  readonly #candidates: Candidate[][];
  readonly #planned = new Set<string>();
  readonly #seen = new Set<string>();
  #latest: Candidate | undefined;
  #turn = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#candidates = [
      [undefined, "A", "B"].map((favourite) => ({ script: [], favourite, reorderings: 0 })),
    ];
  }

  /** The number of distinct orders so far. */
  get orderCount(): number {
    return this.#seen.size;
  }

  next(): Schedule | undefined {
    const inTurn = this.#candidates[this.#turn++ % (REORDERINGS_MAX + 1)];
    const level = inTurn?.length ? inTurn : this.#candidates.find((each) => each?.length);
    this.#latest = level?.splice(this.#prng.below(level.length), 1)[0];
    return this.#latest;
  }

  /** Plans the reorderings of the run that followed the latest schedule. */
  ran(steps: readonly Step[]): void {
    const order = fingerprintOf(steps);
    if (this.#seen.has(order)) return;
    this.#seen.add(order);
    this.#planSlowLinks(steps);
    const lastAt = new Map<string, number>();
    for (const [index, { target }] of steps.entries()) {
      const earlier = lastAt.get(target);
      lastAt.set(target, index);
      if (index < this.#latest!.script.length) continue;
      this.#planPreemption(steps, index);
      if (earlier !== undefined) this.#planReversal(steps, earlier, index);
    }
  }

  #planSlowLinks(steps: readonly Step[]): void {
    const { script, slowLink, favourite } = this.#latest!;
    if (slowLink !== undefined) return;
    const links = new Set(steps.slice(script.length).map(({ link }) => link));
    // Delaying a caller's replies is a preemption. Its requests can go to several replicas.
    for (const link of links)
      if (!/[ABC]$/.test(link)) this.#plan(steps.slice(0, script.length), 1, { slowLink: link, favourite });
  }

  #planPreemption(steps: readonly Step[], index: number): void {
    const { rival } = steps[index]!;
    if (rival !== undefined) this.#plan([...steps.slice(0, index), rival], 1, { favourite: rival.caller });
  }

  #planReversal(steps: readonly Step[], earlier: number, later: number): void {
    const { script, overtaken } = this.#latest!;
    const [first, second] = [steps[earlier]!, steps[later]!];
    const isCause = (index: number) => ((second.causes >> BigInt(index)) & 1n) === 1n;
    const isUndoing = earlier === script.length - 1 && second.link === overtaken;
    if (first.link === second.link || isCause(earlier) || isUndoing) return;
    const before = steps.slice(0, later).filter((_, index) => index < earlier || isCause(index));
    const cost = first.caller === second.caller ? SAME_CALLER_REORDERINGS : 1;
    this.#plan([...before, second], cost, { overtaken: first.link });
  }

  #plan(
    deliveries: readonly Delivery[],
    cost: number,
    rest: Omit<Candidate, "script" | "reorderings">,
  ): void {
    const { slowLink = this.#latest!.slowLink } = rest;
    const name = `${fingerprintOf(deliveries)} ${rest.favourite} ${slowLink}`;
    if (this.#planned.has(name)) return;
    this.#planned.add(name);
    const reorderings = this.#latest!.reorderings + cost;
    this.#candidates[reorderings] ??= [];
    this.#candidates[reorderings].push({
      ...rest,
      slowLink,
      script: deliveries.map(({ link }) => link),
      reorderings,
    });
  }
}

/** What each process has received, in its order. */
function fingerprintOf(deliveries: readonly Delivery[]): string {
  const received: Record<string, string> = {};
  for (const { target, link } of deliveries) received[target] = (received[target] ?? "") + link;
  return Object.values(received).sort().join();
}
