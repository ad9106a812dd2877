// Tests programs with identical configuration, like the instances of one deployment. They must form a single
// cluster, and do so again after all of them were killed.
//
// @module-tag soak

import { afterEach, expect, test, vi } from "vitest";
import { connect } from "../../../src/index.ts";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { Program } from "../../support/program.ts";

afterEach(() => Program.endAll());

interface Status {
  readonly genesisId: string;
  readonly isSafe: boolean;
  readonly members: readonly { readonly ringState: string; readonly liveness: string }[];
}

const addressOf = (port: number) => `127.0.0.1:${port}`;

/** Starts a program on each port in `which`. Each gets all addresses as seeds, including its own. */
function startAlike(ports: readonly number[], which = ports): Program[] {
  const join = ports.map(addressOf);
  return which.map((port) => new Program({ listen: addressOf(port), join, logLevel: "info" }));
}

async function statusOf(port: number): Promise<Status> {
  const answer = await fetch(`http://${addressOf(port)}/status`);
  return (await answer.json()) as Status;
}

/** Returns the ID of the cluster that all nodes belong to. @throws {Error} if they are in several clusters */
async function clusterOf(ports: readonly number[]): Promise<string> {
  const statuses = () => Promise.all(ports.map(statusOf));
  const ids = new Set((await statuses()).map(({ genesisId }) => genesisId));
  if (ids.size !== 1) throw new Error(`They are in ${ids.size} clusters`);
  // The other nodes learn a little later that the last node has become active.
  await vi.waitFor(async () => {
    for (const { members } of await statuses())
      expect(members.filter(({ ringState }) => ringState === "active")).toHaveLength(ports.length);
  });
  return [...ids][0]!;
}

test("programs that are told to join each other found one cluster, and one more after all were killed", async () => {
  const ports = await findFreePorts(3);
  const programs = startAlike(ports);
  await Promise.all(programs.map((program) => program.ready()));
  const first = await clusterOf(ports);

  await Promise.all(programs.map((program) => program.end("SIGKILL")));
  // One node of three starts first. It must wait, because the others might only be unreachable.
  const [early] = startAlike(ports, ports.slice(0, 1));
  await waitFor(() => early!.output.includes("waiting for these nodes"), {
    what: "the first to say that it waits",
  });
  expect((await statusOf(ports[0]!)).genesisId).toBe("");
  const late = startAlike(ports, ports.slice(1));
  await Promise.all([early!, ...late].map((program) => program.ready()));

  expect(await clusterOf(ports)).not.toBe(first);
  await using cache = await connect({ seeds: ports.map(addressOf) });
  await cache.set("k", 1);
  expect(await cache.get("k")).toBe(1);
});

test("a program that is killed comes back into the cluster of the others, which still have the old ring", async () => {
  const ports = await findFreePorts(3);
  const programs = startAlike(ports);
  await Promise.all(programs.map((program) => program.ready()));
  const first = await clusterOf(ports);

  // Kill two nodes, including the one with the lowest address, which would be the one to found a new cluster.
  for (const index of [0, 1]) await programs[index]!.end("SIGKILL");
  const again = startAlike(ports, ports.slice(0, 2));
  await Promise.all(again.map((program) => program.ready()));

  expect(await clusterOf(ports)).toBe(first);
});
