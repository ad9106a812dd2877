// Runs every kind of write after every other kind on three healthy nodes, and compares the results with a
// Map. This tests how conditional writes, tags, loads, transactions and clears interact.

import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { startThree, stopNodes } from "../../../support/redis-nodes.ts";

interface Kept {
  readonly value: number;
  readonly tags: string[];
}

/** The input of one call: the key, the key's current value in the model, and the value to write. */
interface Step {
  readonly key: string;
  readonly held: Kept | undefined;
  readonly next: Kept;
}

const KEYS = ["a:1", "b:1"];
const model = new Map<string, Kept>();
let nodes: readonly EmbeddedNode[];
let cache: Cache;

beforeAll(async () => {
  nodes = await startThree();
  cache = await connect(nodes[0]!.url, { timeout: 20_000, read: "quorum" });
});

afterAll(async () => {
  await cache?.close();
  await stopNodes();
});

async function setIf(isMet: boolean, { key, next }: Step, options: object): Promise<void> {
  expect(await cache.set(key, next.value, { tags: next.tags, ...options })).toBe(isMet);
  if (isMet) model.set(key, next);
}

function incremented({ key, held }: Step): number {
  const value = (held?.value ?? 0) + 1;
  model.set(key, { value, tags: held?.tags ?? [] });
  return value;
}

const versionOf = async (key: string) => (await cache.getEntry(key))?.version ?? 1;

const CALLS: Readonly<Record<string, (step: Step) => Promise<unknown>>> = {
  set: (step) => setIf(true, step, {}),
  setWithStale: (step) => setIf(true, step, { ttl: "1h", staleFor: "1h" }),
  setBesideChange: (step) => Promise.all([cache.touch(step.key, "1h"), setIf(true, step, {})]),
  ifAbsent: (step) => setIf(step.held === undefined, step, { ifAbsent: true }),
  ifPresent: (step) => setIf(step.held !== undefined, step, { ifPresent: true }),
  ifVersion: async (step) => setIf(step.held !== undefined, step, { ifVersion: await versionOf(step.key) }),
  keepTtl: (step) => setIf(true, step, { keepTtl: true }),
  async keepTtlWithoutTags({ key, held, next }) {
    expect(await cache.set(key, next.value, { keepTtl: true })).toBe(true);
    model.set(key, { ...next, tags: held?.tags ?? [] });
  },
  touch: async ({ key, held }) => expect(await cache.touch(key, "1h")).toBe(held !== undefined),
  increment: async (step) => expect(await cache.increment(step.key)).toBe(incremented(step)),
  delete: async ({ key }) => expect(await cache.delete(key)).toBe(model.delete(key)),
  deleteVersion: async ({ key }) =>
    expect(await cache.delete(key, { ifVersion: await versionOf(key) })).toBe(model.delete(key)),
  async take({ key, held }) {
    expect(await cache.take(key)).toBe(held?.value);
    model.delete(key);
  },
  async load({ key, held, next }) {
    expect(await cache.getOrSet(key, () => next.value, { tags: next.tags })).toBe((held ?? next).value);
    await waitFor(() => cache.has(key), { what: "the value to be kept", intervalMs: 1 });
    model.set(key, held ?? next);
  },
  async setInTransaction({ key, next }) {
    await cache.transaction(async (tx) => {
      for (const each of KEYS) expect(await tx.get(each)).toBe(model.get(each)?.value);
      await tx.set(key, next.value, { tags: next.tags });
    });
    model.set(key, next);
  },
  incrementInTransaction: async (step) =>
    expect(await cache.transaction((tx) => tx.increment(step.key))).toBe(incremented(step)),
  async invalidate({ next }) {
    const [tag = "x"] = next.tags;
    await cache.invalidateTags(tag);
    for (const [key, { tags }] of model) if (tags.includes(tag)) model.delete(key);
  },
  async clearView({ key }) {
    await cache.view(key.slice(0, 2)).clear();
    model.delete(key);
  },
};

test("getEntry returns what a Map model holds after each call of a random sequence", async () => {
  const call = fc.record({
    name: fc.constantFrom(...Object.keys(CALLS)),
    key: fc.constantFrom(...KEYS),
    next: fc.record({ value: fc.nat(1_000), tags: fc.subarray(["x", "y"]) }),
  });
  const agrees = fc.asyncProperty(fc.array(call, { minLength: 40 }), async (calls) => {
    await cache.clear();
    model.clear();

    for (const { name, key, next } of calls) {
      await CALLS[name]!({ key, held: model.get(key), next });

      const entry = await cache.getEntry(key);
      expect(entry && { value: entry.value, tags: entry.tags ?? [] }, name).toEqual(model.get(key));
    }
  });

  await fc.assert(agrees, { seed: 1, numRuns: 20, endOnFailure: true });
});
