// Tests that a command reads, runs and commits atomically. The keys are in a Map, which the tests change at
// chosen moments to simulate concurrent writers.

import { describe, expect, test } from "vitest";
import type { Failure, GetReply } from "../../../../src/core/messages/replies.ts";
import type { Change, TransactionItem } from "../../../../src/core/messages/values.ts";
import { decide } from "../../../../src/core/replica/compute-write-effect.ts";
import { runAtomically } from "../../../../src/redis/atomic/group-commit.ts";
import type { AtomicRun } from "../../../../src/redis/atomic/optimistic-commit.ts";
import type { Context } from "../../../../src/redis/calls/command-context.ts";
import { EditQueue } from "../../../../src/redis/keyspace/edit-queue.ts";
import { ask } from "../../../../src/redis/keyspace/fan-out.ts";
import type { Keyspace, Waiter } from "../../../../src/redis/keyspace/keyspace.ts";
import { ReadReservations } from "../../../../src/redis/keyspace/read-reservations.ts";
import { KeyView } from "../../../../src/redis/keyspace/transaction-view.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

const NOW_MS = 1_000_000;
const NO_QUORUM: Failure = {
  ...{ kind: "failed", id: 0, code: "ERR_NO_QUORUM", message: "no", applied: "no", elsewhere: false },
};

class MapKeyspace implements Keyspace {
  readonly isPrivateView = false;
  readonly entries = new Map<string, GetReply>();
  readonly reads: string[] = [];
  readonly view = { allSpeak: () => true };
  /** A hook that runs before each read and write. */
  before: (what: string) => void = () => {};

  /** This node's own copies. */
  readonly guesses = new Map<string, GetReply>();

  guess(key: string): GetReply | undefined {
    return this.guesses.get(key);
  }

  put(key: string, text: string, expiresAt = 0): void {
    const version = (this.entries.get(key)?.version ?? 0) + 1;
    const value = Buffer.from(text);
    this.entries.set(key, {
      ...{ kind: "got", id: 0, found: true, format: 1 as never, value, version, expiresAt },
    });
  }

  text(key: string): string | undefined {
    const entry = this.entries.get(key);
    return entry?.found ? Buffer.from(entry.value).toString() : undefined;
  }

  get(key: string, _want: unknown, waiter: Waiter): void {
    this.before(`read ${key}`);
    this.reads.push(key);
    if (key === "away") waiter.settle(NO_QUORUM);
    else waiter.settle(this.entries.get(key) ?? absent(0));
  }

  write(key: string, change: Change, waiter: Waiter): void {
    this.before(`write ${key}`);
    if (change.type === "commit") {
      waiter.settle({ kind: "written", id: 0, outcome: this.#commit(change.items) });
      return;
    }
    const entry = this.entries.get(key);
    const decision = decide(change, entry?.found ? entry : undefined, NOW_MS);
    if (decision.type === "write") {
      if (decision.value === undefined) this.entries.set(key, absent((entry?.version ?? 0) + 1));
      else this.put(key, Buffer.from(decision.value).toString(), decision.expiresAt);
    }
    const outcome = decision.type !== "refuse" && decision.outcome;
    waiter.settle({ kind: "written", id: 0, outcome });
  }

  #commit(items: readonly TransactionItem[]): boolean {
    const versionOf = (key: string) => (this.text(key) === undefined ? 0 : this.entries.get(key)!.version);
    if (items.some(({ key, condition, ifVersion }) => condition !== "none" && versionOf(key) !== ifVersion))
      return false;
    for (const { key, value, isRead } of items) if (!isRead) this.put(key, Buffer.from(value!).toString());
    return true;
  }
}

function absent(version: number): GetReply {
  const value = new Uint8Array(0);
  return { kind: "got", id: 0, found: false, format: 0, value, version, expiresAt: 0 };
}

async function read(view: KeyView, key: string): Promise<string | undefined> {
  const answer = await ask((waiter) => view.get(key, "value", waiter));
  return answer.kind === "got" && answer.found ? Buffer.from(answer.value).toString() : undefined;
}

function set(view: KeyView, key: string, text: string): Promise<unknown> {
  const change: Change = {
    ...{
      type: "set",
      value: Buffer.from(text),
      format: 1 as never,
      ttlMs: 0,
      condition: "none",
      ifVersion: 0,
    },
  };
  return ask((waiter) => view.write(key, change, waiter));
}

function run<T>(
  keyspace: Keyspace,
  action: (view: KeyView) => Promise<T>,
  options: Partial<AtomicRun<T>> = {},
) {
  const services = {
    keyspace,
    edits: new EditQueue(),
    reservations: new ReadReservations(keyspace),
    localSize: () => 0,
    valueBytesMax: 2 ** 28,
    store: () => undefined,
    wallMs: () => NOW_MS,
  };
  const context = { services } as unknown as Context;
  return runAtomically({ keyspace, context, watched: new Map(), writes: [], run: action, ...options });
}

describe("runAtomically", () => {
  test("starts over when the key that it writes was changed meanwhile", async () => {
    const keys = new MapKeyspace();
    keys.put("n", "1");
    let isDisturbed = false;
    keys.before = (what) => {
      if (what !== "write n" || isDisturbed) return;
      isDisturbed = true;
      keys.put("n", "10");
    };

    const outcome = await run(keys, async (view) =>
      set(view, "n", String(Number(await read(view, "n")) + 1)),
    );

    expect(outcome.kind).toBe("done");
    expect(keys.text("n")).toBe("11");
  });

  test.each([
    ["only writes if the local copy is current", { isStale: false, writes: true }, ["write n"]],
    [
      "runs again if it wrote over a stale local copy",
      { isStale: true, writes: true },
      ["write n", "write n", "read n", "write n"],
    ],
    ["checks a current local copy if it writes nothing", { isStale: false, writes: false }, ["read n"]],
    ["runs again if it only read a stale local copy", { isStale: true, writes: false }, ["read n", "read n"]],
  ])("on one key %s", async (_, { isStale, writes }, expected) => {
    const keys = new MapKeyspace();
    keys.put("n", "1");
    const old = keys.entries.get("n")!;
    keys.put("n", "2");
    keys.guesses.set("n", isStale ? old : keys.entries.get("n")!);
    const requests: string[] = [];
    keys.before = (what) => requests.push(what);
    const action = async (view: KeyView) => {
      const text = await read(view, "n");
      if (writes) await set(view, "n", `${text}!`);
      return text;
    };

    expect(await run(keys, action, { writes: ["n"] })).toEqual({ kind: "done", result: "2" });
    expect(requests).toEqual(expected);
  });

  test("reads a key once, however often it is asked for", async () => {
    const keys = new MapKeyspace();
    keys.put("k", "v");

    const outcome = await run(keys, async (view) => {
      const first = await read(view, "k");
      keys.put("k", "other");
      return [first, await read(view, "k")];
    });

    expect(outcome).toEqual({ kind: "done", result: ["v", "v"] });
    expect(keys.reads).toEqual(["k"]);
  });

  test("reads a key as missing if it expires at the start time, and as present if 1 ms later", async () => {
    const keys = new MapKeyspace();
    keys.put("old", "v", NOW_MS);
    keys.put("young", "v", NOW_MS + 1);

    const outcome = await run(keys, async (view) => [await read(view, "old"), await read(view, "young")]);

    expect(outcome).toEqual({ kind: "done", result: [undefined, "v"] });
  });

  test("reads several keys from one consistent state", async () => {
    const keys = new MapKeyspace();
    for (const key of ["a", "b"]) keys.put(key, "0");
    let changes = 0;
    keys.before = (what) => {
      if (what !== "read b" || changes >= 3) return;
      changes++;
      for (const key of ["a", "b"]) keys.put(key, String(changes));
    };

    const outcome = await run(keys, async (view) => [await read(view, "a"), await read(view, "b")]);

    expect(outcome).toEqual({ kind: "done", result: ["3", "3"] });
  });

  test("gives up a read of several keys that never stop changing", { skip: IS_QUICK_TIER }, async () => {
    const keys = new MapKeyspace();
    keys.before = (what) => what === "read a" && keys.put("a", "changed");

    const outcome = await run(keys, async (view) => [await read(view, "a"), await read(view, "b")]);

    expect(outcome).toEqual({ kind: "busy" });
  });

  test("writes nothing when a watched key has changed, whether it is written or not", async () => {
    const keys = new MapKeyspace();
    keys.put("w", "changed");
    const watched = new Map([["w", 0]]);

    expect(await run(keys, (view) => set(view, "w", "x"), { watched })).toEqual({ kind: "changed" });
    expect(await run(keys, (view) => set(view, "k", "x"), { watched })).toEqual({ kind: "changed" });
    expect([keys.text("w"), keys.text("k")]).toEqual(["changed", undefined]);
  });

  test("writes nothing when it would write over 100,000 keys, or a key cannot be read", {
    skip: IS_QUICK_TIER,
  }, async () => {
    const keys = new MapKeyspace();
    const many = async (view: KeyView) => {
      for (let index = 0; index <= 100_000; index++) await set(view, `k${index}`, "1");
    };
    const blind = async (view: KeyView) => {
      await set(view, "a", "1");
      await read(view, "away");
    };

    expect(await run(keys, many)).toEqual({ kind: "several" });
    expect(await run(keys, blind)).toEqual({ kind: "failed", failure: NO_QUORUM });
    expect(keys.entries.size).toBe(0);
  });

  test("writes several keys in one step, with those that are watched", async () => {
    const keys = new MapKeyspace();
    keys.put("w", "1");
    let disturbances = 1;
    keys.before = (what) => {
      if (what.startsWith("write") && disturbances-- > 0) keys.put("a", "meanwhile");
    };
    const both = async (view: KeyView) => {
      await set(view, "a", `${await read(view, "a")}, then`);
      await set(view, "b", "1");
    };

    expect((await run(keys, both, { watched: new Map([["w", 1]]) })).kind).toBe("done");
    expect([keys.text("a"), keys.text("b")]).toEqual(["meanwhile, then", "1"]);
    keys.before = (what) => {
      if (what.startsWith("write")) keys.put("w", "2");
    };
    expect((await run(keys, both, { watched: new Map([["w", 1]]) })).kind).toBe("changed");
    expect(keys.text("a")).toBe("meanwhile, then");
  });

  test("lets runs on one key take turns, so that none of them starts over", async () => {
    const keys = new MapKeyspace();
    const services = {
      keyspace: keys,
      edits: new EditQueue(),
      valueBytesMax: 1_000,
      wallMs: () => NOW_MS,
      localSize: () => 0,
      store: () => undefined,
    };
    const context = { services } as unknown as Context;
    let runs = 0;
    const add = async (view: KeyView) => {
      runs++;
      await set(view, "n", String(Number((await read(view, "n")) ?? 0) + 1));
    };
    const common = { keyspace: keys, context, watched: new Map<string, number>() };

    await Promise.all(
      Array.from({ length: 50 }, () => runAtomically({ ...common, writes: ["n", "m"], run: add })),
    );

    expect([keys.text("n"), runs]).toEqual(["50", 50]);
  });
});

test("KeyView reads a value anew that is past what it remembers, and notices when that has changed", async () => {
  const keys = new MapKeyspace();
  keys.put("large", "abc");
  const fetch = (key: string, waiter: Waiter) => keys.get(key, "entry", waiter);
  const view = new KeyView({ nowMs: NOW_MS, valueBytesMax: 100, heldBytesMax: 2, fetch });

  expect([await read(view, "large"), await read(view, "large"), view.isTorn]).toEqual(["abc", "abc", false]);
  keys.put("large", "xyz");
  expect([await read(view, "large"), view.isTorn]).toEqual(["xyz", true]);
});
