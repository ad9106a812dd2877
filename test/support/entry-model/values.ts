// Compares the SDK's values with the model's.

import { CollectionValue } from "../../../src/client/values/collection-value.ts";
import { type Kind, type Members, ranked, type Value } from "./model.ts";

export function modelValueOf(value: unknown): Value {
  if (!(value instanceof CollectionValue)) return String(value);
  return value.entries.map(([name, number = 0]) => [String(name), Number(number)]);
}

/** Only a list's order is compared. */
export function textOf(kind: Kind, value: Value): string {
  return String(typeof value === "string" || kind === "list" ? value : ranked(value as Members));
}
