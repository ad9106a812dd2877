// Tests locks and leader election on real nodes in this process. Some lock holders are separate processes.

import { spawn } from "node:child_process";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { LockState } from "../../../../src/client/features/locks/lock-state.ts";
import { type Cache, connect, type EmbeddedNode } from "../../../../src/index.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { ROOT } from "../../../support/ensure-built.ts";
import { dial, startThree, stopNodes } from "../../../support/redis-nodes.ts";

let nodes: readonly EmbeddedNode[];
let one: Cache;
let other: Cache;

beforeAll(async () => {
  nodes = await startThree();
  one = await connect(nodes[0]!.url, { timeout: 5_000 });
  other = await connect(nodes[1]!.url, { timeout: 5_000 });
});

afterAll(async () => {
  await Promise.all([one?.close(), other?.close()]);
  await stopNodes();
});

describe("cache.lock", () => {
  test.each(["", "jobs:"])("stays held and renewed through clear() of the prefix '%s'", async (prefix) => {
    const [mine, theirs] = prefix === "" ? [one, other] : [one.view(prefix), other.view(prefix)];
    const lock = await mine.lock("cleared", { lease: "6s" });
    const { version } = (await mine.getEntry("lock:cleared"))!;
    await mine.set("value", 1);

    await theirs.clear();

    expect(await mine.get("value")).toBeUndefined();
    await expect(theirs.lock("cleared")).rejects.toMatchObject({ code: "ERR_LOCKED" });
    const isRenewed = async () => (await mine.getEntry("lock:cleared"))!.version > version;
    await waitFor(isRenewed, { what: "a renewal", timeoutMs: 10_000 });
    expect(lock.signal.aborted).toBe(false);
    await theirs.clear();
    await lock.release();
    await theirs.clear();
    await (await theirs.lock("cleared")).release();
  });

  test.each(["flushall", "flushdb"])("stays held through %s", async (command) => {
    await using _lock = await one.lock(command);

    expect(await (await dial(nodes[2]!)).ask(command)).toBe("+OK\r\n");

    await expect(other.lock(command)).rejects.toMatchObject({ code: "ERR_LOCKED" });
  });

  test("is had by one at a time, and its tokens rise", async () => {
    let inside = 0;
    let most = 0;
    const tokens: number[] = [];

    await Promise.all(
      Array.from({ length: 20 }, async (_, index) => {
        await using lock = await [one, other][index % 2]!.lock("shared", { wait: "50s" });
        most = Math.max(most, ++inside);
        tokens.push(lock.token);
        await one.get("anything");
        inside--;
      }),
    );

    expect(most).toBe(1);
    expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b));
    expect(await one.getEntry("lock:shared")).toBeUndefined();
  });

  test("rejects with ERR_LOCKED when another caller holds the lock for longer than wait", async () => {
    await using lock = await one.lock("kept");

    await expect(other.lock("kept")).rejects.toMatchObject({ code: "ERR_LOCKED", details: { name: "kept" } });
    await expect(other.lock("kept", { wait: 50 })).rejects.toMatchObject({ code: "ERR_LOCKED" });

    expect(lock.signal.aborted).toBe(false);
  });

  test("goes to those who wait in the order in which they came", async () => {
    const first = await one.lock("queue");
    const order: number[] = [];
    const waiting: Promise<void>[] = [];
    for (let index = 0; index < 4; index++) {
      const waits = [one, other][index % 2]!.lock("queue", { wait: "50s" }).then(async (lock) => {
        order.push(index);
        await lock.release();
      });
      waiting.push(waits);
      await untilQueued([one, other][index % 2]!, "queue");
    }

    await first.release();
    await Promise.all(waiting);

    expect(order).toEqual([0, 1, 2, 3]);
  });

  test("is renewed for as long as it is held", async () => {
    await using lock = await one.lock("long", { lease: "4s" });
    const beats = new Set<number>();
    const beat = async () => ((await one.get("lock:long")) as { readonly beat: number }).beat;

    await waitFor(async () => beats.add(await beat()).size > 5, { what: "five renewals", timeoutMs: 30_000 });

    expect(lock.signal.aborted).toBe(false);
  });

  test("ends for its holder as soon as the entry is gone", async () => {
    const lock = await one.lock("cleared", { lease: "1s" });

    await one.delete("lock:cleared");

    await waitFor(() => lock.signal.aborted, { what: "the signal" });
    expect(lock.signal.reason).toMatchObject({ code: "ERR_LOCKED" });
  });

  test("aborts a paused holder's signal when it resumes, and gives the next holder a higher token", async () => {
    const program = join(ROOT, "test/support/lock-holder.ts");
    const holder = spawn(process.execPath, ["--import", "tsx", program, nodes[0]!.url, "stopped"], {
      cwd: ROOT,
    });
    let said = "";
    holder.stdout.setEncoding("utf8").on("data", (text: string) => {
      said += text;
    });
    try {
      await waitFor(() => said.includes("mine"), { what: "the holder", timeoutMs: 30_000 });
      await using lock = await one.lock("stopped", { wait: "50s" });
      const saidBefore = said.length;

      holder.kill("SIGCONT");

      await waitFor(() => said.length > saidBefore, { what: "the holder to go on", timeoutMs: 30_000 });
      expect(said.slice(saidBefore)).toBe("lost\n");
      expect(lock.token).toBeGreaterThan(Number(/^token (\d+)/.exec(said)?.[1]));
    } finally {
      holder.kill("SIGKILL");
    }
  });

  test("of a holder that died goes to a caller that waits for less than a lease", async () => {
    await abandon("orphan");
    const take = () => one.lock("orphan", { wait: 100 }).catch(() => undefined);

    await using lock = await waitFor(take, { what: "the lock" });

    expect(lock.signal.aborted).toBe(false);
  });

  test("leaves the queue when its caller stops waiting", async () => {
    const first = await one.lock("left");
    const controller = new AbortController();
    const waits = other.lock("left", { wait: Number.POSITIVE_INFINITY, signal: controller.signal });
    await untilQueued(other, "left");

    controller.abort(new Error("enough"));

    await expect(waits).rejects.toThrow("enough");
    await first.release();
    expect(await one.has("lock:left", { read: "quorum" })).toBe(false);
    await using next = await other.lock("left", { wait: "50s" });
    expect(next.token).toBeGreaterThan(first.token);
  });

  test("refuses what makes no sense, and sends nothing", async () => {
    await expect(one.lock("")).rejects.toMatchObject({ code: "ERR_INVALID_ARGUMENT" });
    await expect(one.lock("x", { lease: 10 })).rejects.toThrow("Argument lease must be at least a second");
    await expect(one.lock("x", { wait: -1 })).rejects.toThrow("Argument wait must be");
  });
});

describe("cache.election", () => {
  test("has one leader, and goes on to the next candidate when it steps down", async () => {
    const [ada, bob] = [one.election("boss", { as: "ada" }), other.election("boss", { as: "bob" })];
    const changes: (string | undefined)[] = [];
    const follow = (async () => {
      for await (const leader of other.election("boss")) {
        changes.push(leader?.name);
        if (leader?.name === "bob") return;
      }
    })();

    const term = await ada.campaign();
    await waitFor(() => changes.includes("ada"), { what: "the news of a leader" });
    const next = bob.campaign();
    await untilQueued(other, "boss");
    await term.release();
    await using second = await next;
    await follow;

    expect(term.signal.aborted).toBe(true);
    expect(second.token).toBeGreaterThan(term.token);
    expect(await one.election("boss").leader()).toEqual({ name: "bob", token: second.token });
  });

  test("has no leader once the lease of one that died is over", async () => {
    await abandon("vacant");

    await waitFor(async () => (await one.election("vacant").leader()) === undefined, { what: "no leader" });

    expect(await one.has("lock:vacant")).toBe(true);
  });
});

/** Stores the lock entry that a program leaves behind when it dies while holding the lock. */
async function abandon(name: string): Promise<void> {
  const state = {
    holder: "dead",
    leaseMs: 1_000,
    beat: 1,
    beatAt: Date.now(),
    token: 0,
    as: "",
    waiting: [],
  };
  await one.set(`lock:${name}`, state satisfies LockState);
}

/** Waits until the client's lock request is queued, by sending a read after it on the same connection. */
async function untilQueued(cache: Cache, name: string): Promise<void> {
  await setImmediate();
  await cache.has(`lock:${name}`);
}
