// The pause between the steps of a ring change. Replicas can decide a retry across only one ring change, and
// the member that commits the steps does not see the writes of other replicas.

import { expect, test } from "vitest";
import { loadHashes } from "../../../src/io/hashes.ts";
import { RaceCluster } from "./cluster.ts";
import { Explorer } from "./explorer.ts";

const hashes = await loadHashes();
const SETTING = { write: "all", replicas: 3, ahead: "r1", seed: 3 } as const;

test("A join takes its steps 500 ms apart when the member that commits them has stored no write", async () => {
  const cluster = await RaceCluster.start(SETTING, { hashes });
  const { world } = cluster;
  const committedMs: number[] = [];
  world.onEvent = ({ id }, { type }) => {
    if (id === "n1" && type === "ringChanged") committedMs.push(world.nowMs);
  };

  world.startNode("n9");
  await cluster.wait(2_000);

  expect(committedMs).toHaveLength(2);
  expect(committedMs[1]! - committedMs[0]!).toBeGreaterThanOrEqual(499);
});

test("A conditional set succeeds when a load placeholder overtakes it during a join in steps", async () => {
  const fault = await new Explorer({ hashes }).explore(
    {
      ...SETTING,
      kind: "sortedSet",
      calls: ["set keepTtl", "getOrSetMany"],
      start: "absent",
      at: ["out", "out"],
      event: { kind: "join", step: 1 },
    },
    1,
  );

  expect(fault?.fault).toBeUndefined();
});
