// The method of the report: Ringhold and Valkey take turns, so that both see the same machine, whose speed
// can change within seconds. Every run is printed. None is repeated or left out for its result.

import { PORT_MODES, PORT_TITLES } from "../lib/redis-port.ts";

export interface Method {
  readonly rounds: number;
  /** Multiplies durations and numbers of keys. */
  readonly scale: number;
  /** The fraction of the production workloads' published rates. */
  readonly share: number;
}

export const FULL: Method = { rounds: 3, scale: 1, share: 1 };
export const TRIAL: Method = { rounds: 1, scale: 0.05, share: 0.05 };

/** `Ringhold` is its SDK. At the Redis port, Valkey's clients connect to one of the nodes. */
export const OWN_SIDES = ["Ringhold", ...PORT_MODES] as const;
export type OwnSide = (typeof OWN_SIDES)[number];
export const SIDES = [...OWN_SIDES, "Valkey"] as const;
export type Side = (typeof SIDES)[number];
export const MAIN_SIDES = ["Ringhold", "Valkey"] as const;
export type MainSide = (typeof MAIN_SIDES)[number];

export const SIDE_TITLES: Readonly<Record<Side, string>> = {
  Ringhold: "Ringhold",
  ...PORT_TITLES,
  Valkey: "Valkey",
};

/** A side's result in each round; `undefined` where the run was aborted by an error. */
export type Runs<Result> = readonly (Result | undefined)[];

/** Measures each side once in every round. A run that throws sets the exit code, and the others go on. */
export function alternate<Name extends string, Result>(
  sides: readonly Name[],
  { title, rounds }: { readonly title: string; readonly rounds: number },
  measure: (side: Name) => Promise<Result>,
): Promise<Record<Side | Name, Runs<Result>>> {
  return runInOrder(Array.from({ length: rounds }, () => sides).flat(), title, measure);
}

/** Like {@link alternate}, with one run for each entry of `order`. A side that is not in it has no runs. */
export async function runInOrder<Name extends string, Result>(
  order: readonly Name[],
  title: string,
  measure: (side: Name) => Promise<Result>,
): Promise<Record<Side | Name, Runs<Result>>> {
  const runs = noRuns() as Record<Side | Name, (Result | undefined)[]>;
  for (const side of order) runs[side] = [];
  for (const side of order) {
    const result = await measure(side).catch((error: unknown) => {
      console.error(error);
      process.exitCode = 1;
      return undefined;
    });
    const round = runs[side].push(result);
    console.log(`${title}, round ${round}, ${side}: ${JSON.stringify(result, shorten) ?? "aborted"}`);
  }
  return runs;
}

export function noRuns<Result>(): Record<Side, (Result | undefined)[]> {
  return { Ringhold: [], port: [], "port-unordered": [], Valkey: [] };
}

function shorten(_key: string, value: unknown): unknown {
  return typeof value === "number" ? Number(value.toFixed(2)) : value;
}
