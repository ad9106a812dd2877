// Compares the rate and processor time of one side with Valkey's, in a closed loop and in warm code.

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

type Pair<Value> = Readonly<Record<"own" | "peer", Value>>;

interface Plan extends Pick<Comparison, "title" | "side"> {
  readonly rounds: number;
  readonly turn: Load;
  /** The length of a step of the warm-up. */
  readonly stepMs: Pair<number>;
}

/** Warms up both applications, and then lets them take turns. */
export async function compare({ own, peer }: Pair<Application>, plan: Plan): Promise<Comparison> {
  const { title, side, turn, stepMs } = plan;
  const warmUps = await warmUp([
    () => own.ask({ ...turn, ms: stepMs.own }),
    () => peer.ask({ ...turn, ms: stepMs.peer }),
  ]);
  console.log(`${title}, warm-up of ${side} and Valkey: ${JSON.stringify(warmUps)}`);
  const runs = await alternate([side, "Valkey"], plan, (next) => (next === side ? own : peer).ask(turn));
  return {
    title,
    side,
    own: { runs: runs[side], warmUp: warmUps[0] },
    peer: { runs: runs.Valkey, warmUp: warmUps[1] },
  };
}
