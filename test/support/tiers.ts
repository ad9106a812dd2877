// Assigns each test file to its Vitest projects. Its folder and name decide, unless it is listed here.
// `npm test` runs the projects without a prefix. test/README.md describes the tiers.

import { readdirSync, readFileSync } from "node:fs";

/** The tests of real processes that `npm test` runs. */
const QUICK_PROCESSES = files(
  "cli/usage",
  "integration/node-kill",
  "integration/redis-transactions",
  "integration/server",
  "integration/warm-restart",
);

/** Files of one process that take too long for `npm test`. */
const SLOW = files(
  "bench/load",
  "cli/snapshot",
  "cli/typed-settings",
  "client/bulk/scatter-gather",
  "client/near-memory",
  "core/collections/patches",
  "core/liveness/idle-detector",
  "core/liveness/live-cluster-view",
  "core/repair/copy-scheduler",
  "core/repair/slot-copy-job",
  "core/ring/balance",
  "disk/data-folder",
  "docs/api-reference",
  "fuzz/fuzz",
  "hosting/host-machine",
  "io/security/node-certificate",
  "model/search",
  "redis/script-runner",
  "sim/blue-green",
  "sim/ring-change",
  "sim/scenarios",
  "wire/mutation",
);

/** Whole clusters on virtual time outside test/sim. The soak tier also runs them with the real constants. */
const SIMULATED = files("core/node-core", "core/node/faulty-peer-quarantine");

/** Long tests of real processes that mostly wait, or allow for a busy machine. Others run one at a time. */
const SIDE_BY_SIDE = files(
  "cli/cores.long",
  "cli/member-remove.long",
  "cli/security.long",
  "examples/examples.long",
  "integration/cluster-processes.long",
  "integration/embedded.long",
  "integration/full-cache.long",
  "integration/late-snapshots.long",
  "integration/redis-clients.long",
  "integration/redis-databases-differential.long",
  "package/installers.long",
  "package/runtimes.long",
  "redis-suite/compare-events.long",
);

/** Tests that use the default timeout, so that nothing may run beside them. */
const ALONE = files("examples/resilience.long", "integration/availability.long", "integration/manual.long");

const REAL_PROCESSES = /^test\/(?:integration\/|package\/|cli\/(?:commands|node)\.)/;

/** Returns the paths of the test files, by the name of their project. */
export function filesByProject(): ReadonlyMap<string, string[]> {
  const byProject = new Map<string, string[]>();
  for (const path of testFilesIn("test"))
    for (const name of projectsOf(path)) byProject.set(name, [...(byProject.get(name) ?? []), path]);
  return byProject;
}

function projectsOf(path: string): readonly string[] {
  if (path.endsWith(".long.test.ts")) return [longProjectOf(path)];
  if (QUICK_PROCESSES.has(path)) return ["processes"];
  if (REAL_PROCESSES.test(path)) return ["long-integration"];
  if (SIMULATED.has(path)) return ["long-simulated", "soak-core"];
  const source = readFileSync(path, "utf8");
  if (/\bvi\.(?:mock|resetModules)\(/.test(source)) return ["unit-alone"];
  const kind = path.startsWith("test/sim/") ? "simulated" : "unit";
  if (SLOW.has(path)) return [`long-${kind}`];
  return source.includes("/support/budget.ts") ? [kind, `long-${kind}`] : [kind];
}

function longProjectOf(path: string): string {
  if (path.startsWith("test/sim/")) return "long-simulated";
  if (path.startsWith("test/core/")) return "long-core";
  if (path.startsWith("test/upgrade/")) return "long-upgrade";
  if (ALONE.has(path)) return "long-availability";
  return SIDE_BY_SIDE.has(path) ? "long-integration" : "long-processes";
}

/** Leaves out test/adapters, which has its own configuration and hundreds of installed packages. */
function testFilesIn(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return path === "test/adapters" ? [] : testFilesIn(path);
    return path.endsWith(".test.ts") ? [path] : [];
  });
}

function files(...names: readonly string[]): ReadonlySet<string> {
  return new Set(names.map((name) => `test/${name}.test.ts`));
}
