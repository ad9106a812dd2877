// Compares copying by fingerprints with copying whole slots, which must leave the same entries.

import { beforeAll, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { forEachKey, PackedKeys } from "../../../../src/core/eviction/packed-keys.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { answerPull } from "../../../../src/core/repair/pull-handler.ts";
import { SlotCopyJob } from "../../../../src/core/repair/slot-copy-job.ts";
import { positionOf } from "../../../../src/core/store/slot-walk.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { budget, firstIfQuick } from "../../../support/budget.ts";
import { at, entry, makeFixture, sent, version } from "../fixture.ts";

const SLOTS = ["{a}", "{b}", "{c}"].map((tag) => slotOfKey(tag)).sort((a, b) => a - b);
type Sides<T> = Record<"own" | "source", T>;
type Pair = Sides<ReturnType<typeof makeFixture>>;
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Keys get hashes of only `hashBits` bits. */
function makePair(held: Sides<readonly Entry[]>, hashBits = 32): Pair {
  const hash32: Hashes["hash32"] = (text, seed) =>
    (hashes.hash32(text, seed) << (text.startsWith("{") ? 32 - hashBits : 0)) >>> 0;
  const [own, source] = (["own", "source"] as const).map((side) => {
    const node = makeFixture({ hash32, hash64Hex: hashes.hash64Hex }, ["own", "source"], {
      self: side as MemberId,
    });
    for (const each of held[side]) node.store.merge(slotOfKey(each.key), each, at(0).wallMs);
    return node;
  });
  for (const slot of SLOTS) source!.store.raiseFloor(slot, version(50));
  return { own: own!, source: source! };
}

/** Runs anti-entropy. Returns what the copying node then holds, and the keys that it hands off. */
function copy({ own, source }: Pair, { compares = true } = {}): { held: string[]; hinted: string[] } {
  const hinted = new Set<string>();
  // The repair of a suspect key would find that the source has evicted it.
  const parts = { ...own, suspect: (key: string) => own.store.discard(slotOfKey(key), key) };
  const job = new SlotCopyJob(
    { ...parts, load: () => "idle", lags: (_, key) => hinted.add(key), isDead: () => false, copied() {} },
    {
      ...{ kind: "antiEntropy", ringId: own.ring.id, slots: SLOTS, candidates: () => [source.view.self] },
      ...{ needed: () => 1, enough: () => 1, done() {} },
    },
  );
  for (let ms = 1_000; !job.isDone; ms++) {
    expect(ms).toBeLessThan(1_500);
    job.advance(at(ms));
    for (const [, pull] of sent(own.outbox.take())) {
      if (pull.kind === "absenceQuery")
        job.absenceReplied(source.view.self, { kind: "absenceReply", id: pull.id, cause: "gone" }, at(ms));
      if (pull.kind !== "pull") continue;
      const used = new PackedKeys();
      job.pulled(
        source.view.self,
        // Without digests, the source sends whole slots.
        answerPull(compares ? pull : { ...pull, digests: [] }, { ...source, used }, "busy"),
        at(ms),
      );
      forEachKey(used.bytes, (slot, hash) => own.store.countUse(slot, hash));
    }
  }
  const heads = SLOTS.flatMap((slot) => [...own.store.heads(slot, positionOf(own.store, ""))]);
  const held = heads.map((head) => `${head.key} ${head.version} ${head.origin} ${head.size}`);
  return { held, hinted: [...hinted].sort() };
}

/** Most keys are in the slot `{b}`. Each changed key is absent, deleted or newer on one side. */
function drawEntries(
  prng: Prng,
  { count, share }: Record<"count" | "share", number>,
): Sides<Entry[]> & { changed: number } {
  const drawn = { own: [] as Entry[], source: [] as Entry[], changed: 0 };
  for (let index = 0; index < count; index++) {
    const key = `{${prng.pick([..."abbbbbbc"])}}${index}`;
    const old = entry({ key, version: version(prng.below(60)), origin: 8 * index });
    const changes = [
      undefined,
      { ...old, version: version(70), value: undefined },
      { ...old, version: old.version + 1 },
      { ...old, version: old.version + 2 ** 32 },
      { ...old, origin: old.origin + 1 },
    ];
    const isChanged = prng.chance(share);
    const [own, source] = prng.shuffled([old, isChanged ? prng.pick(changes) : old]);
    if (own !== undefined) drawn.own.push(own);
    if (source !== undefined) drawn.source.push(source);
    drawn.changed += Number(isChanged);
  }
  return drawn;
}

test.each(
  firstIfQuick([
    { count: 40, share: 0.2, hashBits: 32 },
    { count: 40, share: 0.2, hashBits: 3 },
    { count: 7_000, share: 0.002, hashBits: 32 },
    { count: 7_000, share: 0.4, hashBits: 32 },
    { count: 7_000, share: 0.2, hashBits: 12 },
  ]),
)("a comparison leaves the same entries and hints as a whole copy, with %j", ({ hashBits, ...shape }) => {
  for (let seed = 0; seed < budget(8); seed++) {
    const drawn = drawEntries(new Prng(seed), shape);
    const pair = makePair(drawn, hashBits);

    expect(copy(pair), `seed ${seed}`).toEqual(copy(makePair(drawn, hashBits), { compares: false }));
    if (hashBits === 32) expect(pair.own.received.entriesTotal).toBeLessThanOrEqual(2 * drawn.changed);
  }
});

test("a comparison discards the right key when several have the same hash and version", () => {
  const own = Array.from({ length: 8 }, (_, index) => entry({ key: `{a}${index}` }));

  for (const gone of own) {
    const { held } = copy(makePair({ own, source: own.filter((each) => each !== gone) }, 1));

    expect(held).toHaveLength(7);
    expect(held.join()).not.toContain(gone.key);
  }
});

test("a comparison sends a tombstone for a value of the same version only if the value has not expired", () => {
  const values = [entry({ key: "{a}live" }), entry({ key: "{a}expired", expiresAt: at(500).wallMs })];
  const pair = makePair({ own: values, source: values.map(({ key }) => entry({ key, value: undefined })) });
  pair.own.store.invalidate({ tags: [], prefixes: [], taggedVersion: 0, retiredVersion: version(1) });

  copy(pair);

  expect(pair.own.received.entriesTotal).toBe(1);
  expect(pair.own.store.peek(slotOfKey("{a}"), "{a}live")).toMatchObject({ value: undefined });
});

test("a comparison omits a tombstone below the floor, unless the node holds a value of its key", () => {
  const [kept, stale] = [entry({ key: "{a}kept" }), entry({ key: "{a}stale" })];
  const tombstones = Object.entries({ "{a}dropped": 5, "{a}stale": 5, "{a}new": 6 }).map(([key, ms]) =>
    entry({ key, version: version(ms), value: undefined }),
  );
  const pair = makePair({ own: [kept, stale, entry({ key: "{a}evicted" })], source: [kept, ...tombstones] });
  pair.own.store.raiseFloor(slotOfKey("{a}"), version(5));

  copy(pair);

  expect(pair.own.received.entriesTotal).toBe(2);
  expect(pair.own.store.stats()).toMatchObject({ entries: 1, tombstones: 2 });
});

test("a comparison raises a key's use count to that of the source, and no higher", () => {
  const read = entry({ key: "{a}read" });
  const slot = slotOfKey(read.key);
  const pair = makePair({ own: [read, entry({ key: "{a}evicted" })], source: [read] });
  for (const { store } of [pair.own, pair.source, pair.source]) store.get(slot, read.key, at(0).wallMs);

  copy(pair);

  expect(pair.own.store.usedHashes(slot)).toHaveLength(2);
});
