import { expect, test, vi } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { PlannedChange } from "../../../../src/core/liveness/live-cluster-view.ts";
import type { MemberRecord } from "../../../../src/core/messages/members.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { LayoutMonitor } from "../../../../src/server/observability/layout-monitor.ts";

test.each(["before", "after"])(
  "noteMemory warns once of a small node that links %s the ring change",
  async (when) => {
    const hashes = await loadHashes();
    const ringOf = (ids: string) =>
      Ring.build(
        [...ids].map((id) => ({ id: id as MemberId, weight: 1, zone: "" })),
        ringParameters(3),
        hashes,
      );
    const records = [..."abcd"].map(
      (id) => ({ id, address: `${id}:1`, weight: 1, zone: "" }) as MemberRecord,
    );
    let change: PlannedChange | undefined = { from: ringOf("abc"), to: ringOf("abcd"), records };
    const warn = vi.fn();
    const monitor = new LayoutMonitor(() => change, { debug() {}, info() {}, warn, error() {} });
    const link = (id: string, mebibytes: number) => monitor.noteMemory(id as MemberId, mebibytes * 2 ** 20);
    for (const id of "abc") link(id, 64);

    if (when === "before") link("d", 8);
    change = undefined;
    monitor.review();
    link("d", 8);
    link("d", 8);

    expect(warn.mock.calls.map(([{ cost }]) => cost)).toEqual([
      expect.stringMatching(/falls from 64.*limited by d/),
    ]);
  },
);
