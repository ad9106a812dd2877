// Compares the rate and processor time of one side with Valkey's, in a closed loop and in warm code.

import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import type { Sample } from "../../src/benchmarks/load/measurement.ts";
import { alternate, type OwnSide, type Runs } from "./method.ts";
import { type WarmUp, warmUp } from "./warm-up.ts";

/** A period in which each caller starts a call when its previous one ends. */
export interface Load {
  readonly ms: number;
  readonly callers: number;
}

export interface Turn {
  /** Successful calls a second. */
  readonly rate: number;
  /** Processor time per successful call, in the application and in all servers together. */
  readonly appMicros: number;
  readonly serverMicros: number;
  readonly failed: number;
}

/** One side's application, in a process of its own. */
export interface Application {
  ask(load: Load): Promise<Turn>;
  stop(): Promise<void>;
}

export interface Measured {
  readonly runs: Runs<Turn>;
  readonly warmUp?: WarmUp | undefined;
}

/** The turns of one side, and those of Valkey between them. */
export interface Comparison {
  readonly title: string;
  readonly side: OwnSide;
  readonly own: Measured;
  readonly peer: Measured;
}

interface Applications {
  /** By the title of their rows. Rows whose rates a reader will compare belong in the same rounds. */
  readonly own: ReadonlyMap<string, Application>;
  readonly peer: Application;
}

interface Plan {
  readonly side: OwnSide;
  readonly rounds: number;
  readonly turn: Load;
  /** The length of a step of the warm-up. */
  readonly stepMs: Readonly<Record<keyof Applications, number>>;
}

/**
 * Returns the figures of a run, with the processor time of the servers in it.
 *
 * @param appPid The application's process, unless it is the one that makes the calls.
 */
export async function measureTurn(
  run: () => Promise<Sample>,
  pids: readonly number[],
  appPid?: number,
): Promise<Turn> {
  const appPids = appPid === undefined ? [] : [appPid];
  const [serverMicros, appMicros] = [cpuMicrosOf(pids), cpuMicrosOf(appPids)];
  const { calls, operations, elapsedMs, cpuMicros } = await run();
  return {
    rate: (1_000 * operations) / elapsedMs,
    appMicros: (appPid === undefined ? cpuMicros : cpuMicrosOf(appPids) - appMicros) / operations,
    serverMicros: (cpuMicrosOf(pids) - serverMicros) / operations,
    failed: calls - operations,
  };
}

/** Warms up the applications, and then lets them take turns. Returns a comparison for each of `own`. */
export async function compare({ own, peer }: Applications, plan: Plan): Promise<Comparison[]> {
  const { side, rounds, turn, stepMs } = plan;
  const titles = [...own.keys()];
  const warmUps = await warmUp([
    ...[...own.values()].map((application) => () => application.ask({ ...turn, ms: stepMs.own })),
    () => peer.ask({ ...turn, ms: stepMs.peer }),
  ]);
  console.log(`${side}, warm-up of ${titles.join("; ")} and Valkey: ${JSON.stringify(warmUps)}`);
  const runs = await alternate([...titles, "Valkey"], { title: side, rounds }, (title) =>
    (own.get(title) ?? peer).ask(turn),
  );
  return titles.map((title, index) => ({
    title,
    side,
    own: { runs: runs[title] ?? [], warmUp: warmUps[index] },
    peer: { runs: runs.Valkey ?? [], warmUp: warmUps.at(-1) },
  }));
}
