// Programs with embedded nodes crash, restart and are replaced under load. Dead members are evicted only
// after 30 minutes here, so a program that had to wait for an eviction would time out.
//
// @module-tag soak

import { afterEach, expect, test } from "vitest";
import { LoadGenerator } from "../../../src/benchmarks/traffic/load-generator.ts";
import { type Cache, connect } from "../../../src/index.ts";
import { findFreePorts } from "../../../src/local/free-port.ts";
import { waitFor } from "../../../src/local/wait.ts";
import { Program } from "../../support/program.ts";

const caches: Cache[] = [];
afterEach(async () => {
  await Promise.all(caches.splice(0).map((cache) => cache.close()));
  await Program.endAll();
});

const PATIENCE = { deadGrace: "30m", readyTimeout: "2m" } as const;

const addressOf = (port: number) => `127.0.0.1:${port}`;

async function loadOn(ports: readonly number[]): Promise<LoadGenerator> {
  const cache = await connect({ seeds: ports.map(addressOf) }, { timeout: 20_000 });
  caches.push(cache);
  const load = new LoadGenerator(cache, { rate: 200, keys: 500, callers: 16 });
  await load.fill();
  load.start();
  return load;
}

/** Resolves once any node reports that every key is fully replicated again. */
async function untilSafe(ports: readonly number[]): Promise<void> {
  const isSafe = (port: number) =>
    fetch(`http://${addressOf(port)}/safez`).then(
      ({ ok }) => ok,
      () => undefined,
    );
  await waitFor(
    async () => {
      const answers = await Promise.all(ports.map(isSafe));
      return answers.includes(true) && !answers.includes(false);
    },
    { what: "every key to have all its copies", timeoutMs: 300_000 },
  );
}

test("a program that crashed or was stopped is in the cluster again as soon as it is started", async () => {
  const ports = await findFreePorts(3);
  const optionsOf = (port: number) => {
    const others = ports.filter((other) => other !== port).map(addressOf);
    return { listen: addressOf(port), join: others, ...PATIENCE };
  };
  const first = new Program({ listen: addressOf(ports[0]!), ...PATIENCE });
  const { id } = await first.ready();
  const programs = [first, ...ports.slice(1).map((port) => new Program(optionsOf(port)))];
  await Promise.all(programs.map((program) => program.ready()));
  await untilSafe(ports);
  const load = await loadOn(ports);

  for (const [index, port] of ports.entries()) {
    await programs[index]!.end(index === 1 ? "SIGTERM" : "SIGKILL");
    const again = new Program(optionsOf(port));
    expect(await again.ready()).toMatchObject(index === 0 ? { id } : {});
    await untilSafe(ports);
  }

  await load.stop();
  expect(await load.verify()).toMatchObject({ lost: 0, phantoms: 0 });
});

test("all programs are replaced by others, each with another name and address, as soon as the cluster is safe", async () => {
  const ports = await findFreePorts(6);
  const start = (index: number, join: readonly number[]) =>
    new Program({
      name: `program-${index}`,
      listen: addressOf(ports[index]!),
      join: join.map(addressOf),
      ...PATIENCE,
    });
  const programs = [start(0, [])];
  await programs[0]!.ready();
  programs.push(start(1, ports.slice(0, 1)), start(2, ports.slice(0, 1)));
  await Promise.all(programs.map((program) => program.ready()));
  await untilSafe(ports.slice(0, 3));
  const load = await loadOn(ports);

  for (const [index, old] of programs.entries()) {
    await old.end(index === 1 ? "SIGKILL" : "SIGTERM");
    await start(index + 3, ports.slice(index + 1, index + 3)).ready();
    await untilSafe(ports.slice(index + 1, index + 4));
  }

  await load.stop();
  expect(await load.verify()).toMatchObject({ lost: 0, phantoms: 0 });
});
