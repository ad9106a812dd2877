// `npm run demo` starts five nodes with 50,000 keys under a mixed load, kills one node and adds another. It
// then checks every key against the acknowledged writes, and exits with 0 only if no call failed and no write
// was lost. `--safety-only` tolerates failed calls, which a busy machine can cause.

import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs, styleText } from "node:util";
import { messageOf } from "../src/base/errors.ts";
import { formatCount, renderLabelledValues } from "../src/base/text/text-table.ts";
import { drive } from "../src/benchmarks/load/load-driver.ts";
import { LoadGenerator, type LoadResult, type Verdict } from "../src/benchmarks/traffic/load-generator.ts";
import { type MovedKeys, movedByJoin } from "../src/benchmarks/traffic/moved-keys.ts";
import { formatMs, loadReportRows, movedKeysRow } from "../src/benchmarks/traffic/report.ts";
import type { Cache } from "../src/index.ts";
import { endWithNpmScript } from "../src/local/parent-exit.ts";
import { startCluster, type TestCluster } from "../src/testing/index.ts";
import { loadTarget } from "./load-target.ts";

const NODES = 5;
const KEYS = 50_000;
const RATE_MAX = 2_000;
/** The machine's speed is measured with few callers: many would form batches that the load does not have. */
const PROBE_CALLERS = 4;
const PROBE_MS = 2_000;
/** The share of the measured rate that the load uses. The rest is for the new node and for copying. */
const RATE_SHARE = 0.25;
const VICTIM = "node-3";
/**
 * How long a dead node stays in the ring. It is shorter than the default of a minute, so that the demo can
 * show the node's data being replicated again.
 */
const DEAD_GRACE = "6s";
/** The client's default timeout. */
const CALL_TIMEOUT_MS = 1_000;
/** How long the load runs on the healthy cluster before a node is killed. */
const CALM_MS = 2_000;

/** The keys that the join moved, and the longest caller stalls after the kill and during rebalancing. */
interface Seen {
  readonly moved: MovedKeys;
  readonly killSilenceMs: number;
  readonly moveSilenceMs: number;
}

interface DemoResult extends Seen {
  readonly load: LoadResult;
  readonly verdict: Verdict;
}

const startMs = performance.now();

async function runDemo(): Promise<boolean> {
  const { values } = parseArgs({ options: { "safety-only": { type: "boolean", default: false } } });
  say(`starting ${NODES} nodes, each a process of its own`);
  const result = await runStory();
  const isServed = result.load.failed === 0;
  const isSafe = result.verdict.lost === 0 && result.verdict.phantoms === 0 && result.load.staleReads === 0;
  const isGood = isSafe && (isServed || values["safety-only"]);
  const facts = [
    ...loadReportRows(result.load, result.verdict),
    ["  until the dead node was known", formatMs(result.killSilenceMs)],
    ["  while its copies were made anew", formatMs(result.moveSilenceMs)],
    movedKeysRow(result.moved),
  ] as const;
  process.stdout.write(`\n${renderLabelledValues(facts).join("\n")}\n\n`);
  for (const line of [...result.load.failures, ...result.load.staleExamples, ...result.verdict.examples])
    process.stdout.write(`  ${line}\n`);
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
  process.stdout.write(
    isGood
      ? `${styleText("green", isServed ? "No call failed and nothing was lost." : "Nothing was lost.")} (${seconds} s)\n`
      : `${styleText("red", "Something broke: see above.")} (${seconds} s)\n`,
  );
  return isGood;
}

async function runStory(): Promise<DemoResult> {
  await using cluster = await startCluster({ nodes: NODES, node: { deadGrace: DEAD_GRACE }, relays: false });
  const cache = await cluster.connect({ timeout: CALL_TIMEOUT_MS });
  say(`${NODES} nodes up; to watch them: npx ringhold status --watch --server ${cluster.url}`);
  const measured = await measureRate(cache);
  const rate = Math.min(RATE_MAX, 10 * Math.max(1, Math.round((RATE_SHARE * measured) / 10)));
  say(`${PROBE_CALLERS} callers make ${formatCount(measured)} calls a second on this machine`);
  const load = new LoadGenerator(loadTarget(cache), { keys: KEYS, rate });
  const fillMs = await timed(() => load.fill());
  say(
    `${formatCount(KEYS)} keys of 100 bytes written, three copies each, in ${(fillMs / 1000).toFixed(1)} s`,
  );

  load.start();
  say(
    `load: ${formatCount(rate)} calls a second (70 % get, 25 % set, 5 % increment and delete), default timeout`,
  );
  try {
    const seen = await hurtAndMend(cluster, load);
    const result = await load.stop();
    say("load stopped; comparing every key with what was acknowledged");
    return { load: result, verdict: await load.verify(), ...seen };
  } finally {
    await load.stop();
  }
}

/** Returns how many calls a second succeed when a few callers set and get back to back. */
async function measureRate(cache: Cache): Promise<number> {
  const make = (index: number): Promise<unknown> =>
    index % 4 === 0 ? cache.set(`probe:${index % 99}`, index, "1s") : cache.get(`probe:${index % 99}`);
  const { operations } = await drive({ ms: PROBE_MS, callers: PROBE_CALLERS, make });
  return Math.round((1_000 * operations) / PROBE_MS);
}

async function hurtAndMend(cluster: TestCluster, load: LoadGenerator): Promise<Seen> {
  await sleep(CALM_MS);

  load.takeLongestStallMs();
  await cluster.kill(VICTIM);
  say(styleText("red", `killed ${VICTIM} with SIGKILL`));
  const deadMs = await timed(() => cluster.untilDead(VICTIM));
  say(`the other nodes agree that ${VICTIM} is dead, after ${(deadMs / 1000).toFixed(1)} s`);

  const killSilenceMs = load.takeLongestStallMs();

  const addMs = await timed(() => cluster.add());
  const newcomer = cluster.names.at(-1)!;
  const moved = await movedByJoin(await cluster.status(newcomer), newcomer);
  say(styleText("green", `added ${newcomer}, in the ring after ${(addMs / 1000).toFixed(1)} s`));

  const safeMs = await timed(() => cluster.untilSafe({ timeout: 40_000 }));
  say(`every key has all its copies again, after another ${(safeMs / 1000).toFixed(1)} s`);
  return { moved, killSilenceMs, moveSilenceMs: load.takeLongestStallMs() };
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const sinceMs = performance.now();
  await work();
  return performance.now() - sinceMs;
}

function say(text: string): void {
  const seconds = ((performance.now() - startMs) / 1000).toFixed(1).padStart(5);
  process.stdout.write(`${styleText("dim", `${seconds} s`)}  ${text}\n`);
}

endWithNpmScript("demo");
try {
  process.exitCode = (await runDemo()) ? 0 : 1;
} catch (error) {
  process.stderr.write(`The demo could not go on: ${messageOf(error)}\n`);
  process.exitCode = 1;
}
