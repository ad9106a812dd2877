import { describe, expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { KeySearch } from "../../../../src/server/dashboard/key-search.ts";

const members = ["n1", "n2", "n3", "n4", "n5"].map((id) => ({ id: id as MemberId, weight: 1, zone: "" }));
const ring = Ring.build(members, ringParameters(3), await loadHashes());
const named = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => prefix + index);
const FEW = named("few:", 80).sort();
const KEYS = [...FEW, ...named("many:", 2_000)].map((key) => ({ key, slot: slotOfKey(key) }));

interface Faults {
  /** Members that are already known to be dead. */
  readonly dead?: readonly string[];
  /** Members that appear healthy, but fail every scan. */
  readonly failing?: readonly string[];
  readonly scanMs?: number;
}

/** Builds a key search over five nodes, each of which scans at most 600 hash slots per request. */
function searchOf({ dead = [], failing = [], scanMs = 0 }: Faults = {}) {
  const asked: string[] = [];
  const search = new KeySearch({
    view: { ring, isUsable: (id) => !dead.includes(id), mayBeInSync: () => true },
    monoMs: () => asked.length * scanMs,
    scan: async (member, { slots, prefix }) => {
      asked.push(member);
      if (failing.includes(member)) return { kind: "failed", message: "no" };
      const done = new Set(slots.slice(0, 600));
      const found = KEYS.filter(({ key, slot }) => key.startsWith(prefix) && done.has(slot));
      const keys = found.filter(({ slot }) => ring.isReplica(slot, member)).map(({ key }) => key);
      return { kind: "scanned", id: 0, keys, slotsDone: done.size, after: "" };
    },
  });
  return { search, asked };
}

describe("KeySearch", () => {
  test.each([{ dead: ["n2"] }, { failing: ["n2"] }])(
    "finds every key with the prefix, with %j",
    async (faults) => {
      const { search, asked } = searchOf(faults);

      expect(await search.find(["few:"])).toEqual({ keys: FEW, hasMore: false });
      expect(asked.filter((id) => id === "n2")).toEqual(faults.failing ?? []);
    },
  );

  test("lists the keys and reports a problem when some slots have only one replica left", async () => {
    const { search } = searchOf({ dead: ["n1"], failing: ["n2"] });

    expect(await search.find(["few:"])).toMatchObject({
      keys: FEW,
      problem: expect.stringContaining("too few"),
    });
  });

  test("lists a key once when it is within two of the prefixes", async () => {
    expect(await searchOf().search.find(["few:1", "none:", "few:"])).toEqual({ keys: FEW, hasMore: false });
  });

  test("stops at 100 keys, and says that there are more", async () => {
    const { search, asked } = searchOf();

    const { keys, ...rest } = await search.find(["many:"]);

    expect([keys.length, rest]).toEqual([100, { hasMore: true }]);
    expect(asked.length).toBeLessThan(10);
  });

  test("lists the reachable keys and reports a problem when some slots have no replica", async () => {
    const dead = ["n1", "n2", "n3"];

    const { keys, problem } = await searchOf({ dead }).search.find(["few:"]);

    expect(keys).toEqual(
      FEW.filter((key) => ring.preferenceList(slotOfKey(key)).some((id) => !dead.includes(id))),
    );
    expect(problem).toMatch(/^Only \d\d % of the slots were searched: too few/);
  });

  test("stops at its time limit, and says so", async () => {
    const { search, asked } = searchOf({ scanMs: 1_000 });

    expect((await search.find(["few:"])).problem).toContain("time limit");
    expect(asked).toHaveLength(3);
  });

  test("refuses a third search until one of two has ended", async () => {
    const { search } = searchOf();

    const reports = await Promise.all([1, 2, 3].map(() => search.find(["many:"])));

    expect(reports.map(({ problem }) => problem)).toEqual([
      undefined,
      undefined,
      expect.stringContaining("Too many"),
    ]);
    expect((await search.find(["many:"])).problem).toBeUndefined();
  });

  test("lets the event loop run between scans", async () => {
    const { search, asked } = searchOf();

    const report = search.find(["few:"]);
    await new Promise(setImmediate);
    const askedBefore = asked.length;
    await report;

    expect(askedBefore).toBeLessThan(asked.length);
  });
});
