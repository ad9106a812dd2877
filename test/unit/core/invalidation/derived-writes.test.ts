import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { newestOf } from "../../../../src/core/invalidation/invalidate-task.ts";
import { type Change, type Entry, VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import { PENDING_MAX } from "../../../../src/core/replica/pending-cutoffs.ts";
import { withAttributes } from "../../../../src/core/shared/entry-attributes.ts";
import { bareValue, withDataVersion, withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { PATIENCE_MS } from "../../../../src/core/shared/failover-timing.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

/** The offset of the first replica's versions. */
const FIRST_LANE = 3;
const ALL = ["a", "b", "c"];
const CUTOFF = version(500);
const BY_TAG = { tags: [[7, CUTOFF]], prefixes: [], taggedVersion: 0 } as const;
const BY_PREFIX = { tags: [], prefixes: [["key", CUTOFF]], taggedVersion: 0 } as const;
const INCREMENT: Change = { type: "increment", by: 1, ttlMs: 0 };
const TOUCH: Change = { type: "touch", ttlMs: 0 };
const COUNTER = { format: VALUE_FORMAT.number, value: utf8Bytes("4") };

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

function tagged(text: string): { format: 0; value: Uint8Array } {
  const tags = [{ hash: 7, text: utf8Bytes("tag") }];
  return {
    format: 0,
    value: withMetadata(utf8Bytes(text), VALUE_FORMAT.text, { staleMs: 0, loadMs: 0, tags }),
  };
}

/** Replicas whose entry is older than the cutoff, and whose clocks have passed it. */
function holding(content: Partial<Entry>, members = ALL): { trio: Trio; key: string } {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  for (const member of members) trio.put(member, entry({ key, ...content }));
  return { trio, key };
}

describe.each(["async", "quorum", "all"] as const)("between the steps of a removal, in mode %s,", (write) => {
  test.each([INCREMENT, TOUCH])("a tagged value does not escape by $type", (change) => {
    const { trio, key } = holding(tagged("4"));

    trio.write(key, change, { write });
    trio.node("b").store.invalidate(BY_TAG);

    expect(trio.entryIn("b", key)).toMatchObject({ value: undefined, version: version(1_000) + FIRST_LANE });
  });

  test.each([INCREMENT, TOUCH])("a plain counter does not escape a prefix or a clear by $type", (change) => {
    const { trio, key } = holding(COUNTER);
    trio.a.cutoffs.open({}, trio.now);

    trio.write(key, change, { write });
    trio.node("b").store.invalidate(BY_PREFIX);
    trio.node("c").store.clear(slotOfKey(key), CUTOFF);

    expect(trio.entryIn("b", key)).toMatchObject({ value: undefined, version: version(1_000) + FIRST_LANE });
    expect(trio.entryIn("c", key)).toEqual(trio.entryIn("b", key));
  });

  test.each([
    ["is removed by an earlier invalidation of both keys", { sharedLength: 3, isEarlier: true }, undefined],
    ["is removed by a later one", { sharedLength: 3, isEarlier: false }, undefined],
    ["stays after an earlier invalidation of only its new key", { sharedLength: 2, isEarlier: true }, "4"],
  ])("a copy %s", (_name, { sharedLength, isEarlier }, expected) => {
    const { trio, key } = holding(COUNTER, []);
    const copy = withAttributes({ ...COUNTER, expiresAt: 0 }, undefined, {
      version: version(0),
      sharedLength,
    });

    for (const id of isEarlier ? ALL : []) trio.node(id).store.invalidate(BY_PREFIX);
    const id = trio.write(key, { type: "put", ...copy, condition: "absent", ifVersion: 0 }, { write });
    trio.node("b").store.invalidate(BY_PREFIX);

    expect(trio.reply(id)).toMatchObject({ outcome: true });
    expect(bareValue(trio.entryIn("b", key)!).value).toEqual(expected && utf8Bytes(expected));
  });

  test("a plain set stays, even if its value was copied with an old data version", () => {
    const { trio, key } = holding(tagged("old"));

    trio.write(key, setTo("", withDataVersion(tagged("new"), version(0))), { write });
    trio.write(key, TOUCH, { write });
    trio.node("b").store.invalidate(BY_TAG);

    expect(bareValue(trio.entryIn("b", key)!).value).toEqual(utf8Bytes("new"));
  });
});

test("touch sends only the head of a large tagged value, which still inherits its data version", () => {
  const { trio, key } = holding(tagged("x".repeat(5_000)));

  trio.write(key, TOUCH);

  expect(trio.sent[0]?.message).toMatchObject({ kind: "decide", patch: new Uint8Array() });
  expect(trio.entryIn("b", key)?.value).toEqual(withDataVersion(tagged("x".repeat(5_000)), version(0)).value);
});

test("increment adds no bytes to a counter while another prefix is removed", () => {
  const { trio, key } = holding(COUNTER);
  trio.a.cutoffs.open({ prefixes: ["other"] }, trio.now);

  trio.write(key, INCREMENT);

  expect(trio.entryIn("b", key)?.value).toEqual(utf8Bytes("5"));
});

test("increment takes the data version off a counter once no removal is pending", () => {
  const { trio, key } = holding(withDataVersion(COUNTER, version(-1)));

  trio.write(key, INCREMENT);

  expect(trio.entryIn("b", key)).toMatchObject({ ...COUNTER, value: utf8Bytes("5") });
});

test("increment falls back to a prepare phase when only the other replicas know of a pending clear", () => {
  const { trio, key } = holding(COUNTER);
  for (const member of ["b", "c"]) trio.node(member).cutoffs.open({ prefixes: ["key"] }, trio.now);
  trio.isLost = (_to, { kind }) => kind === "promise";

  trio.write(key, INCREMENT);

  expect(ALL.map((member) => trio.entryIn(member, key)?.version)).toEqual(ALL.map(() => version(0)));
  expect(trio.sent.at(-1)?.message.kind).toBe("promise");
});

test("a version query covers a proposal that no replica has stored yet", () => {
  const { trio, key } = holding(COUNTER);
  trio.held.add("b").add("c");

  trio.write(key, INCREMENT);

  expect(trio.sent[0]?.message).toMatchObject({ entry: { version: newestOf(trio.a) } });
});

test.each([
  ["a", "b"],
  ["b", "a"],
])("a quorum read misses if only %s has the value and only %s has its rule", (holder, informed) => {
  const { trio, key } = holding(tagged("old"), [holder]);
  trio.node(informed).store.invalidate(BY_TAG);
  trio.lose("c");

  expect(textOf(trio.reply(trio.get(key)))).toBeUndefined();
});

describe("PendingCutoffs", () => {
  const RISE = { inherited: version(100), raised: version(600) };

  test("wouldEscape is true while a slow coordinator chooses its cutoff, and false once it is silent", () => {
    const { trio, key } = holding(COUNTER);
    const wouldEscape = (id: string) =>
      trio.node(id).cutoffs.wouldEscape({ slot: slotOfKey(key), key }, RISE, trio.now);
    const request = {
      kind: "invalidateUpTo",
      id: 1,
      tags: [],
      prefixes: ["key"],
      version: 0,
      notAfter: 0,
    } as const;
    trio.isLost = (_, { kind }) => kind === "invalidateRules";
    trio.coordinator.removals.invalidate(request, { type: "client", client: 1, id: 1 }, trio.now);

    trio.run(2 * PATIENCE_MS);
    trio.lost.add("c");
    trio.run(PATIENCE_MS);

    expect(ALL.map(wouldEscape)).toEqual([true, true, false]);
  });

  test.each([
    [50, false],
    [500, true],
    [600, false],
  ])("wouldEscape for a rise from 100 to 600 and the cutoff %i is %s", (cutoff, expected) => {
    const { trio, key } = holding(COUNTER);
    const { cutoffs } = trio.a;

    cutoffs.close(cutoffs.open({ prefixes: ["key"] }, trio.now), version(cutoff), trio.now);

    expect(cutoffs.wouldEscape({ slot: slotOfKey(key), key }, RISE, trio.now)).toBe(expected);
  });

  test("review drops an announcement once its cutoff is applied, and any after a minute", () => {
    const { cutoffs, store } = makeFixture(hashes);
    cutoffs.close(cutoffs.open({ prefixes: ["key"] }, at(0)), CUTOFF, at(0));
    cutoffs.open({ prefixes: ["other"] }, at(0));
    const coveredAt = (ms: number): string[] => {
      cutoffs.review(at(ms));
      return ["key", "other"].filter((key) => cutoffs.mayCover(slotOfKey(key), key, CUTOFF));
    };

    expect(coveredAt(1)).toEqual(["key", "other"]);
    store.invalidate(BY_PREFIX);
    expect(coveredAt(59_999)).toEqual(["other"]);
    expect(coveredAt(60_000)).toEqual([]);
  });

  test("forward sends an announcement once, and its cutoff follows", () => {
    const { cutoffs, outbox } = makeFixture(hashes);
    const announcement = cutoffs.open({}, at(0));

    for (const ms of [1, 2]) cutoffs.forward("b" as MemberId, at(ms));
    cutoffs.close(announcement, CUTOFF, at(3));

    expect(outbox.take()).toMatchObject([{ message: { version: 0 } }, { message: { version: CUTOFF } }]);
  });

  test("mayCover includes every key when the table has overflowed", () => {
    const { cutoffs } = makeFixture(hashes);

    for (let each = 0; each <= PENDING_MAX; each++) cutoffs.open({ prefixes: [`${each}:`] }, at(0));

    expect(cutoffs.mayCover(slotOfKey("key"), "key", CUTOFF)).toBe(true);
  });

  test("hasLapsed is true for a cutoff older than 30 s, unless it is applied", () => {
    const { cutoffs, store } = makeFixture(hashes);
    const request = { prefixes: ["key"], version: CUTOFF };

    expect([30_000, 31_000].map((ms) => cutoffs.hasLapsed(request, at(ms)))).toEqual([false, true]);
    store.invalidate(BY_PREFIX);
    expect(cutoffs.hasLapsed(request, at(31_000))).toBe(false);
  });
});
