// Tests the staleness guarantees of the near cache (the in-process cache) on one key that other clients also
// write. The tests use virtual time, so they can check the staleness bound exactly.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import type { Slot } from "../../../../../src/base/ids.ts";
import type { CallRequest } from "../../../../../src/client/core/contract/state-machine-types.ts";
import type { Waiter } from "../../../../../src/client/driver/waiters.ts";
import { ChangeLogCursors } from "../../../../../src/client/features/near/change-log-cursors.ts";
import { NearCache } from "../../../../../src/client/features/near/near-cache.ts";
import { decodeValue, encodeValue } from "../../../../../src/client/values/value-codec.ts";
import type { GetReply, InvalidatedNames } from "../../../../../src/core/messages/replies.ts";
import { withMetadata } from "../../../../../src/core/shared/entry-metadata.ts";
import { ChangeLog } from "../../../../../src/core/store/change-log.ts";
import { budget } from "../../../../support/budget.ts";
import { TEST_HASHES } from "../../../../support/contract/store-contract.ts";

const STALE_MS = 50;
const IGNORED: Waiter = { settle: () => {} };

/** Builds a read reply. The tests identify a value by its version, and version 0 means a miss. */
const got = (version: number, bytes = 1): GetReply => ({
  ...{
    kind: "got",
    id: 0,
    found: version > 0,
    format: 2,
    value: new Uint8Array(bytes),
    version,
    expiresAt: 0,
  },
});
const write = (key: string): CallRequest => ({ kind: "write", key, change: { type: "delete" } });

const TAG = { hash: 7, text: Uint8Array.of(116) };
const TAGGED = {
  format: 0,
  value: withMetadata(new Uint8Array(1), 2, { staleMs: 0, loadMs: 0, tags: [TAG] }),
} as const;

/** An action by this client or another one, `gapMs` after the previous step. */
interface Step {
  readonly type: "read" | "own write" | "write of others" | "question" | "new term";
  /** Makes a write an invalidation of the key's tag or prefix. The key then has a new version. */
  readonly rule?: InvalidatedNames | undefined;
  readonly gapMs: number;
  /** The delay until the step takes effect in the cluster. `backMs` is the delay of the reply. */
  readonly thereMs: number;
  readonly backMs: number;
}

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    type: fc.oneof(
      { weight: 8, arbitrary: fc.constant("read" as const) },
      { weight: 6, arbitrary: fc.constant("question" as const) },
      fc.constantFrom("own write" as const, "write of others" as const, "write of others" as const),
      { weight: 1, arbitrary: fc.constantFrom("new term" as const, "read" as const) },
    ),
    rule: fc.constantFrom(
      undefined,
      undefined,
      { tags: [TAG.hash], prefixes: [] },
      { tags: [], prefixes: ["k"] },
    ),
    gapMs: fc.nat({ max: 30 }),
    thereMs: fc.nat({ max: 40 }),
    backMs: fc.nat({ max: 40 }),
  }),
  { minLength: 3, maxLength: 40, size: "max" },
);

/** A race: a read's reply arrives after the node has reported that the value changed. */
const LATE_READ: readonly Step[] = (
  [
    ["read", 0, 1],
    ["question", 10, 1],
    ["read", 90, 40],
    ["write of others", 2, 1],
    ["question", 2, 1],
    ["question", 38, 1],
    ["read", 18, 1],
  ] as const
).map(([type, gapMs, backMs]) => ({ type, gapMs, thereMs: 1, backMs }));

/** How the test drives the near cache. Some options inject a bug, which the test must then detect. */
interface Use {
  readonly staleMs?: number;
  readonly tellsWrites?: boolean;
  /** Injected bug: measure a value's age from the end of its read instead of the start. */
  readonly countsFromEnd?: boolean;
  /** Injected bug: the node fails to report every second change. */
  readonly missesChanges?: boolean;
  /** Injected bug: the client ignores the invalidations in the change log. */
  readonly ignoresRules?: boolean;
  /** Injected bug: assume that the node reports changes even for values read before it was first polled. */
  readonly followsAll?: boolean;
}

/** Mutates everything mutable inside the value. */
function spoil(value: unknown): void {
  if (typeof value !== "object" || value === null) return;
  for (const inner of Object.values(value)) spoil(inner);
  if (value instanceof Map) value.clear();
  else if (value instanceof Date) value.setTime(0);
  else if (Array.isArray(value)) value.length = 0;
  else for (const name of Object.keys(value)) Reflect.deleteProperty(value, name);
}

/** Runs the steps, and returns the first violated guarantee, if any. */
function run(
  list: readonly Step[],
  { staleMs = STALE_MS, tellsWrites = true, countsFromEnd = false, ...use }: Use = {},
) {
  let nowMs = 0;
  const log = new ChangeLog(TEST_HASHES, 1);
  const changes = new ChangeLogCursors();
  if (use.followsAll)
    changes.sourceOf = (address) => ChangeLogCursors.prototype.sourceOf.call(changes, address, 1e9);
  const near = new NearCache({ bytesMax: 10_000, staleMs }, TEST_HASHES.hash32, () => nowMs, {
    ...{ changes, firstOf: () => "n1:1", untilMs: (ms) => ms },
  });
  const slot = 0 as Slot;
  /** Simulates a write of the key in the cluster. */
  const change = (rule: Step["rule"]) => {
    sinceMs.push(nowMs);
    const isTold = !use.missesChanges || sinceMs.length % 2 === 0;
    if (rule !== undefined)
      log.invalidated({
        tags: rule.tags.map((hash) => [hash, 1]),
        prefixes: rule.prefixes.map((prefix) => [prefix, 1]),
        taggedVersion: 0,
      });
    else if (log.watches(slot) && isTold) log.changed(slot, { key: "k" });
  };
  /** The time at which each version was written. The last version is the current one. */
  const sinceMs = [0, 0];
  const ended: { readonly ms: number; readonly version: number }[] = [];
  const broken: string[] = [];
  const queue: { readonly ms: number; readonly run: () => void }[] = [];
  const at = (ms: number, action: () => void) => queue.push({ ms, run: action });

  const judge = (version: number, begunMs: number) => {
    const replacedMs = sinceMs[version + 1] ?? Number.POSITIVE_INFINITY;
    if (replacedMs <= begunMs - STALE_MS) broken.push("older than allowed");
    if (ended.some((other) => other.ms < begunMs && other.version > version)) broken.push("back in time");
    ended.push({ ms: nowMs, version });
  };
  const begin = ({ type, rule, thereMs, backMs }: Step) => {
    const begunMs = nowMs;
    if (type === "write of others") {
      at(nowMs + thereMs, () => change(rule));
      return;
    }
    if (type === "new term") {
      log.restart();
      return;
    }
    if (type === "question") {
      for (const { address, term, next } of changes.questions()) {
        at(nowMs + thereMs, () => {
          const request = { kind: "follow", id: 1, ringId: "", term, next } as const;
          const reply = log.answer(request, {
            ringId: "",
            ageMs: 0,
            isFirst: () => true,
            unsettled: [],
          });
          const invalidated = use.ignoresRules ? undefined : reply.invalidated;
          at(nowMs + backMs, () => near.changed(changes.told(address, reply, begunMs, nowMs), invalidated));
        });
      }
      return;
    }
    if (type === "own write") {
      const request: CallRequest = rule === undefined ? write("k") : { kind: "invalidateAll", ...rule };
      const waiter = tellsWrites ? near.calling(request, IGNORED) : IGNORED;
      at(nowMs + thereMs, () => {
        change(rule);
        const version = sinceMs.length - 1;
        at(nowMs + backMs, () => {
          waiter.settle({ kind: "written", id: 0, outcome: true });
          ended.push({ ms: nowMs, version });
        });
      });
      return;
    }
    const hit = near.get("k");
    if (hit !== undefined) {
      judge(hit.version, begunMs);
      return;
    }
    const early = near.reading("k", { want: "entry" }, IGNORED);
    at(nowMs + thereMs, () => {
      const version = sinceMs.length - 1;
      at(nowMs + backMs, () => {
        (countsFromEnd ? near.reading("k", { want: "entry" }, IGNORED) : early).settle(
          { ...got(version), ...TAGGED },
          "n1:1",
        );
        judge(version, begunMs);
      });
    });
  };

  let startMs = 0;
  for (const step of list) {
    startMs += step.gapMs;
    at(startMs, () => begin(step));
  }
  while (queue.length > 0) {
    queue.sort((a, b) => a.ms - b.ms);
    const next = queue.shift()!;
    nowMs = next.ms;
    next.run();
  }
  return broken[0];
}

describe("NearCache", () => {
  test("answers nothing older than allowed, and nothing older than what this client wrote or read before", () => {
    fc.assert(
      fc.property(steps, (list) => {
        expect(run(list)).toBeUndefined();
      }),
      { numRuns: budget(2_000), seed: 1, examples: [[[...LATE_READ]]] },
    );
  });

  test.each<[string, Use]>([
    ["serves for longer than it may", { staleMs: 3 * STALE_MS }],
    ["is not told of writes", { tellsWrites: false }],
    ["takes a read for as young as its end", { countsFromEnd: true }],
    ["is not told of all changes", { missesChanges: true }],
    ["ignores the invalidations of other clients", { ignoresRules: true }],
    ["takes every value for one that is followed", { followsAll: true }],
  ])("is caught when it %s", (_, use) => {
    const result = fc.check(
      fc.property(steps, (list) => run(list, use) === undefined),
      { endOnFailure: true, numRuns: 2_000, seed: 1, examples: [[[...LATE_READ]]] },
    );

    expect(result.failed).toBe(true);
  });

  test("serves no value that was read before or during a change of many keys", () => {
    let nowMs = 0;
    const near = new NearCache({ bytesMax: 10_000, staleMs: STALE_MS }, TEST_HASHES.hash32, () => nowMs);
    const read = (key: string) => near.reading(key, { want: "entry" }, IGNORED);
    read("a").settle(got(1));
    const late = read("b");

    const clearing = near.calling({ kind: "clear", slots: [] }, IGNORED);
    const afterwards = [near.get("a")];
    late.settle(got(1));
    clearing.cancelled?.();
    afterwards.push(near.get("b"));
    nowMs = 1;
    read("b").settle(got(2));

    expect(afterwards).toEqual([undefined, undefined]);
    expect(near.get("b")?.version).toBe(2);
  });

  test.each([0, 1_500, 5_000])("get misses only the invalidated keys when %i other rules follow", (count) => {
    const near = new NearCache({ bytesMax: 10_000, staleMs: STALE_MS }, TEST_HASHES.hash32, () => 0);
    for (const key of ["kept", "user:1"]) near.reading(key, { want: "entry" }, IGNORED).settle(got(1));
    near.reading("tagged", { want: "entry" }, IGNORED).settle({ ...got(1), ...TAGGED });

    near.changed([], { tags: [TAG.hash], prefixes: ["user:"] });
    for (let index = 0; index < count; index++) {
      near.changed([], { tags: [100 + index], prefixes: [] });
      if (index % 1_000 === 0) near.get("kept");
    }

    expect(["kept", "user:1", "tagged"].filter((key) => near.get(key))).toEqual(["kept"]);
  });

  test("keeps all keys of an aborted transaction again", () => {
    let nowMs = 0;
    const near = new NearCache({ bytesMax: 10_000, staleMs: STALE_MS }, TEST_HASHES.hash32, () => nowMs);
    const item = {
      value: undefined,
      format: 0,
      expiresAt: 0,
      condition: "none",
      ifVersion: 0,
      isRead: false,
    } as const;
    const items = ["a", "b"].map((key) => ({ ...item, key }));

    near.calling({ kind: "write", key: "record", change: { type: "commit", items } }, IGNORED).cancelled?.();
    nowMs = 1;
    for (const { key } of items) near.reading(key, { want: "entry" }, IGNORED).settle(got(2));

    expect(items.map(({ key }) => near.get(key)?.version)).toEqual([2, 2]);
  });

  test("gives each reader a value of its own", () => {
    fc.assert(
      fc.property(fc.anything({ withDate: true, withBigInt: true, withMap: true }), (value) => {
        const near = new NearCache({ bytesMax: 1e6, staleMs: STALE_MS }, TEST_HASHES.hash32, () => 0);
        let encoded: ReturnType<typeof encodeValue>;
        try {
          encoded = encodeValue(value, 1e6);
        } catch {
          return; // The generated value cannot be stored.
        }
        const { format, bytes } = encoded;
        const fresh = () => decodeValue(format, bytes);
        near.reading("k", { want: "entry" }, IGNORED).settle({ ...got(1), format, value: bytes });

        for (let time = 0; time < 3; time++) {
          const read = near.value("k");
          expect(read).toStrictEqual(fresh());
          spoil(read);
        }
      }),
      { numRuns: budget(500), seed: 1 },
    );
  });

  test("keeps to its memory, and a walk over many keys pushes nothing out that is read again", () => {
    const near = new NearCache({ bytesMax: 100_000, staleMs: STALE_MS }, TEST_HASHES.hash32, () => 0);
    const read = (key: string) => near.reading(key, { want: "entry" }, IGNORED).settle(got(1, 1_000));
    const hot = Array.from({ length: 30 }, (_, index) => `hot${index}`);
    for (const key of hot) read(key);

    for (let index = 0; index < 5_000; index++) {
      read(`once${index}`);
      if (index % 10 === 0) for (const key of hot) near.get(key);
    }

    expect(near.sizeOf("").bytes).toBeLessThanOrEqual(100_000);
    expect(hot.filter((key) => near.get(key) === undefined)).toEqual([]);
  });

  test("forgets one write after the other without serving what was read before any of them", () => {
    let nowMs = 0;
    const near = new NearCache({ bytesMax: 10_000, staleMs: STALE_MS }, TEST_HASHES.hash32, () => nowMs);
    const late = near.reading("k0", { want: "entry" }, IGNORED);
    nowMs = 1;
    for (let index = 0; index < 20_001; index++)
      near.calling(write(`k${index}`), IGNORED).settle({ kind: "written", id: 0, outcome: true });

    late.settle(got(1));

    expect(near.get("k0")).toBeUndefined();
  });
});
