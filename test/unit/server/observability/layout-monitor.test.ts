import { expect, test, vi } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { MemberRecord } from "../../../../src/core/messages/members.ts";
import type { PlannedChange } from "../../../../src/core/rebalance/next-step.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { LayoutMonitor } from "../../../../src/server/observability/layout-monitor.ts";

/** A monitor that knows the budgets of a, b and c, while a change between two rings is planned. */
async function planning(from: string, to: string, zones: Record<string, string> = {}) {
  const hashes = await loadHashes();
  const recordOf = (id: string) =>
    ({ id, address: `${id}:1`, weight: 1, zone: zones[id] ?? "" }) as MemberRecord;
  const ringOf = (ids: string) => Ring.build([...ids].map(recordOf), ringParameters(3), hashes);
  const records = [..."abcd"].map(recordOf);
  let change: PlannedChange | undefined = { from: ringOf(from), to: ringOf(to), records };
  const warn = vi.fn();
  const monitor = new LayoutMonitor(() => change, { debug() {}, info() {}, warn, error() {} });
  const link = (id: string, mebibytes: number) => monitor.noteMemory(id as MemberId, mebibytes * 2 ** 20);
  for (const id of "abc") link(id, 64);
  const commit = () => {
    change = undefined;
    monitor.review();
  };
  return { link, commit, warnings: () => warn.mock.calls.map(([{ cost }]) => cost) };
}

test.each(["before", "after"])(
  "noteMemory warns once of a small node that links %s the ring change",
  async (when) => {
    const { link, commit, warnings } = await planning("abc", "abcd");

    if (when === "before") link("d", 8);
    commit();
    link("d", 8);
    link("d", 8);

    expect(warnings()).toEqual([expect.stringMatching(/falls from 64.*limited by d/)]);
  },
);

test("noteMemory does not repeat the warning of a finished change while a budget stays unknown", async () => {
  const { link, commit, warnings } = await planning("abcd", "abd", { a: "1", b: "2", c: "3", d: "1" });

  commit();
  link("b", 64);

  expect(warnings()).toHaveLength(1);
});
