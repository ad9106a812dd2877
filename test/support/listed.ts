// What `keys()` lists. While a node is slow, as on a busy machine, several replicas are asked, and keys come
// twice.

import { expect, vi } from "vitest";

/** All keys of one walk, sorted. */
export async function listed(walk: AsyncIterable<string>): Promise<string[]> {
  const keys: string[] = [];
  for await (const key of walk) keys.push(key);
  return keys.sort();
}

/** The first walk has these keys and no others, and sooner or later one has each of them once. */
export async function expectListed(
  walk: () => AsyncIterable<string>,
  keys: readonly string[],
): Promise<void> {
  expect(new Set(await listed(walk()))).toEqual(new Set(keys));
  await vi.waitFor(async () => expect(await listed(walk())).toEqual([...keys].sort()));
}
