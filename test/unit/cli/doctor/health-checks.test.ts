import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import { diagnose, type Sample } from "../../../../src/cli/doctor/health-checks.ts";
import type { MemberStatus, NodeStatus } from "../../../../src/core/status.ts";
import { aStatus } from "../../server/fakes.ts";

const IDS = ["n1", "n2", "n3"] as MemberId[];

function member(id: MemberId, changes: Partial<MemberStatus> = {}): MemberStatus {
  return {
    ...{ id, address: `${id}:7400`, zone: "", weight: 1, liveness: "alive", ringState: "active" },
    ...{ isReachable: true, isSettled: true, slotsOwned: 1, slotsReplicated: 1, share: 1, shareIdeal: 1 },
    ...changes,
  };
}

/** Builds a status sample of three healthy nodes. `changes` overrides status fields by node ID. */
function look(atMs: number, changes: Readonly<Record<string, Partial<NodeStatus>>> = {}, lagMs = 0): Sample {
  const members = IDS.map((id) => member(id));
  const answers = new Map(IDS.map((id) => [id as string, aStatus({ id, members, ...changes[id] })]));
  return { atMs, answers, lagMs: new Map([["n1", lagMs]]) };
}

const seen = (of: (member: MemberStatus) => Partial<MemberStatus>) =>
  IDS.map((id) => member(id, of(member(id))));
const everywhere = (changes: Partial<NodeStatus>) => Object.fromEntries(IDS.map((id) => [id, changes]));
const store = (changes: Partial<NodeStatus["store"]>) => ({
  store: { ...aStatus().store, bytesMax: 1_000, ...changes },
});

describe("diagnose", () => {
  test("returns no findings for a healthy cluster", () => {
    expect(diagnose(look(0), look(5_000))).toEqual([]);
  });

  test("reports CPU throttling between the samples, and not that of the start", () => {
    const cpu = (periodsTotal: number, throttledPeriodsTotal: number) => ({
      n2: { cpu: { quotaCores: 0.25, periodsTotal, throttledPeriodsTotal } },
    });
    const before = look(0, cpu(100, 90));

    expect(diagnose(before, look(5_000, cpu(150, 95)))).toEqual([]);
    expect(diagnose(before, look(5_000, cpu(150, 110)))).toMatchObject([
      {
        degree: "risk",
        what: expect.stringMatching(/n2 is throttled by its CPU quota of 0.25 cores in 40 %/),
      },
    ]);
  });

  test.each<[string, Sample, RegExp]>([
    [
      "an evicted index",
      look(5_000, { n2: store({ persistentCollectionEvictionsTotal: 4 }) }),
      /n2 has evicted collections without a TTL/,
    ],
    [
      "differing eviction policies",
      look(5_000, { n2: store({ eviction: "volatile" }) }),
      /volatile is set only on n2/,
    ],
    ["a nearly full quota", look(5_000, { n2: store({ pinnedBytes: 460 }) }), /n2 has little room left/],
    ["a clock that is off", look(5_000, { n2: { clockSkewMs: -2_000 } }), /clock of n2 is 2.0 s behind/],
    [
      "snapshots that fail",
      look(5_000, { n2: { snapshots: { writtenTotal: 3, failuresTotal: 1, problem: "a full disk" } } }),
      /n2 cannot write snapshots: a full disk/,
    ],
    [
      "a link that works one way",
      look(5_000, { n1: { members: seen(({ id }) => ({ isReachable: id !== "n3" })) } }),
      /n1 cannot reach n3, although n3 reaches it/,
    ],
    [
      "one zone for everything",
      look(5_000, everywhere({ members: seen(() => ({ zone: "east" })) })),
      /all nodes are in one zone, east/,
    ],
    [
      "fewer zones than copies",
      look(5_000, everywhere({ members: seen(({ id }) => ({ zone: id === "n1" ? "a" : "b" })) })),
      /3 copies in 2 zones/,
    ],
    [
      "a node without a zone",
      look(5_000, everywhere({ members: seen(({ id }) => ({ zone: id === "n1" ? "" : id })) })),
      /n1 has no zone/,
    ],
    ["memory that fills up", look(5_000, { n1: store({ bytes: 900 }) }), /n1 will be full in 1 min/],
    [
      "memory that is full",
      look(5_000, { n1: store({ evictionsTotal: 50 }) }),
      /n1 is full: it evicts 10 entries/,
    ],
    [
      "the previous release",
      look(5_000, { n1: { lacking: { "protocol-3": [IDS[1]!] } } }),
      /n2 still runs the previous release/,
    ],
    ["different options", look(5_000, { n1: { replicas: 2 } }), /n1 2, n2 3, n3 3/],
    [
      "different recover modes",
      look(5_000, { n1: { recover: "never" }, n2: { recover: "always" } }),
      /recover modes: n1 never, n2 always, n3 replaced$/,
    ],
    ["two copies", look(5_000, everywhere({ replicas: 2 })), /2 copies, and a write needs both/],
    [
      "one machine for everything",
      look(
        5_000,
        everywhere({ members: seen(({ id }) => ({ address: `a:740${id[1]}`, zone: "machine.a" })) }),
      ),
      /all nodes are on one machine/,
    ],
    ["a busy application", look(5_000, { n1: { busyLoopDelayMs: 20 } }), /delays replication on n1 by 20 ms/],
    ["an event loop that stalls", look(5_000, {}, 900), /n1 stalled for 900 ms/],
    [
      "missing copies",
      look(5_000, { n1: { isSafe: false, verdict: "UNSAFE: 5 slots lack a copy" } }),
      /UNSAFE: 5/,
    ],
    [
      "secrets that lag",
      look(5_000, {
        n1: {
          secrets: { inUse: "a", accepted: ["a"], behind: [{ member: IDS[1]!, difference: "lacks b" }] },
        },
      }),
      /n2 has other secrets: lacks b/,
    ],
  ])("finds %s, and nothing else", (_, now, what) => {
    const findings = diagnose(look(0, { n1: store({ bytes: 800 }) }), now);

    expect(findings.map((finding) => finding.what)).toEqual([expect.stringMatching(what)]);
    expect(findings[0]!.cure).not.toBe("");
  });

  test("finds nodes that are dead, and such as do not answer", () => {
    const members = seen(({ id }) => (id === "n2" ? { liveness: "dead" } : {}));
    const answers = new Map([["n1", aStatus({ members })]]);

    const findings = diagnose(look(0), { atMs: 1, answers, lagMs: new Map() });

    expect(findings.map(({ what }) => what)).toEqual([
      "n2 is dead",
      "n3 (n3:7400) does not report its status",
    ]);
  });
});

describe("diagnose, with several nodes on each machine,", () => {
  const HOSTS = ["a", "a", "b", "c"];
  const findingsWith = (zoneOf: (host: string) => string) => {
    const members = HOSTS.map((host, index) =>
      member(`n${index + 1}` as MemberId, { address: `${host}:740${index}`, zone: zoneOf(host) }),
    );
    const answers = new Map(members.map(({ id }) => [id as string, aStatus({ id, members })]));
    return diagnose(look(0), { atMs: 1, answers, lagMs: new Map() });
  };

  test("gives a cluster without zones the commands that set them", () => {
    expect(findingsWith(() => "")).toMatchObject([
      {
        degree: "risk",
        what: expect.stringContaining("same machine can hold copies of the same key (n1, n2)"),
        commands: HOSTS.map((host, index) => `ringhold member set n${index + 1} --zone machine.${host}`),
      },
    ]);
  });

  test("says nothing if each machine is in one zone", () => {
    expect(findingsWith((host) => `rack-${host}`)).toEqual([]);
  });
});

describe("diagnose, when two of three nodes are dead,", () => {
  const joining = (id: string) => member(id as MemberId, { ringState: "joining" });
  const ring = seen(({ id }) => (id === "n1" ? {} : { liveness: "dead", isReachable: false }));

  test.each<[string, Partial<NodeStatus>, RegExp]>([
    [
      "no replacement",
      { recover: "replaced" },
      /restart them.*only once new nodes take their addresses.*remove n2 --force/,
    ],
    [
      "two new nodes elsewhere",
      { recover: "replaced", members: [...ring, joining("n4"), joining("n5")] },
      /only once new nodes take their addresses/,
    ],
    ["the mode always", { recover: "always" }, /continues without them.*within seconds/],
    ["the mode never", { recover: "never" }, /does not heal by itself.*--recover never/],
  ])("says what happens next with %s, and promises no eviction", (_, changes, cure) => {
    const answers = new Map([["n1", aStatus({ members: ring, isSafe: false, ...changes })]]);

    const [outage, ...others] = diagnose(look(0), { atMs: 1, answers, lagMs: new Map() });

    expect(outage?.what).toMatch(/^UNAVAILABLE: .* all keys, because 2 of 3 nodes are missing \(n2, n3\)/);
    expect(outage?.cure).toMatch(cure);
    expect(others.map((finding) => finding.cure).join()).not.toContain("evict");
  });
});

test("diagnose names only the slow node, and no missing one, although all peers seem slow to that node", () => {
  const slow = (...ids: string[]) => ({
    copiesMin: 3,
    members: seen(({ id }) => (ids.includes(id) ? { slowRoundTripMs: 400 } : {})),
  });
  const now = look(5_000, { n1: slow("n2", "n3"), n2: { ...slow("n1"), isSafe: false }, n3: slow("n1") });

  expect(diagnose(look(0), look(5_000, { n1: slow("n2"), n2: slow(), n3: slow() }))).toEqual([]);
  expect(diagnose(look(0), now)).toMatchObject([
    { what: "n1 is slow: a round trip takes 400 ms" },
    { cure: expect.stringContaining("no node is missing") },
  ]);
});

test.each([
  [-1_000, true, ["wrong"]],
  [21_000, false, ["wrong"]],
  [86_400_000, true, ["risk"]],
  [86_400_000, false, []],
])(
  "diagnose rates a certificate with %i ms left (the node warns: %s) as %j",
  (leftMs, isExpiring, degrees) => {
    const certificates = new Map([["n2", { expiresAt: 1e12, leftMs, isExpiring }]]);

    expect(diagnose(look(0), { ...look(5_000), certificates }).map(({ degree }) => degree)).toEqual(degrees);
  },
);

test("diagnose calls a planned change a risk while it advances, and wrong when it is stuck", () => {
  const change = { ...aStatus().change, phase: "settling", enacted: { entering: [], going: [] } } as const;
  const at = (slotsDone: number) =>
    look(0, everywhere({ isSafe: false, verdict: "DEGRADED: x", change: { ...change, slotsDone } }));

  expect(diagnose(at(1), at(2))).toMatchObject([{ degree: "risk" }]);
  expect(diagnose(at(1), at(1))).toMatchObject([{ degree: "wrong" }]);
});
