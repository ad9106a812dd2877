import { describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { BootstrapElection, type Verdict } from "../../../../src/core/membership/bootstrap-election.ts";
import type { DiscoveryResult, NodeIdentity } from "../../../../src/core/state-machine.ts";
import { budget, IS_QUICK_TIER } from "../../../support/budget.ts";
import { FormationModel } from "./formation-model.ts";

const SEEDS: readonly string[] = ["a:1", "b:1", "c:1"];

function introductionOf(id: string, patch: Partial<NodeIdentity> = {}): NodeIdentity {
  return {
    id: id as MemberId,
    generation: 1,
    address: `${id}:1`,
    clusterId: "",
    ...patch,
  };
}

function sightsOf(...met: NodeIdentity[]): readonly DiscoveryResult[] {
  return met.map((each) => ({ at: each.address, met: [each], isWhole: true }));
}

const formationOf = (self: string, seeds = SEEDS) => new BootstrapElection(self as MemberId, seeds);
const B = introductionOf("b");
const C = introductionOf("c");

describe("BootstrapElection", () => {
  test("elects the lowest name after two discovery rounds find the same nodes and no cluster", () => {
    const formation = formationOf("a");

    expect(formation.looked(sightsOf(B, C), 0)).toBe("look again");
    expect(formation.looked(sightsOf(B, C), 1)).toBe("found");
  });

  test.each([
    ["somebody does not answer", [...sightsOf(B), { at: "c:1", met: [], isWhole: false }]],
    ["somebody knows a cluster", sightsOf(B, introductionOf("c", { clusterId: "g" }))],
    ["a lower name is there", sightsOf(B, introductionOf("Z"))],
  ])("waits while %s", (_, sights) => {
    const formation = formationOf("a");

    for (let look = 0; look < 9; look++) expect(formation.looked(sights, look * 60_000)).toBe("wait");
  });

  test("repeats discovery when a node has restarted between two rounds", () => {
    const formation = formationOf("a");
    formation.looked(sightsOf(B, C), 0);

    const restarted = introductionOf("c", { generation: 2 });

    expect(formation.looked(sightsOf(B, restarted), 1)).toBe("look again");
    expect(formation.looked(sightsOf(B, restarted), 2)).toBe("found");
  });

  test.each([
    ["a lower name", introductionOf("Z")],
    ["a member of a cluster", introductionOf("z", { clusterId: "g" })],
  ])("repeats discovery after being contacted by %s", (_, caller) => {
    const formation = formationOf("a");
    formation.looked(sightsOf(B, C), 0);
    formation.called(caller);

    expect(formation.looked(sightsOf(B, C), 1)).toBe("wait");
    expect(formation.looked(sightsOf(B, C), 2)).toBe("look again");
    expect(formation.looked(sightsOf(B, C), 3)).toBe("found");
  });

  test("founds a single-node cluster when this node is the only seed", () => {
    const formation = formationOf("a", ["a:1"]);
    const own = [{ at: "a:1", met: [], hasSelf: true, isWhole: true }];

    formation.looked(own, 0);

    expect(formation.looked(own, 10_000)).toBe("found");
  });

  test("waits 5 s for more nodes when a DNS name lists this node, and 20 s when it does not", () => {
    const look = (hasSelf: boolean, ...met: NodeIdentity[]) => [
      { at: "cache:7400", met, hasSelf, isWhole: true },
    ];
    const verdictsOf = (hasSelf: boolean, seeds: readonly string[]) => {
      const formation = formationOf("a", seeds);
      formation.looked(look(hasSelf, B), 0);
      formation.looked(look(hasSelf, B, C), 1_000);
      return [1_001, 5_999, 6_000, 20_999, 21_000].map((ms) => formation.looked(look(hasSelf, B, C), ms));
    };

    expect(verdictsOf(true, ["cache:7400"])).toEqual(["wait", "wait", "found", "found", "found"]);
    expect(verdictsOf(false, ["cache:7400"])).toEqual(["wait", "wait", "wait", "wait", "found"]);
    expect(verdictsOf(true, ["cache:7400", "d:7400"])[2]).toBe("found");
  });
});

/** Simulates cluster bootstrap with successive seeds. Describes the first run that forms two clusters. */
function firstViolation(worlds: number, Kind: typeof BootstrapElection): string | undefined {
  for (let seed = 1; seed <= worlds; seed++) {
    const model = new FormationModel(new Prng(seed), (self, seeds) => new Kind(self, seeds));
    model.run(seed % 6);
    if (model.violation !== undefined) return `seed ${seed}: ${model.violation}`;
  }
  return undefined;
}

/** A broken election that assumes that a node which does not answer does not exist. */
class Hasty extends BootstrapElection {
  override looked(sights: readonly DiscoveryResult[], nowMs: number): Verdict {
    return super.looked(
      sights.map((sight) => ({ ...sight, isWhole: true })),
      nowMs,
    );
  }
}

/** A broken election that decides after one discovery round where two are required. */
class Superficial extends BootstrapElection {
  override looked(sights: readonly DiscoveryResult[], nowMs: number): Verdict {
    const verdict = super.looked(sights, nowMs);
    return verdict === "look again" ? super.looked(sights, nowMs) : verdict;
  }
}

/** A broken election that ignores the nodes that contact it during a discovery round. */
class Deaf extends BootstrapElection {
  override called(): void {}
}

describe("BootstrapElection in any order of events, while processes die and are replaced", () => {
  test("never founds a second cluster", () => {
    expect(firstViolation(budget(20_000), BootstrapElection)).toBeUndefined();
  });

  test.each([Hasty, Superficial, Deaf])(
    "founds a second cluster in the mutant %o",
    { skip: IS_QUICK_TIER },
    (Kind) => {
      expect(firstViolation(20_000, Kind)).toMatch(/founds beside/);
    },
  );

  test("eventually founds exactly one cluster", () => {
    for (let seed = 1; seed <= 500; seed++) {
      const model = new FormationModel(new Prng(seed), (self, seeds) => new BootstrapElection(self, seeds));
      model.run(seed % 6);
      expect(model.isOne, `seed ${seed}`).toBe(true);
    }
  });
});
