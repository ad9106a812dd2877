// The method of the report: Ringhold and Valkey take turns, so that both see the same machine, whose speed
// can change within seconds. Every run is printed. None is repeated or left out for its result.

export interface Method {
  readonly rounds: number;
  /** Multiplies durations and numbers of keys. */
  readonly scale: number;
  /** The fraction of the production workloads' published rates. */
  readonly share: number;
}

export const FULL: Method = { rounds: 3, scale: 1, share: 1 };
export const TRIAL: Method = { rounds: 1, scale: 0.05, share: 1 };

export const SIDES = ["Ringhold", "Valkey"] as const;
export type Side = (typeof SIDES)[number];

/** A side's result in each round; `undefined` where the run was aborted by an error. */
export type Runs<Result> = readonly (Result | undefined)[];

/** Measures each side once in every round. A run that throws sets the exit code, and the others go on. */
export function alternate<Result>(
  title: string,
  rounds: number,
  measure: (side: Side) => Promise<Result>,
): Promise<Record<Side, Runs<Result>>> {
  return alternateAmong(SIDES, { title, rounds }, measure);
}

/** Like {@link alternate}, for any list of sides. */
export async function alternateAmong<Name extends string, Result>(
  sides: readonly Name[],
  { title, rounds }: { readonly title: string; readonly rounds: number },
  measure: (side: Name) => Promise<Result>,
): Promise<Record<Name, Runs<Result>>> {
  const runs = {} as Record<Name, Runs<Result>>;
  for (let round = 1; round <= rounds; round++) {
    for (const side of sides) {
      const result = await measure(side).catch((error: unknown) => {
        console.error(error);
        process.exitCode = 1;
        return undefined;
      });
      runs[side] = [...(runs[side] ?? []), result];
      console.log(`${title}, round ${round}, ${side}: ${JSON.stringify(result, shorten) ?? "aborted"}`);
    }
  }
  return runs;
}

function shorten(_key: string, value: unknown): unknown {
  return typeof value === "number" ? Number(value.toFixed(2)) : value;
}
