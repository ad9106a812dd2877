// Nodes whose ring parameters a seed refuses: when they may found a cluster of their own.

import { expect, type TestContext, test, vi } from "vitest";
import { openServer, type RunningServer } from "../../../../src/server/node.ts";
import type { NodeOptions } from "../../../../src/server/options.ts";
import { newAddresses } from "../../../support/application.ts";

/** Starts a seed with three replicas, and then the other two seeds with two. Returns those. */
async function startBeside(context: TestContext, hasCluster: boolean): Promise<RunningServer[]> {
  const join = await newAddresses(3);
  const open = async (options: NodeOptions): Promise<RunningServer> => {
    const node = await openServer({ ...options, stopTimeout: 0 });
    context.onTestFinished(() => node.stop());
    return node;
  };
  await open({ listen: join[0], join: hasCluster ? [] : join });
  return Promise.all(join.slice(1).map((listen) => open({ listen, join, replicas: 2 })));
}

test("Most seeds found a cluster beside a seed that refuses them, unless that seed has one", async (context) => {
  const refused = await startBeside(context, true);
  await vi.waitUntil(() => refused.every((node) => node.seedErrors().size === 2), 30_000);

  // These start later, so the refused nodes have had as much time when they are ready.
  await Promise.all((await startBeside(context, false)).map(({ ready }) => ready));

  expect(refused.map((node) => node.status().genesisId)).toEqual(["", ""]);
});
