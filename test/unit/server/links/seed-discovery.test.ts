import { hostname } from "node:os";
import { describe, expect, test } from "vitest";
import { CacheError } from "../../../../src/base/errors.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { DiscoveryResult, Input, NodeIdentity } from "../../../../src/core/state-machine.ts";
import { SeedDiscovery, type SeedDiscoveryPorts } from "../../../../src/server/links/seed-discovery.ts";

function introductionOf(id: string, clusterId = ""): NodeIdentity {
  return { id: id as MemberId, generation: 1, address: `${id}:1`, clusterId };
}

/** The node at each `ip:port`, where `undefined` means this node. Unlisted addresses refuse connections. */
type There = Readonly<Record<string, NodeIdentity | undefined>>;

const NAMES: Readonly<Record<string, readonly string[]>> = {
  all: ["10.0.0.1", "10.0.0.2", "10.0.0.3"],
  first: ["10.0.0.1"],
  both: ["10.0.0.2", "fd00::2"],
  [hostname()]: ["127.0.1.1"],
};

function setUp(there: There = {}, ports: Partial<SeedDiscoveryPorts> = {}) {
  const called: string[] = [];
  const inputs: Input[] = [];
  const seedDiscovery = new SeedDiscovery({
    ownAddress: "10.0.0.1:7400",
    hasCluster: () => false,
    liveMembers: () => new Map(),
    meet: async (at, ip) => {
      const address = `${ip.includes(":") ? `[${ip}]` : ip}:${at.split(":").at(-1)}`;
      called.push(address);
      if (address in there) return there[address];
      throw new CacheError("ERR_UNREACHABLE", `${address} refused the connection`);
    },
    feed: (input) => inputs.push(input),
    lookUp: async (host) => {
      const ips = NAMES[host];
      if (ips === undefined) throw new CacheError("ERR_UNREACHABLE", `${host}: no address is known`);
      return ips;
    },
    ...ports,
  });
  const look = async (...at: string[]): Promise<readonly DiscoveryResult[]> => {
    await seedDiscovery.look(at);
    const input = inputs.at(-1);
    return input?.kind === "looked"
      ? input.sights.map(({ at: each, met, hasSelf, isWhole }) => ({
          at: each,
          met,
          hasSelf: hasSelf === true,
          isWhole,
        }))
      : [];
  };
  return { seedDiscovery, look, called, inputs };
}

const B = introductionOf("b");
const C = introductionOf("c");

describe("SeedDiscovery", () => {
  test("dials every address of a DNS name except this node's own", async () => {
    const { look, inputs } = setUp({ "10.0.0.1:7400": undefined, "10.0.0.2:7400": B, "10.0.0.3:7400": C });

    expect(await look("all:7400")).toEqual([{ at: "all:7400", met: [B, C], hasSelf: true, isWhole: true }]);
    expect(inputs).toHaveLength(1);
  });

  test("reports the reason when one of a name's addresses does not answer", async () => {
    const { look, seedDiscovery } = setUp({ "10.0.0.1:7400": undefined, "10.0.0.2:7400": B });

    expect(await look("all:7400")).toEqual([{ at: "all:7400", met: [B], hasSelf: true, isWhole: false }]);
    expect(seedDiscovery.problems.get("all:7400")?.message).toBe("10.0.0.3:7400 refused the connection");
  });

  test("treats a name without addresses as a seed that does not answer", async () => {
    const { look, seedDiscovery } = setUp({ "10.0.0.2:7400": B });

    expect(await look("later:7400", "10.0.0.2:7400")).toEqual([
      { at: "later:7400", met: [], hasSelf: false, isWhole: false },
      { at: "10.0.0.2:7400", met: [B], hasSelf: false, isWhole: true },
    ]);
    expect(seedDiscovery.problems.get("later:7400")?.message).toBe("later: no address is known");
  });

  test("treats a dual-stack name as answered when its node listens on only one address family", async () => {
    const { look } = setUp({ "10.0.0.2:7400": B });

    expect(await look("both:7400")).toEqual([{ at: "both:7400", met: [B], hasSelf: false, isWhole: true }]);
  });

  test("dials an address once when several seeds resolve to it", async () => {
    const { look, called } = setUp({ "10.0.0.1:7401": B });

    await look("first:7401", "10.0.0.1:7401");

    expect(called).toEqual(["10.0.0.1:7401"]);
  });

  test("recognises its own address and host name without dialling", async () => {
    const { look, called } = setUp();

    const sights = await look("10.0.0.1:7400", `${hostname()}:7400`);

    expect(sights.map(({ met, hasSelf }) => [met, hasSelf])).toEqual([
      [[], true],
      [[], true],
    ]);
    expect(called).toEqual([]);
  });

  test("does not dial known live members", async () => {
    const live = new Map([["10.0.0.2:7400", introductionOf("b", "g")]]);
    const { look, called } = setUp(
      { "10.0.0.3:7400": introductionOf("c", "g"), "10.0.0.1:7400": undefined },
      { hasCluster: () => true, liveMembers: () => live },
    );

    const [sight] = await look("all:7400");

    expect(sight?.met.map(({ id }) => id)).toEqual(["b", "c"]);
    expect(called).toEqual(["10.0.0.1:7400", "10.0.0.3:7400"]);
  });

  test("reports a refusal only when all seeds refuse this node", async () => {
    const refused = new CacheError("ERR_UNAUTHORIZED", "The secrets of the two sides differ");
    const { look, seedDiscovery } = setUp({}, { meet: () => Promise.reject(refused) });

    await look("10.0.0.2:7400", "10.0.0.3:7400");
    expect(seedDiscovery.refusal).toBe(refused);
    await look("10.0.0.2:7400", "later:7400");
    expect(seedDiscovery.refusal).toBeUndefined();
  });

  test("makes at most 32 calls at a time", async () => {
    const answers: (() => void)[] = [];
    const { seedDiscovery, inputs } = setUp(
      {},
      { meet: () => new Promise((resolve) => answers.push(() => resolve(undefined))) },
    );
    const ended = seedDiscovery.look(Array.from({ length: 40 }, (_, index) => `10.0.1.${index}:7400`));
    await new Promise(setImmediate);
    const first = answers.length;

    while (inputs.length === 0) {
      for (const answer of answers.splice(0)) answer();
      await new Promise(setImmediate);
    }

    await ended;
    expect(first).toBe(32);
  });
});
