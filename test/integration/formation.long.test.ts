// Programs that are all configured alike, as instances of one deployment are: they found their cluster
// together, and again after all of them were killed.
//
// @module-tag soak

import { afterEach, expect, test, vi } from "vitest";
import { connect } from "../../src/index.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { waitFor } from "../../src/local/wait.ts";
import { Program } from "../support/program.ts";

afterEach(() => Program.endAll());

interface Status {
  readonly genesisId: string;
  readonly isSafe: boolean;
  readonly members: readonly { readonly ringState: string; readonly liveness: string }[];
}

const addressOf = (port: number) => `127.0.0.1:${port}`;

/** Each is told all addresses, its own included. */
function startAlike(ports: readonly number[], which = ports): Program[] {
  const join = ports.map(addressOf);
  return which.map((port) => new Program({ listen: addressOf(port), join, logLevel: "info" }));
}

async function statusOf(port: number): Promise<Status> {
  const answer = await fetch(`http://${addressOf(port)}/status`);
  return (await answer.json()) as Status;
}

/** The one cluster that all are in. @throws {Error} when they are in several */
async function clusterOf(ports: readonly number[]): Promise<string> {
  const statuses = () => Promise.all(ports.map(statusOf));
  const ids = new Set((await statuses()).map(({ genesisId }) => genesisId));
  if (ids.size !== 1) throw new Error(`They are in ${ids.size} clusters`);
  // The others hear a moment later that the last one is active.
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
  // A minority comes first, and waits: the others may be merely cut off.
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

  // The founder has the lowest address: the one that would found a cluster again.
  for (const index of [0, 1]) await programs[index]!.end("SIGKILL");
  const again = startAlike(ports, ports.slice(0, 2));
  await Promise.all(again.map((program) => program.ready()));

  expect(await clusterOf(ports)).toBe(first);
});
