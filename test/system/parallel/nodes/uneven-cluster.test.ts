// What the log and the commands say about a cluster with a small node, and about keys with braces.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type Cache, connect } from "../../../../src/index.ts";
import { type RunningServer, startServer } from "../../../../src/server/node.ts";
import { ringhold } from "../../../support/run-command.ts";

const nodes: RunningServer[] = [];
const log: string[] = [];
let cache: Cache;

async function start(name: string, memory: string): Promise<void> {
  const note = (facts: object, text: string) => void log.push(`${name} ${text} ${JSON.stringify(facts)}`);
  const logger = { debug: () => {}, info: note, warn: note, error: note };
  const join = nodes.map(({ address }) => address);
  nodes.push(await startServer({ name, memory, logger, join, listen: "127.0.0.1:0" }));
}

async function run(...words: string[]): Promise<string> {
  return (await ringhold([...words, "--server", nodes[0]!.url])).stdout;
}

/** Writes in small batches, because all nodes share this process's event loop. */
async function fill(target: Cache, entries: readonly (readonly [string, unknown])[]): Promise<void> {
  for (let from = 0; from < entries.length; from += 25) await target.setMany(entries.slice(from, from + 25));
}

beforeAll(async () => {
  await start("n1", "64mb");
  await Promise.all([start("n2", "64mb"), start("n3", "64mb")]);
  await start("small", "8mb");
  cache = await connect(nodes[0]!.url, { timeout: 10_000 });
}, 90_000);

afterAll(async () => {
  await cache.close();
  await Promise.all(nodes.map((node) => node.stop()));
}, 60_000);

test("each node warns once when a node with little memory joins", async () => {
  const isWarning = (line: string) => /capacity falls from 64.*limited by small/.test(line);

  await vi.waitFor(() => expect(log.filter(isWarning)).toHaveLength(4));
  expect(log.filter((line) => line.includes("planned ring"))).toHaveLength(4);
});

test("status, ring and doctor report the same capacity, and name the small node", async () => {
  const { capacity } = nodes[0]!.status();
  const size = `${(capacity!.bytes / 2 ** 20).toFixed(1)} MiB`;

  expect(JSON.parse(await run("ring", "--json")).capacity).toEqual(capacity);
  expect(await run("status")).toContain(`capacity ${size} (small fills first`);
  expect(await run("doctor", "--for", "1ms")).toContain(`small limits the capacity to ${size}`);
});

test("the log and doctor report keys that share a slot, until a prefix with {} spreads them", async () => {
  const entries = Array.from(
    { length: 1_000 },
    (_, page) => [JSON.stringify({ where: { active: true }, page }), page] as const,
  );

  await fill(cache.view("products:"), entries);
  await vi.waitFor(async () =>
    expect(await run("doctor", "--for", "1ms")).toMatch(
      /unbalances .* 1,000 keys .*products:\{.*\n.*products\{\}:/,
    ),
  );
  expect(log.join("\n")).toMatch(/one slot unbalances the cluster.*products\{\}:/);
  expect(log.join("\n")).not.toContain("where");

  await cache.clear();
  await fill(cache.view("products{}:"), entries);
  await vi.waitFor(async () => expect(await run("doctor", "--for", "1ms")).not.toContain("unbalances"));
  for (const node of nodes) expect(node.status().store.entries).toBeGreaterThan(600);
}, 60_000);

test("member remove --dry-run says what will not fit on the remaining nodes", async () => {
  const dryRun = () => run("member", "remove", "n3", "--dry-run");
  expect(await dryRun()).toContain("nothing is lost");

  await fill(
    cache,
    Array.from({ length: 850 }, (_, index) => [`large:${index}`, new Uint8Array(10_000)] as const),
  );

  await vi.waitFor(async () =>
    expect(await dryRun()).toMatch(/loss +about \d+ keys do not fit .*small needs/),
  );

  await cache.deleteMany(Array.from({ length: 300 }, (_, index) => `large:${2 * index}`));
  await vi.waitFor(async () => expect(await dryRun()).toContain("nothing is lost"));
}, 60_000);
