import { expect, onTestFinished, test, vi } from "vitest";
import { startNode } from "../../../src/index.ts";
import { BUILD } from "../../../src/server/observability/build-version.ts";

test("status reports each member's build while that member is reachable", async () => {
  const options = { listen: "127.0.0.1:0", memory: "64mb" };
  const first = await startNode({ ...options, name: "n1" });
  onTestFinished(() => first.stop());
  const second = await startNode({ ...options, name: "n2", join: new URL(first.url).host });
  onTestFinished(() => second.stop());
  const builds = () => first.status().members.map(({ build }) => build);

  await vi.waitFor(() => expect(builds()).toEqual([BUILD, BUILD]));
  await second.stop();

  await vi.waitFor(() => expect(builds()).toEqual([BUILD, undefined]));
});
