// Rotates the cluster secret under load, by editing each node's file in three steps: install, use, remove.
// Also tests a node that is one step behind.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, describe, expect, test, vi } from "vitest";
import {
  type Cache,
  CacheError,
  connect,
  type EmbeddedNode,
  type NodeEvent,
  startNode,
} from "../../../src/index.ts";
import { fingerprint } from "../../../src/io/security/auth-proofs.ts";
import { RawRedis } from "../../support/raw-redis.ts";

const OLD = "the old secret of the cluster";
const NEW = "the new secret of the cluster";
const NAMES = ["n1", "n2", "n3"] as const;
const CALLERS = 8;

const folder = mkdtempSync(join(tmpdir(), "ringhold-rotation-"));
const open: { close(): unknown }[] = [];
const nodes: EmbeddedNode[] = [];
const events: NodeEvent[] = [];
afterEach(async () => {
  await Promise.all(open.splice(0).map((item) => item.close()));
  await Promise.all(nodes.splice(0).map((node) => node.stop()));
  events.length = 0;
});
afterAll(() => rmSync(folder, { recursive: true }));

function write(name: string, ...secrets: string[]): void {
  writeFileSync(join(folder, name), `# ${name}\n${secrets.join("\n")}\n`);
}

async function startAll(): Promise<void> {
  for (const name of NAMES) {
    write(name, OLD);
    const founder = nodes[0]?.url;
    const node = await startNode({
      ...{
        name,
        listen: "127.0.0.1:0",
        redis: "127.0.0.1:0",
        memory: "32mb",
        secretFile: join(folder, name),
      },
      ...(founder === undefined ? {} : { join: founder }),
      onEvent: (event) => events.push(event),
    });
    nodes.push(node);
  }
  await vi.waitFor(() => expect(nodes.every((node) => node.status().isSafe)).toBe(true), { timeout: 20_000 });
  events.length = 0;
}

/** Returns the members that any node reports as lagging in the secret rotation. */
function behind(): string[] {
  const said = nodes.flatMap((node) =>
    node.status().secrets!.behind.map(({ member, difference }) => `${member} ${difference}`),
  );
  return [...new Set(said)].sort();
}

function allAccept(...secrets: string[]): void {
  for (const node of nodes) expect(node.status().secrets!.accepted).toEqual(secrets.map(fingerprint));
}

async function untilAllAccept(...secrets: string[]): Promise<void> {
  await vi.waitFor(
    () => {
      allAccept(...secrets);
      expect(behind()).toEqual([]);
    },
    { timeout: 10_000 },
  );
}

/**
 * Starts closed-loop callers, each making one call at a time. A fixed rate could overload this process, which
 * also runs three nodes, and the nodes would then shed load.
 */
function drive(cache: Cache): { stop(callsMin?: number): Promise<readonly string[]> } {
  let [calls, isStopped] = [0, false];
  const failures: string[] = [];
  const callers = Array.from({ length: CALLERS }, async () => {
    while (!isStopped && failures.length === 0) {
      const key = `k${calls % 500}`;
      const call: Promise<unknown> = calls++ % 2 === 0 ? cache.set(key, calls) : cache.get(key);
      await call.catch((error: unknown) => failures.push(String(error)));
    }
  });
  return {
    async stop(callsMin = 0) {
      await vi.waitFor(() => expect(failures.length > 0 || calls > callsMin).toBe(true));
      isStopped = true;
      await Promise.all(callers);
      return failures;
    },
  };
}

const codeOf = (attempt: Promise<Cache>) =>
  attempt.then(
    (cache) => cache.close().then(() => "accepted"),
    (error: unknown) => (error instanceof CacheError ? error.code : String(error)),
  );

describe("The cluster's secret", () => {
  test("is changed in three steps under load without a failed call or a false death, and the old one is of no use afterwards", async () => {
    await startAll();
    const holder = await connect(nodes[0]!.url, { secret: () => [NEW, OLD], timeout: 5_000 });
    const redis = await RawRedis.open(nodes[1]!.redisAddress!);
    open.push(holder, redis);
    await redis.ask(`auth "${OLD}"`);
    const load = drive(holder);

    for (const name of NAMES) write(name, OLD, NEW);
    await untilAllAccept(OLD, NEW);
    for (const name of NAMES) write(name, NEW, OLD);
    await untilAllAccept(NEW, OLD);
    expect(await codeOf(connect(nodes[2]!.url, { secret: OLD }))).toBe("accepted");
    for (const name of NAMES) write(name, NEW);
    await untilAllAccept(NEW);
    // The node closes connections that authenticated with the old secret.
    expect(await redis.reply()).toBe("");
    expect(await codeOf(connect(nodes[0]!.url, { secret: OLD }))).toBe("ERR_UNAUTHORIZED");
    expect(await codeOf(connect(nodes[1]!.url, { secret: NEW }))).toBe("accepted");
    // The nodes have also reconnected to each other.
    await vi.waitFor(() => expect(nodes.every((node) => node.status().isSafe)).toBe(true));
    const failures = await load.stop(1_000);

    expect(failures).toEqual([]);
    expect(events.filter((event) => event.type === "memberLiveness" && event.liveness === "dead")).toEqual(
      [],
    );
  });

  test("names the node that lags a step, while everything goes on", { tags: "soak" }, async () => {
    await startAll();
    const holder = await connect(nodes[0]!.url, { secret: () => [NEW, OLD], timeout: 5_000 });
    open.push(holder);
    const load = drive(holder);

    for (const name of ["n1", "n2"]) write(name, OLD, NEW);
    await vi.waitFor(() => expect(behind()).toEqual([`n3 does not accept ${fingerprint(NEW)}`]), {
      timeout: 10_000,
    });
    for (const name of ["n1", "n2"]) write(name, NEW, OLD);
    await vi.waitFor(() => expect(nodes[0]!.status().secrets!.inUse).toBe(fingerprint(NEW)), {
      timeout: 10_000,
    });
    // The lagging node still accepts connections, because both sides know the old secret.
    expect(await codeOf(connect(nodes[2]!.url, { secret: [NEW, OLD] }))).toBe("accepted");
    write("n3", NEW, OLD);
    await untilAllAccept(NEW, OLD);
    writeFileSync(join(folder, "n3"), "short\n");
    write("n1", NEW);
    await vi.waitFor(() => expect(nodes[0]!.status().secrets!.accepted).toHaveLength(1), { timeout: 10_000 });
    expect(nodes[2]!.status().secrets!.accepted).toEqual([NEW, OLD].map(fingerprint));
    const failures = await load.stop();

    expect(failures).toEqual([]);
    expect(events.filter((event) => event.type === "memberLiveness" && event.liveness === "dead")).toEqual(
      [],
    );
  });
});
