// A sorted set's `trim` among other open calls of its key, through the whole SDK on virtual time.

import { expect, test } from "vitest";
import type { Cache } from "../../../src/client/cache.ts";
import { budget } from "../../support/budget.ts";
import { prngFor } from "../world/randomness.ts";
import { startScene } from "./client-scene.ts";

const range = (length: number) => Array.from({ length }, (_, index) => index);

test("add and trim on one key share writes when many callers keep a leaderboard", async () => {
  const { own, msOf } = await startScene();

  const tookMs = await msOf(() =>
    own(async (cache) => {
      const board = cache.sortedSet("board");
      const trims = range(500).map(async (score) => {
        const [, removed] = await Promise.all([board.add(`m${score}`, score), board.trim(10)]);
        return removed;
      });
      expect(await Promise.all(trims)).toEqual(range(500).map((index) => (index < 10 ? 0 : 1)));
    }),
  );

  const kept = await own((cache) => cache.sortedSet("board").range());
  expect(kept.map(({ score }) => score)).toEqual(range(10).map((index) => 490 + index));
  expect(tookMs).toBeLessThan(50);
});

test("adds share writes behind the trim of a set that is too large to read", async () => {
  const { own, msOf } = await startScene();
  const members = range(2_000).map((score) => ({ member: `m${score}`, score }));
  await own((cache) => cache.sortedSet("board").add(members));

  const tookMs = await msOf(() =>
    own(async (cache) => {
      const board = cache.sortedSet("board");
      const calls = [
        board.add("low", -1),
        board.trim(1_990),
        ...range(300).map((at) => board.add(`n${at}`, at)),
      ];
      expect(await Promise.all(calls)).toEqual([1, 11, ...range(300).map(() => 1)]);
    }),
  );

  expect(tookMs).toBeLessThan(50);
});

test.each(range(budget(12)))(
  "open calls return what they do one by one, with trims (seed %i)",
  async (seed) => {
    const { own } = await startScene({ seed });
    const prng = prngFor(seed, "calls");
    const draw = (count: number) => prng.below(count);
    const size = [0, 5, 3_000][seed % 3]!;
    const program = range(60).map(() => {
      const [kind, member, score, count] = [draw(10), `m${draw(12)}`, draw(9), draw(8)];
      return (cache: Cache, key: string): Promise<unknown> => {
        const set = cache.sortedSet(key);
        if (kind < 5) return set.add(member, score, { ifHigher: kind < 2, ifLower: kind === 2 });
        if (kind < 7)
          return set.trim(Math.max(0, size - 5) + count, { keep: kind === 5 ? "highest" : "lowest" });
        return kind === 7 ? set.score(member) : kind === 8 ? set.size() : set.delete(member);
      };
    });

    await own(async (cache) => {
      const members = range(size).map((index) => ({ member: `m${index}`, score: index % 9 }));
      if (size > 0) for (const key of ["open", "serial"]) await cache.sortedSet(key).add(members);
      const expected: unknown[] = [];
      for (const call of program) expected.push(await call(cache, "serial"));

      expect(await Promise.all(program.map((call) => call(cache, "open")))).toEqual(expected);
      expect(await cache.sortedSet("open").range()).toEqual(await cache.sortedSet("serial").range());
    });
  },
);
