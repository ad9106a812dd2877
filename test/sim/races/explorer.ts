// Explores races: runs each in many orders of its frames, and judges every run. A fault is reported with a
// short script of deliveries, which `replay` runs again on a new cluster.

import { Violation } from "../checkers/violation.ts";
import { prngFor } from "../world/randomness.ts";
import { isCommand, usesDatabases } from "./calls.ts";
import { type ClusterOptions, RaceCluster } from "./cluster.ts";
import type { Schedule } from "./deliveries.ts";
import { judge, type Verdict } from "./judge.ts";
import { OrderSearch } from "./orders.ts";
import { type Race, type Run, runRace, runSerially } from "./race.ts";
import type { Order } from "./serial-orders.ts";

export interface Fault {
  readonly race: Race;
  readonly fault: string;
  readonly run: Run;
}

export class Explorer {
  readonly totals = { races: 0, exhausted: 0, runs: 0, orders: 0 };
  readonly excuses = new Map<string, number>();
  readonly #options: ClusterOptions;
  readonly #serialRuns = new Map<string, readonly string[]>();
  #cluster: { readonly name: string; readonly running: RaceCluster } | undefined;

  constructor(options: ClusterOptions) {
    this.#options = options;
  }

  /** Runs the race until it has been in every order, or `runsMax` times. Returns the first fault. */
  async explore(race: Race, runsMax: number): Promise<Fault | undefined> {
    const search = new OrderSearch(prngFor(race.seed, JSON.stringify(race)));
    let fault: Fault | undefined;
    let schedule = search.next();
    for (let count = 0; count < runsMax && schedule !== undefined && fault === undefined; count++) {
      const { run, verdict } = await this.#run(race, schedule);
      if ("fault" in verdict) fault = { race, run, fault: verdict.fault };
      else if (verdict.excuse) this.excuses.set(verdict.excuse, (this.excuses.get(verdict.excuse) ?? 0) + 1);
      search.ran(run.deliveries);
      schedule = search.next();
      this.totals.runs++;
    }
    this.totals.races++;
    this.totals.orders += search.orderCount;
    if (schedule === undefined) this.totals.exhausted++;
    return fault;
  }

  /** Runs a script of {@link describe} on a new cluster. */
  async replay(race: Race, script: string): Promise<Fault | undefined> {
    this.#cluster = undefined;
    const { run, verdict } = await this.#run(race, { script: script.match(/\w+ > \w+/g) ?? [] });
    return "fault" in verdict ? { race, run, fault: verdict.fault } : undefined;
  }

  /** Returns the fault as text, with the shortest beginning of its deliveries that repeats it. */
  async describe({ race, fault, run }: Fault, shortens = true): Promise<string> {
    const lines = run.deliveries.map(({ link, label }) => `  ${link.padEnd(10)} ${label}`);
    const repeats = async (length: number) =>
      (await this.replay(race, lines.slice(0, length).join())) !== undefined;
    const isRepeatable = !shortens || (await repeats(lines.length));
    let [tooShort, enough] = [-1, lines.length];
    while (shortens && isRepeatable && enough - tooShort > 1) {
      const middle = (tooShort + enough) >> 1;
      if (await repeats(middle)) enough = middle;
      else tooShort = middle;
    }
    const calls = run.calls.map(
      ({ result, seen }, side) => `${"ABC"[side]} gets ${result.text}, and reads ${seen}`,
    );
    return [
      `${fault}: ${JSON.stringify(race)}`,
      ...lines.slice(0, enough),
      isRepeatable
        ? "  then the oldest frame first"
        : "  this order fails only after the cluster's earlier races",
      `${calls.join("; ")}; finally a is ${run.final[0]}, and b is ${run.final[1]}`,
    ].join("\n");
  }

  /** The frames of the first call by itself, which show its path through the protocols. */
  async pathOf(race: Race): Promise<string> {
    const run = await runRace(await this.#clusterFor(race), race, { script: [], favourite: "A" });
    const own = run.deliveries.slice(0, run.calls[0]!.returnedStep);
    // A command's name and reply do not matter, nor how many nodes get a message.
    const isHidden = (link: string) => isCommand(race.kind, race.calls[0]!) && link.includes("A");
    return [
      ...new Set(
        own
          .filter(({ link, caller, label }) => caller === "A" && label !== "cleared" && !isHidden(link))
          .map(({ label }) => label),
      ),
    ]
      .sort()
      .join();
  }

  async #run(race: Race, schedule: Schedule): Promise<{ readonly run: Run; readonly verdict: Verdict }> {
    const cluster =
      race.event === undefined ? this.#clusterFor(race) : RaceCluster.start(race, this.#options);
    let run: Run = { calls: [], final: ["unknown", "unknown"], deliveries: [] };
    let verdict: Verdict;
    try {
      run = await runRace(await cluster, race, schedule);
      verdict = await judge(race, run, (order) => this.#resultsOf(race, order));
    } catch (error) {
      if (!(error instanceof Violation)) throw error;
      verdict = { fault: `${error.message} with ${JSON.stringify(schedule)}` };
    }
    if ("fault" in verdict) this.#cluster = undefined;
    return { run, verdict };
  }

  async #resultsOf(race: Race, order: Order): Promise<readonly string[]> {
    const name = JSON.stringify([race.kind, race.start, race.calls, order]);
    if (!this.#serialRuns.has(name))
      this.#serialRuns.set(name, await runSerially(await this.#clusterFor(race), race, order));
    return this.#serialRuns.get(name)!;
  }

  /** Reuses the last cluster if it fits. Once a second database is in use, a flush takes another path. */
  async #clusterFor(race: Race): Promise<RaceCluster> {
    const name = String([
      race.write,
      race.replicas,
      race.ahead,
      race.clock,
      race.seed,
      usesDatabases(race.calls),
    ]);
    if (this.#cluster?.name !== name)
      this.#cluster = { name, running: await RaceCluster.start(race, this.#options) };
    return this.#cluster.running;
  }
}
