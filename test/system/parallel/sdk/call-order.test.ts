// The order of one client's calls on real nodes. `SEED=7 ROUNDS=50 npx vitest run sdk/call-order` tries more.

import { setTimeout as sleep } from "node:timers/promises";
import { afterEach, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { connect } from "../../../../src/index.ts";
import { runProgram } from "../../../support/call-order-model.ts";
import { start, startThree, stopNodes } from "../../../support/redis-nodes.ts";

const FIRST_SEED = Number(process.env.SEED ?? 1);
const ROUNDS = Number(process.env.ROUNDS ?? 4);

afterEach(stopNodes);

test.each([
  ["one node", async () => [await start()], "quorum"],
  ["three nodes", startThree, "quorum"],
  ["three nodes with async writes", startThree, "async"],
] as const)("unawaited calls give the results of a plain map on %s", async (_, startNodes, write) => {
  const [node] = await startNodes();
  // Other test files load the machine.
  await using cache = await connect(node!.url, { timeout: 60_000, write });

  for (let seed = FIRST_SEED; seed < FIRST_SEED + ROUNDS; seed++) {
    const prng = new Prng(seed);
    const options = {
      callCount: 1_000,
      bulkSize: 3_000,
      near: seed % 4 === 0,
      pause: () => sleep(prng.below(3)),
    };

    expect(await runProgram(cache, prng, options), `seed ${seed}`).toEqual([]);
  }
});
