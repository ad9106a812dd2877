import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { DeduplicationTable, type KnownOperation } from "../../../../src/core/replica/deduplication-table.ts";

describe("DeduplicationTable", () => {
  test("find returns an empty record for an unknown operation", () => {
    expect(new DeduplicationTable(10).find(1, 1)).toEqual({
      fence: 0,
      version: 0,
      attempt: 0,
      number: 0,
      wasInSync: false,
    });
  });

  test("records the stored version and its attempt", () => {
    const table = new DeduplicationTable(10);

    table.record(1, 5, { version: 100, attempt: 2, number: 7, wasInSync: true });

    expect(table.find(1, 5)).toEqual({ fence: 2, version: 100, attempt: 2, number: 7, wasInSync: true });
    expect(table.find(2, 5).version).toBe(0);
  });

  test("a fence never falls, and keeps the recorded outcome", () => {
    const table = new DeduplicationTable(10);
    table.record(1, 1, { version: 9, attempt: 1, number: 0, wasInSync: true });

    table.fence(1, 1, 3);
    table.fence(1, 1, 2);

    expect(table.find(1, 1)).toEqual({ fence: 3, version: 9, attempt: 1, number: 0, wasInSync: true });
  });

  test("find returns the latest attempt that stored a version when that version is reported again", () => {
    const table = new DeduplicationTable(10);
    table.record(1, 1, { version: 9, attempt: 3, number: 7, wasInSync: true });

    table.record(1, 1, { version: 9, attempt: 1, number: 7, wasInSync: true });

    expect(table.find(1, 1)).toEqual({ fence: 3, version: 9, attempt: 3, number: 7, wasInSync: true });
  });

  test("record drops the oldest operation when the table is full", () => {
    const table = new DeduplicationTable(2);

    for (const seq of [1, 2, 3])
      table.record(1, seq, { version: seq, attempt: 1, number: 0, wasInSync: true });

    expect(table.size).toBe(2);
    expect(table.find(1, 1).version).toBe(0);
    expect(table.find(1, 3).version).toBe(3);
  });

  test("record ignores a write without an operation ID", () => {
    const table = new DeduplicationTable(2);

    table.record(0, 1, { version: 1, attempt: 1, number: 0, wasInSync: true });

    expect(table.size).toBe(0);
  });
});

describe("DeduplicationTable against an array", () => {
  test("returns the same results for random operations and capacities", () => {
    const step = fc.record({
      isFence: fc.boolean(),
      client: fc.constantFrom(1, 2, 2 ** 40, 2 ** 48 - 1),
      seq: fc.integer({ min: 1, max: 60 }),
      attempt: fc.integer({ min: 1, max: 3 }),
    });
    fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 80 }),
        fc.array(step, { maxLength: 400, size: "max" }),
        (countMax, steps) => {
          const table = new DeduplicationTable(countMax);
          const nothing = table.find(1, 1);
          // The newest record comes first.
          const model: { key: string; known: KnownOperation }[] = [];

          for (const [index, { isFence, client, seq, attempt }] of steps.entries()) {
            const key = `${client}:${seq}`;
            const last = model.find((each) => each.key === key);
            const fence = Math.max(last?.known.fence ?? 0, attempt);
            const stored = { version: index + 1, attempt, number: 7 - index, wasInSync: index % 3 > 0 };
            if (isFence) table.fence(client, seq, attempt);
            else table.record(client, seq, stored);
            const known = { ...(isFence ? (last?.known ?? nothing) : stored), fence };
            if (last !== undefined && (isFence || last.known.version === 0)) last.known = known;
            else model.unshift({ key, known });
            model.splice(countMax);
          }

          expect(table.size).toBe(model.length);
          for (const client of [1, 2, 2 ** 40, 2 ** 48 - 1]) {
            for (let seq = 1; seq <= 60; seq++) {
              const records = model.filter(({ key }) => key === `${client}:${seq}`).map(({ known }) => known);
              expect(table.find(client, seq)).toEqual(records[0] ?? nothing);
              const stored = records.flatMap(({ version, number }) =>
                version > 0 ? { version, number } : [],
              );
              expect(table.recordsOf(client, seq)).toEqual(stored);
            }
          }
        },
      ),
      { numRuns: 40 },
    );
  });
});

describe("DeduplicationTable at its bound", () => {
  const STORED = { version: 9, attempt: 1, number: 0, wasInSync: true };

  test.each([1, 7, 1_024, 2_501])(
    "hasDroppedSince covers every dropped record, and few others, with room for %i",
    (size) => {
      const table = new DeduplicationTable(size);

      for (let ms = 1; ms <= 3 * size; ms++) {
        table.setTime(ms);
        table.record(1, ms, STORED);

        expect(table.hasDroppedSince(ms - size)).toBe(ms > size);
        expect(table.hasDroppedSince(ms - size + 3)).toBe(false);
      }
    },
  );

  test.each<[string, (table: DeduplicationTable) => void]>([
    ["is dropped", (table) => [1, 2].map((seq) => table.record(3, seq, STORED))],
    ["is retracted", (table) => table.retract(1, 2, 9)],
    ["gets another version", (table) => table.record(1, 2, { ...STORED, version: 10 })],
  ])("operationsOf returns no part of a batch when one of its writes %s", (_name, lose) => {
    const table = new DeduplicationTable(4);
    const batch = { opClient: 2, opSeq: 1, version: 9 };
    const writes = [1, 2].map((opSeq) => ({ opClient: 1, opSeq, attempt: 1, number: 0 }));
    for (const { opClient, opSeq } of [...writes, batch]) table.record(opClient, opSeq, STORED);
    table.link(batch, writes);
    expect(table.operationsOf(batch)).toEqual(writes);

    lose(table);

    expect(table.operationsOf(batch)).toEqual([]);
  });
});
