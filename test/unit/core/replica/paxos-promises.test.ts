import { describe, expect, it } from "vitest";
import type { Slot } from "../../../../src/base/ids.ts";
import { PaxosPromises } from "../../../../src/core/replica/paxos-promises.ts";
import { PROMISE_MS } from "../../../../src/core/shared/failover-timing.ts";

const SLOT = 3 as Slot;
const v = (version: number, origin = 1) => ({ version, origin });

describe("PaxosPromises", () => {
  it("mayStore allows only the promised version or a newer one", () => {
    const promises = new PaxosPromises();
    promises.make(SLOT, "k", v(10), 0);

    expect([v(9), v(10), v(10, 2), v(11)].map((each) => promises.mayStore(SLOT, "k", each))).toEqual([
      false,
      true,
      false,
      true,
    ]);
    expect(promises.mayStore(SLOT, "other", v(1))).toBe(true);
  });

  it("stored releases a promise when the version is at least the promised one", () => {
    const promises = new PaxosPromises();
    promises.make(SLOT, "k", v(10), 0);

    promises.stored("k", 9);
    const before = promises.of(SLOT, "k");
    promises.stored("k", 10);

    expect([before, promises.of(SLOT, "k")]).toEqual([10, 0]);
  });

  it("review drops expired promises", () => {
    const promises = new PaxosPromises();
    promises.make(SLOT, "old", v(20), 0);
    promises.make(SLOT, "new", v(30), 500);

    promises.review(PROMISE_MS);

    expect([promises.of(SLOT, "old"), promises.of(SLOT, "new")]).toEqual([0, 30]);
  });

  it("make turns the oldest promises into a promise for their whole slot at the limit", () => {
    const promises = new PaxosPromises();

    for (let index = 0; index <= 10_000; index++) promises.make(SLOT, `k${index}`, v(100 + index), 0);

    expect(promises.mayStore(SLOT, "k0", v(99))).toBe(false);
    expect(promises.mayStore(SLOT, "never promised", v(100))).toBe(false);
    expect(promises.mayStore(SLOT, "never promised", v(101))).toBe(true);
  });
});
