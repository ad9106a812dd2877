import { expect, test } from "vitest";
import { ShortLivedMap } from "../../../../src/base/structures/short-lived-map.ts";

test("get returns the items that are left, after enough deletions for several copies", () => {
  const map = new ShortLivedMap<string, number>();
  const isKept = (index: number) => index % 100 === 0;
  const indexes = Array.from({ length: 10_000 }, (_, index) => index);

  for (const index of indexes) {
    map.set(`key:${index}`, index);
    if (!isKept(index)) map.delete(`key:${index}`);
  }

  expect(indexes.map((index) => map.get(`key:${index}`))).toEqual(
    indexes.map((index) => (isKept(index) ? index : undefined)),
  );
});
