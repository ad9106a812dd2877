// The collection format and its editor: compared with a plain model, fuzzed, and applied in batches.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { CacheError } from "../../../../src/base/errors.ts";
import { decodeValue } from "../../../../src/client/values/value-codec.ts";
import { Collection } from "../../../../src/core/collections/collection.ts";
import {
  COLLECTION_KINDS,
  type CollectionKind,
  fieldPayload,
  type MemberRecord,
  NO_PAYLOAD,
  packRecords,
  scorePayload,
} from "../../../../src/core/collections/collection-format.ts";
import type { WriteRequest } from "../../../../src/core/messages/requests.ts";
import type { Change, CollectionEdit, Entry } from "../../../../src/core/messages/values.ts";
import { asPinned, bareValue, isPinned } from "../../../../src/core/shared/entry-metadata.ts";
import { applyBatch } from "../../../../src/core/write/apply-write-batch.ts";
import { applyEdit } from "../../../../src/core/write/collection-edits.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";

const WALL_MS = 1_800_000_000_000;

function recordOf(kind: CollectionKind, name: string, number = 0): MemberRecord {
  const field = fieldPayload(3, Buffer.from(String(number)));
  return [
    Buffer.from(name),
    { hash: field, set: NO_PAYLOAD, list: NO_PAYLOAD, sortedSet: scorePayload(number) }[kind],
  ];
}

function editOf(
  kind: CollectionKind,
  operation: CollectionEdit["operation"],
  names: readonly string[],
  by = 0,
): CollectionEdit {
  const members = packRecords(
    kind,
    names.map((name) => recordOf(kind, name, by)),
  );
  return { type: "edit", operation, members, by, ttlMs: 0, metadata: undefined };
}

const MEMBERS_MAX = 100_000;

function apply(changes: readonly Change[], held?: Pick<Entry, "format" | "value">, bytesMax = 2 ** 23) {
  const requests = changes.map(
    (change, index) => ({ key: "k", change, opClient: 1, opSeq: index, attempt: 1 }) as WriteRequest,
  );
  const limits = () => ({ bytesMax, membersMax: MEMBERS_MAX });
  const inputs = { wallMs: WALL_MS, limits, alwaysWritesTombstone: false, isInvalidated: () => false };
  const { outcomes, content, operations } = applyBatch(
    requests,
    held && ({ version: 5, expiresAt: 0, ...held } as Entry),
    inputs,
  );
  const results = outcomes.map((each) => (each.status === "ok" ? each.outcome : each.code));
  const stored = content?.value && decodeValue(content.format, content.value);
  return { results, content, stored, recorded: operations.map(({ number }) => number) };
}

const kinds = fc.constantFrom(...COLLECTION_KINDS);
// A length of 128 bytes or more is encoded in several bytes, so long names are included.
const names = fc.constantFrom(
  "",
  "a",
  "b",
  "ab",
  "é",
  "c",
  "d",
  "x".repeat(127),
  "x".repeat(128),
  "y".repeat(16_384),
);
const numbers = fc.constantFrom(-1, 0, 1, 1.5, Number.POSITIVE_INFINITY);

describe("Collection", () => {
  test("holds what a Map holds after any puts and removals, with and without its index", () => {
    const steps = fc.array(fc.tuple(fc.integer({ min: 0, max: 99 }), names, numbers), {
      maxLength: 200,
      size: "max",
    });
    fc.assert(
      fc.property(kinds, steps, (kind, list) => {
        const model = new Map<string, number>();
        let collection = Collection.empty(kind);

        for (const [choice, name, number] of list) {
          if (choice === 0) collection = Collection.open(collection.encode()) ?? Collection.empty(kind);
          if (choice < 35) expect(collection.remove(Buffer.from(name))).toBe(model.delete(name));
          else {
            expect(collection.put(...recordOf(kind, name, number))).toBe(!model.has(name));
            model.set(name, number);
          }
        }

        const entries = [...model];
        if (kind === "sortedSet")
          entries.sort(([a, x], [b, y]) =>
            x === y ? Buffer.compare(Buffer.from(a), Buffer.from(b)) : x - y,
          );
        const expected = packRecords(
          kind,
          entries.map(([name, number]) => recordOf(kind, name, number)),
        );
        expect(Buffer.compare(collection.encode().value ?? packRecords(kind, []), expected)).toBe(0);
        expect(collection.byteLength).toBe(expected.length);
      }),
      { numRuns: 60 },
    );
  });

  // Snapshots hold these bytes, so every later release must read them.
  test.each([
    ["hash", "c90000000b43010000000001016102" + "0337", [["a", 7]]],
    ["set", "c90000000c43010100000002016100" + "016200", [["a"], ["b"]]],
    ["sortedSet", "c90000001143010200000001016108" + "3ff8000000000000", [["a", 1.5]]],
    ["list", "c90000000c43010300000002016100" + "016100", [["a"], ["a"]]],
  ] as const)("keeps the format of a %s", (type, hex, entries) => {
    const records = entries.map(([name, number]) => recordOf(type, name, number));

    expect(Buffer.from(packRecords(type, records)).toString("hex")).toBe(hex);
    expect(decodeValue(0, Buffer.from(hex, "hex"))).toEqual({ type, entries });
  });

  test("keeps the format of a hash with an expiring field", () => {
    const time = "42b0000000000000";
    const hex = `c90000001b43020000000001${time}01610a83${time}37`;
    const hash = Collection.empty("hash");

    hash.put(Buffer.from("a"), fieldPayload(3, Buffer.from("7"), 2 ** 44));

    expect(Buffer.from(hash.encode().value!).toString("hex")).toBe(hex);
    expect(decodeValue(0, Buffer.from(hex, "hex"))).toEqual({ type: "hash", entries: [["a", 7, 2 ** 44]] });
  });

  // Set FUZZ_RUNS=1000000 to try more inputs.
  test("rejects damaged bytes or reads them exactly, in the node and in the client, and never throws", () => {
    const damage = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 8, 97, 0x7f, 0x80, 0xf8, 0xff)), {
      maxLength: 3,
    });
    const members = fc.array(fc.tuple(fc.constantFrom("", "a", "b", "x".repeat(130)), numbers), {
      maxLength: 4,
    });
    const seen = { valid: 0, invalid: 0 };
    const property = fc.property(kinds, members, damage, fc.nat(12), (kind, list, changes, cut) => {
      const whole = packRecords(
        kind,
        list.map(([name, number]) => recordOf(kind, name, number)),
      );
      for (const [at, byte] of changes) whole[at % whole.length] = byte;
      const value = whole.subarray(0, whole.length - Math.max(0, cut - 9));
      const before = Buffer.from(value);

      const collection = Collection.open({ format: 0, value });
      seen[collection === undefined ? "invalid" : "valid"]++;
      if (collection !== undefined && collection.size > 0)
        expect(before.equals(collection.encode().value!)).toBe(true);
      // Use the damaged bytes both as a stored value and as the member list of an edit.
      const own = (["put", "increment", "remove"] as const).map((operation) =>
        editOf(kind, operation, ["a"], 1),
      );
      apply(own.map((edit) => ({ ...edit, members: value })).concat(own), undefined);
      if (collection !== undefined)
        for (const edit of own) applyEdit(collection, edit, { bytesMax: 1_000, membersMax: 10 });
      collection?.encode();
      try {
        decodeValue(0, value);
      } catch (error) {
        if (!(error instanceof CacheError)) throw error;
      }

      expect(before.equals(value)).toBe(true);
    });
    fc.assert(property, { numRuns: Number(process.env.FUZZ_RUNS ?? 3_000) });

    expect(Math.min(seen.valid, seen.invalid)).toBeGreaterThan(300);
  });
});

describe("A batch of edits", () => {
  test("answers each edit, stores one value, and records each result for retries", () => {
    const { results, stored, recorded } = apply([
      editOf("sortedSet", "put", ["a", "b"], 2),
      editOf("sortedSet", "increment", ["a"], 0.5),
      editOf("sortedSet", "remove", ["absent"]),
      editOf("hash", "put", ["a"]),
      editOf("sortedSet", "put", ["b"], 1),
    ]);

    expect(results).toEqual([2, 2.5, false, "ERR_WRONG_TYPE", 0]);
    expect(recorded).toEqual([2, 2.5, 0]);
    expect(stored).toEqual({
      type: "sortedSet",
      entries: [
        ["b", 1],
        ["a", 2.5],
      ],
    });
  });

  test("deletes the key with its last member, and records that count", () => {
    const held = apply([editOf("set", "put", ["a", "b"])]).content;

    const { content, recorded } = apply([editOf("set", "remove", ["a", "b"])], held);

    expect(content).toMatchObject({ value: undefined });
    expect(recorded).toEqual([2]);
  });

  test("keeps its changes across a touch, and loses them to a later set or delete", () => {
    const add = (name: string) => editOf("set", "put", [name]);
    const text = {
      type: "set",
      value: Buffer.from("text"),
      format: 1,
      ttlMs: 0,
      condition: "none",
      ifVersion: 0,
    } as const;

    const touched = apply([add("a"), { type: "touch", ttlMs: 500 }, add("b"), { type: "touch", ttlMs: 700 }]);

    expect(touched).toMatchObject({
      stored: { entries: [["a"], ["b"]] },
      content: { expiresAt: WALL_MS + 700 },
    });
    expect(apply([add("a"), text, add("b")])).toMatchObject({
      stored: "text",
      results: [1, true, "ERR_WRONG_TYPE"],
    });
    expect(apply([add("a"), { type: "delete" }, add("b")]).stored).toMatchObject({ entries: [["b"]] });
  });

  test("applies the TTL and the metadata only when it creates the key", () => {
    const metadata = asPinned({ format: 1, value: NO_PAYLOAD }).value;
    const created = apply([{ ...editOf("set", "put", ["a"]), ttlMs: 100, metadata }]).content!;

    const changed = apply([{ ...editOf("set", "put", ["b"]), ttlMs: 900 }], created).content!;

    expect(changed.expiresAt).toBe(WALL_MS + 100);
    expect(isPinned(changed)).toBe(true);
    expect(Collection.open(bareValue(changed))?.size).toBe(2);
  });

  test("refuses an edit past the size limit as a whole, and applies the others", () => {
    const edits = [
      editOf("hash", "put", ["a"], 1),
      editOf("hash", "put", ["b", "a", "x".repeat(60)], 2),
      editOf("hash", "put", ["c"], 3),
    ];

    const { results, stored } = apply(edits, undefined, 64);

    expect(results).toEqual([1, "ERR_TOO_LARGE", 1]);
    expect(stored).toMatchObject({
      entries: [
        ["a", 1],
        ["c", 3],
      ],
    });
  });

  test("refuses a new member of a full collection, and still changes and removes members", {
    skip: IS_QUICK_TIER,
  }, () => {
    const full = Array.from({ length: MEMBERS_MAX }, (_, index) => recordOf("hash", String(index)));
    const edits = [
      editOf("hash", "put", ["new"]),
      editOf("hash", "increment", ["7"], 4),
      editOf("hash", "remove", ["8"]),
    ];

    const { results } = apply([...edits, edits[0]!], { format: 0, value: packRecords("hash", full) });

    expect(results).toEqual(["ERR_TOO_LARGE", 4, 1, 1]);
  });
});

test("rankOf finds every member after changes to a collection whose index is partly built", () => {
  const names = Array.from({ length: 200 }, (_, index) => recordOf("set", String(index)));
  const set = Collection.open({ format: 0, value: packRecords("set", names) })!;

  set.buildIndex(100);
  set.removeRanks(90, 110);
  set.insert(set.size, ...recordOf("set", "new"));
  set.buildIndex(200);

  const ranks = [...names, recordOf("set", "new")].map(([member]) => set.rankOf(member));
  expect(ranks.filter((rank) => rank >= 0)).toEqual(Array.from({ length: 181 }, (_, rank) => rank));
  expect(ranks.slice(90, 110)).toEqual(new Array(20).fill(-1));
});
