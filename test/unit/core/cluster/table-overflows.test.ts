import { expect, test } from "vitest";
import { TableOverflows } from "../../../../src/core/cluster/table-overflows.ts";

test("TableOverflows.take reports the first overflow at once, and the sum of later ones after a minute", () => {
  const overflows = new TableOverflows();
  overflows.setTotal("members", 0);

  const events = [0, 1, 59_999, 60_000].flatMap((nowMs) => {
    overflows.add("loads");
    return overflows.take(nowMs);
  });

  expect(events).toEqual([1, 3].map((count) => ({ type: "tableOverflow", table: "loads", count })));
});

test("TableOverflows.take loses no item when a table's own count starts again", () => {
  const overflows = new TableOverflows();

  for (const total of [5, 0, 2]) overflows.setTotal("members", total);

  expect(overflows.take(0)).toEqual([{ type: "tableOverflow", table: "members", count: 7 }]);
});
