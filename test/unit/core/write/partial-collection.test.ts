// Compares a collection of which only parts are fetched with a whole one, under the same edits and
// selections.

import { expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { Collection, textOf } from "../../../../src/core/collections/collection.ts";
import {
  COLLECTION_KINDS,
  type CollectionKind,
  fieldPayload,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  scorePayload,
} from "../../../../src/core/collections/collection-format.ts";
import {
  boundOf,
  byMembers,
  byRankOf,
  byRanks,
  packSelected,
  packSelection,
  ranksBetween,
  type Selection,
  select,
  selectionOf,
} from "../../../../src/core/collections/selection.ts";
import type { CollectionEdit } from "../../../../src/core/messages/values.ts";
import { applyEdit, NO_LIMITS } from "../../../../src/core/write/collection-edits.ts";
import { PartialCollection } from "../../../../src/core/write/partial-collection.ts";
import { budget } from "../../../support/budget.ts";

const SIZE = 4_000;
const WALL_MS = 1_000;
const ANY_VERSION = { version: 1, expiresAt: 0 };

function recordOf(kind: CollectionKind, id: number, number = id >> 2): MemberRecord {
  // A tenth of the stored fields have expired.
  const field = fieldPayload(3, utf8Bytes(String(number)), id % 10 === 0 && number === id >> 2 ? 1 : 0);
  const payload = { hash: field, sortedSet: scorePayload(number), set: NO_PAYLOAD, list: NO_PAYLOAD }[kind];
  return [utf8Bytes(`m${id}`), payload];
}

function filled(kind: CollectionKind): Collection {
  const collection = Collection.empty(kind);
  for (let id = 0; id < SIZE; id++)
    if (kind === "list") collection.insert(id, ...recordOf(kind, id));
    else collection.put(...recordOf(kind, id));
  return collection;
}

function textsOf(collection: Collection): string[] {
  const texts = ranksBetween(0, collection.size).map(
    (rank) => `${textOf(collection.member(rank))} ${collection.payload(rank).join()}`,
  );
  return collection.kind === "hash" || collection.kind === "set" ? texts.sort() : texts;
}

/** A partial collection, and the model of what it stands for. */
class Pair {
  readonly stored: Collection;
  readonly whole: Collection;
  partial: PartialCollection;
  fetches = 0;

  constructor(kind: CollectionKind) {
    [this.stored, this.whole] = [filled(kind), filled(kind)];
    this.whole.removeExpired(WALL_MS);
    const fetched = { header: this.stored.header, wallMs: WALL_MS, payloads: new Map(), results: new Map() };
    this.partial = new PartialCollection(fetched, 1);
  }

  complete<T>(call: (partial: PartialCollection) => T | undefined): T {
    for (;;) {
      const result = call(this.partial);
      if (result !== undefined) return result;
      const lacking = this.partial.stored.takeLacking();
      if (lacking === "whole") throw new Error("The whole collection is needed");
      this.fetches++;
      for (const each of lacking) this.partial.stored.add(each, packSelected(this.stored, each, WALL_MS));
    }
  }

  apply(operation: CollectionEdit["operation"], target: readonly MemberRecord[] | Selection): void {
    const { kind } = this.whole;
    const members = "type" in target ? packSelection(kind, target, 0) : packRecords(kind, target);
    const edit = { type: "edit", operation, members, by: 0, ttlMs: 0, metadata: undefined } as const;
    expect(this.complete((partial) => partial.apply(edit))).toEqual(applyEdit(this.whole, edit, NO_LIMITS));
  }

  compare(selection: Selection, comparesPosition = false): void {
    const [got, expected] = [
      this.complete((partial) => partial.select(selection)),
      select(this.whole, selection, 0),
    ];
    expect([textsOf(got.found), got.size]).toEqual([textsOf(expected.found), expected.size]);
    if (comparesPosition) expect(got.position).toBe(expected.position);
  }
}

function step(pair: Pair, chance: Prng): void {
  const { kind } = pair.whole;
  const id = (): number => (chance.chance(0.5) ? chance.below(30) : SIZE + 5 - chance.below(30));
  const record = (): MemberRecord => recordOf(kind, id(), 1 + (id() >> 2));
  const near = (): Selection => byRanks(chance.below(6), chance.below(24), chance.chance(0.5));
  const bound = (): MemberRecord => boundOf(id() >> 2, chance.pick(["before", "after"] as const)!);
  const limit = { start: chance.below(4), count: chance.below(20), isReverse: chance.chance(0.5) };
  const ofKind = {
    list: [
      () => pair.apply(chance.pick(["pushFirst", "pushLast"] as const)!, [record(), record()]),
      () => pair.apply("keepRange", byRanks(chance.below(4), -1 - chance.below(4))),
      () => pair.compare(near()),
    ],
    sortedSet: [
      () => pair.apply("removeRange", byRanks(chance.below(3), chance.below(4), chance.chance(0.5))),
      () => pair.compare(near()),
      () => pair.compare(byRankOf(record()[0]), true),
      () => pair.compare(selectionOf("score", { operands: [bound(), bound()], ...limit }), true),
    ],
    hash: [() => pair.apply("add", [record(), record()])],
    set: [],
  }[kind];
  const ofMembers = [
    () => pair.apply(chance.pick(["put", "remove"] as const)!, [record(), record()]),
    () => pair.compare(byMembers([record()[0], record()[0]])),
  ];
  chance.pick([...ofKind, ...(kind === "list" ? [] : ofMembers)])!();
  // As when a script returns its changes.
  if (chance.chance(0.1))
    pair.partial = new PartialCollection(pair.partial.stored.data, 1, pair.partial.revision(ANY_VERSION));
}

function changed(kind: CollectionKind, seed: number): Pair {
  const [pair, chance] = [new Pair(kind), new Prng(seed)];
  for (let count = 0; count < 60; count++) step(pair, chance);
  return pair;
}

test.each(COLLECTION_KINDS)(
  "a partial %s answers as a whole one, and its revision makes the same changes",
  (kind) => {
    for (let seed = 1; seed <= budget(30); seed++) {
      const { partial, stored, whole } = changed(kind, seed);

      stored.removeExpired(WALL_MS);
      applyEdit(stored, partial.revision(ANY_VERSION), NO_LIMITS);

      expect(textsOf(stored).join()).toBe(textsOf(whole).join());
    }
  },
);

test.each(["hash", "set", "sortedSet"] as const)(
  "a scan of a changed partial %s returns each member once",
  (kind) => {
    const pair = changed(kind, 1);
    const texts: string[] = [];

    for (let start = 0, isFirst = true; isFirst || start !== 0; isFirst = false) {
      const page = pair.complete((partial) => partial.select(selectionOf("scan", { start, count: 500 })));
      texts.push(...textsOf(page.found));
      start = page.position;
    }

    expect(texts.sort()).toEqual(textsOf(pair.whole).sort());
  },
);

test("a random selection of a changed partial set returns distinct members that it has, also new ones", () => {
  const pair = new Pair("set");
  const recordsFrom = (first: number): MemberRecord[] =>
    ranksBetween(first, first + 1_000).map((id) => recordOf("set", id));
  pair.apply("remove", recordsFrom(0));
  pair.apply("put", recordsFrom(SIZE));

  const { found } = pair.complete((partial) => partial.select(selectionOf("random", { count: 400 })));

  const ids = ranksBetween(0, found.size).map((rank) => Number(textOf(found.member(rank)).slice(1)));
  expect([ids.length, ids.filter((id) => id < 1_000)]).toEqual([400, []]);
  expect(Math.abs(ids.filter((id) => id >= SIZE).length - 100)).toBeLessThan(40);
});

test.each([
  ["list", "keepRange", byRanks(1, -1)],
  ["sortedSet", "removeRange", byRanks(0, 0)],
] as const)("100 pops of a partial %s take a few fetches", (kind, operation, range) => {
  const pair = new Pair(kind);

  for (let count = 0; count < 100; count++) {
    pair.compare(byRanks(0, 0));
    pair.apply(operation, range);
  }

  expect(pair.fetches).toBeLessThan(6);
});

test("a partial collection asks for the whole one when a selection takes all members", () => {
  const { partial } = new Pair("set");

  expect([partial.select(byRanks(0, -1)), partial.stored.takeLacking()]).toEqual([undefined, "whole"]);
});
