// Real nodes, clients and commands with a secret, behind relays that read and change their frames.

import { expect, type TestContext, test, vi } from "vitest";
import { connect, startNode } from "../../../../src/index.ts";
import { newAddresses } from "../../../support/application.ts";
import { FRAME_FAULTS, type FrameChange, frameRelay } from "../../../support/frame-relay.ts";
import { recordingRelay } from "../../../support/recording-relay.ts";
import { ringhold } from "../../../support/run-command.ts";

const secret = "a secret of sixteen bytes";
const PATIENCE = { timeout: 60_000, interval: 100 };

async function startRelayed(context: TestContext, count: number) {
  const addresses = await newAddresses(count);
  const relays = await Promise.all(addresses.map((address) => frameRelay(context, address)));
  const join = relays.map(({ address }) => address);
  const nodes = await Promise.all(
    addresses.map((listen, index) =>
      startNode({ listen, advertise: join[index]!, join, secret, logLevel: "silent", stopTimeout: 0 }),
    ),
  );
  context.onTestFinished(async () => void (await Promise.all(nodes.map((node) => node.stop()))));
  return { nodes, relays, join };
}

test("Three nodes close the links whose frames a relay alters, and count each increment once", async (context) => {
  const { nodes, relays, join } = await startRelayed(context, 3);
  const untilSafe = () => vi.waitUntil(() => nodes.every((node) => node.status().isSafe), PATIENCE);
  const cache = await connect(join.join(), { secret, timeout: 30_000 });
  context.onTestFinished(() => cache.close());
  const closedCount = () => relays.reduce((sum, relay) => sum + relay.closedCount, 0);
  let count = 0;

  for (const target of ["/client", "/peer"]) {
    for (const fault of Object.values<() => FrameChange>(FRAME_FAULTS)) {
      await untilSafe();
      const before = closedCount();
      for (const relay of relays) {
        const change = fault();
        relay.change = (frame, place) =>
          place.path === target && place.from === "dialer" && place.index > 1 && closedCount() === before
            ? change(frame, place)
            : [frame];
      }
      while (closedCount() === before) expect(await cache.increment("private")).toBe(++count);
    }
  }

  expect(await cache.get("private", { read: "quorum" })).toBe(count);
  expect(Buffer.concat(relays.flatMap(({ frames }) => frames)).includes("private")).toBe(false);
});

test("ringhold status sends no HTTP request when its link is refused on the way", async (context) => {
  const { relays } = await startRelayed(context, 1);
  relays[0]!.change = (frame, { index }) => [index === 1 ? frame.subarray(1) : frame];
  const outer = await recordingRelay(context, relays[0]!.address);

  const result = await ringhold(["status", "--server", outer.address], { env: { RINGHOLD_SECRET: secret } });

  expect(result.code).not.toBe(0);
  expect(outer.sent().match(/GET \S+/g)).toEqual(["GET /client"]);
});
