import fc from "fast-check";
import { expect, test } from "vitest";
import type { Slot } from "../../../../src/base/ids.ts";
import { FastPathVersions } from "../../../../src/client/core/requests/fast-path-versions.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import { HybridClock, stampOf, wallMsOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import { clientLanes, drawVersion, NO_LANE } from "../../../../src/core/cluster/version-lanes.ts";
import { ClientLanes } from "../../../../src/core/write/client-lanes.ts";

const WALL_MS = 1_800_000_000_000;
const at = (monoMs: number) => ({ monoMs, wallMs: WALL_MS + monoMs });

test("drawVersion gives a key no number twice, and none of a client, whatever its writers hold", () => {
  const draw = fc.record({ node: fc.nat(7), ms: fc.nat(1), aheadMs: fc.constantFrom(-5, 0, 1, 600_000) });
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 7 }), fc.array(draw, { size: "medium" }), (replicas, draws) => {
      const list = [..."abcdefg"].slice(0, replicas);
      const nodes = [...list, "out"].map((self) => ({
        clock: new HybridClock(500),
        view: { self, ring: { preferenceList: () => list } } as unknown as ClusterView,
      }));
      const versions = draws
        .toSorted((a, b) => a.aheadMs - b.aheadMs)
        .map(({ node, ms, aheadMs }) => {
          const held = stampOf(WALL_MS + aheadMs);
          const version = drawVersion(
            nodes[node % nodes.length]!,
            { key: "k", slot: 0 as Slot, held },
            at(ms),
          );
          expect(version).toBeGreaterThan(held);
          return version;
        });

      expect(new Set(versions).size).toBe(draws.length);
      expect(versions.filter((version) => version % 2 === 0)).toEqual([]);
    }),
  );
});

test("All clients together draw distinct even numbers for bursts on one key", () => {
  const versions = [...clientLanes()].flatMap((lane) => {
    const client = new FastPathVersions();
    return Array.from(
      { length: 80 },
      (_, index) => client.next("k", lane, WALL_MS + Math.floor(index / 40))!,
    );
  });

  expect(new Set(versions).size).toBe(80 * 1_100);
  expect(versions.filter((version) => version % 2 !== 0)).toEqual([]);
});

test("A burst on one key runs at most 250 ms ahead, and leaves other keys at the current time", () => {
  const [client, lane] = [new FastPathVersions(), [...clientLanes()].at(-1)!];
  const burst = Array.from({ length: 251 }, () => client.next("k", lane, WALL_MS));

  expect(burst.indexOf(undefined)).toBe(250);
  expect(wallMsOf(client.next("other", lane, WALL_MS + 1)!)).toBe(WALL_MS + 1);
  expect(client.next("k", lane, WALL_MS + 1)).toBeGreaterThan(burst[249]!);
});

test("A client's versions of a key rise when its clock steps back, and other keys do not use its lane up", () => {
  const [client, lane] = [new FastPathVersions(), [...clientLanes()][0]!];
  const first = client.next("k", lane, WALL_MS)!;

  for (let index = 0; index < 5_000; index++) expect(client.next(`other${index}`, lane, WALL_MS)).toBe(first);
  expect(client.next("k", lane, WALL_MS - 3)).toBeGreaterThan(first);
});

test("grant keeps a client's lane, refuses the 1,101st client, and reuses a lane only after a rest", () => {
  const lanes = new ClientLanes();
  const granted = Array.from({ length: 1_100 }, (_, client) => lanes.grant(client, at(0)));

  lanes.closed(7, at(0));

  expect(granted).toEqual([...clientLanes()]);
  expect(lanes.grant(3, at(0))).toBe(granted[3]);
  expect(lanes.grant(2_000, at(1_000))).toBe(NO_LANE);
  expect(lanes.grant(2_000, at(2_000))).toBe(granted[7]);
});
