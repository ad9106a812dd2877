// Test helpers for `keys()`. When a node is slow, as on a busy machine, the client asks several replicas and
// may list a key twice.

import { expect, vi } from "vitest";

/** Collects all keys of one iteration, sorted. */
export async function listed(walk: AsyncIterable<string>): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of walk) keys.push(key);
  return keys.sort();
}

/** Asserts that the first iteration lists exactly these keys, and that some later one has no duplicates. */
export async function expectListed(
  walk: () => AsyncIterable<string>,
  keys: readonly string[],
): Promise<void> {
  expect(new Set(await listed(walk()))).toEqual(new Set(keys));
  await vi.waitFor(async () => expect(await listed(walk())).toEqual([...keys].sort()));
}
