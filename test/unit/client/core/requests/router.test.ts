import { describe, expect, test } from "vitest";
import { Prng } from "../../../../../src/base/hashing/prng.ts";
import type { MemberId, Slot } from "../../../../../src/base/ids.ts";
import type { ConnectionPool } from "../../../../../src/client/core/links/connection-pool.ts";
import { LinkHealth } from "../../../../../src/client/core/links/link-health.ts";
import type { TopologyView } from "../../../../../src/client/core/links/topology-view.ts";
import { Router } from "../../../../../src/client/core/requests/router.ts";

const SLOT = 0 as Slot;
const WELL = { phase: "up", isResponsive: true, isEjected: false, isHealthy: true };

/** Builds a router for one hash slot with three replicas. `first` overrides the first replica's state. */
function routerWith(first: Partial<typeof WELL>): { readonly router: Router; readonly links: object[] } {
  const states = [{ ...WELL, ...first }, WELL, WELL];
  const links = states.map(({ phase, isResponsive, isEjected }) => ({
    phase,
    health: {
      isEjected: () => isEjected,
      isAvoided: LinkHealth.prototype.isAvoided,
      isResponsive,
      meanLatency: { ms: 1 },
    },
    load: { inFlight: 0 },
  }));
  const ids = links.map((_, index) => `${index}` as MemberId);
  const view = {
    preferenceList: () => ids,
    member: (id: MemberId) => ({ address: id }),
    isHealthy: (id: MemberId) => states[Number(id)]!.isHealthy,
  };
  const table = {
    reach: (address: string) => links[Number(address)],
  };
  const router = new Router(view as unknown as TopologyView, table as unknown as ConnectionPool, new Prng(1));
  return { router, links };
}

/** Routes 200 reads that any replica may answer, and returns the indexes of the chosen replicas. */
function askedBy({ router, links }: ReturnType<typeof routerWith>): number[] {
  const asked = Array.from({ length: 200 }, () => links.indexOf(router.first(SLOT, "any", 0)!));
  return [...new Set(asked)].sort();
}

describe("Router", () => {
  test("lets any replica answer a read that any may answer", () => {
    expect(askedBy(routerWith({}))).toEqual([0, 1, 2]);
  });

  test.each<[string, Partial<typeof WELL>]>([
    ["not connected", { phase: "waiting" }],
    ["silent", { isResponsive: false }],
    ["slow", { isEjected: true }],
    ["said to be unwell", { isHealthy: false }],
  ])("sends it to none that is %s", (_, first) => {
    expect(askedBy(routerWith(first))).toEqual([1, 2]);
  });
});
