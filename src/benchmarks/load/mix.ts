// A mix of operations, such as `get:65,delete:22,set:13`: its parser, and random draws from it.

import type { Prng } from "../../base/hashing/prng.ts";
import { OPERATIONS, type Operation } from "./client-interface.ts";

/** The weight of each operation, above 0. Only the ratios matter. */
export type Mix = Readonly<Partial<Record<Operation, number>>>;

/** Parses `--mix`, and leaves out the operations of weight 0. @throws {Error} naming the option */
export function parseMix(given: string): Mix {
  const mix: Partial<Record<Operation, number>> = {};
  // PowerShell turns the commas of an unquoted argument into spaces.
  for (const part of given.replaceAll(/:\s+/g, ":").match(/[^\s,]+/g) ?? []) {
    const [, name, weight] = /^(\w+):(\d{0,15}\.?\d{1,15})%?$/.exec(part) ?? [];
    if (name === undefined) throw new Error(`--mix must be a list such as get:90,set:10, received ${given}`);
    const operation = OPERATIONS.find((each) => each === name);
    if (operation === undefined)
      throw new Error(`--mix takes the operations ${OPERATIONS.join(", ")}, received ${name}`);
    if (operation in mix) throw new Error(`--mix names ${operation} twice, received ${given}`);
    if (Number(weight) > 0) mix[operation] = Number(weight);
  }
  if (operationsOf(mix).length === 0) throw new Error(`--mix needs a weight above 0, received "${given}"`);
  return mix;
}

/** Returns the operations that can be drawn. */
export function operationsOf(mix: Operation | Mix): Operation[] {
  return typeof mix === "string" ? [mix] : OPERATIONS.filter((operation) => operation in mix);
}

/** Returns the fraction of calls, 0 to 1, that are of this operation. */
export function shareOf(mix: Mix, operation: Operation): number {
  return (mix[operation] ?? 0) / Object.values(mix).reduce((sum, weight) => sum + weight, 0);
}

/** Returns a generator of operations, each as likely as its share. */
export function drawOperations(mix: Operation | Mix, prng: Prng): () => Operation {
  if (typeof mix === "string") return () => mix;
  const operations = operationsOf(mix);
  const shares = operations.map((operation) => shareOf(mix, operation));
  return () => {
    let index = 0;
    for (let rest = prng.float(); index < shares.length - 1 && rest >= shares[index]!; index++)
      rest -= shares[index]!;
    return operations[index]!;
  };
}
