// Test helpers for `keys()`.

import { expect } from "vitest";

/** Collects all keys of one iteration, sorted. */
export async function listed(walk: AsyncIterable<string>): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of walk) keys.push(key);
  return keys.sort();
}

/** Asserts that an iteration lists exactly these keys, each once. */
export async function expectListed(
  walk: () => AsyncIterable<string>,
  keys: readonly string[],
): Promise<void> {
  expect(await listed(walk())).toEqual([...keys].sort());
}
