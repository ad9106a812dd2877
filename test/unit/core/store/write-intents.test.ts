import { describe, expect, it } from "vitest";
import type { TransactionItem } from "../../../../src/core/messages/values.ts";
import { isLive, isPrepared } from "../../../../src/core/store/entry.ts";
import {
  isSettledFrom,
  prepareChange,
  preparedOver,
  readPrepared,
  recordKeyOf,
  settledEntry,
} from "../../../../src/core/store/write-intents.ts";
import { entry, version, WALL_MS } from "../fixture.ts";

const RECORD = recordKeyOf("t1");
const [OLD, NEW] = [Uint8Array.of(1, 2), Uint8Array.of(3)];

function prepared(over: Partial<TransactionItem> = {}, before?: { readonly value: Uint8Array }) {
  const item = { key: "k", value: NEW, format: 2, expiresAt: 9, condition: "none", ifVersion: 0 } as const;
  const { value } = prepareChange({ ...item, isRead: false, ...over }, RECORD, WALL_MS);
  const current = before && { ...before, format: 1 as const, expiresAt: 7, version: version(1) };
  return entry({ ...preparedOver(value, current), version: version(5) });
}

describe("a prepared value", () => {
  it("readPrepared returns the old value, the new value and the transaction record", () => {
    const held = prepared({}, { value: OLD });

    expect(isPrepared(held)).toBe(true);
    expect(isLive(held, WALL_MS)).toBe(true);
    expect(readPrepared(held.value)).toEqual({
      record: RECORD,
      preparedMs: WALL_MS,
      before: { value: OLD, format: 1, expiresAt: 7, version: version(1) },
      after: { value: NEW, format: 2, expiresAt: 9 },
    });
  });

  it.each([
    ["committed", { value: NEW, format: 2, expiresAt: 9 }],
    ["aborted", { value: OLD, format: 1, expiresAt: 7 }],
    ["lost", { value: undefined, format: 0, expiresAt: 0 }],
  ] as const)("settledEntry applies the outcome %s, and keeps the version", (outcome, content) => {
    const held = prepared({}, { value: OLD });

    const settled = settledEntry(held, outcome);

    expect(settled).toMatchObject({ ...content, version: held.version });
    expect([isSettledFrom(settled, held), isSettledFrom(held, held)]).toEqual([true, false]);
  });

  it("settledEntry leaves a key unchanged that the transaction only read", () => {
    const [kept, absent] = [prepared({ isRead: true }, { value: OLD }), prepared({ isRead: true })];

    expect(settledEntry(kept, "committed")).toMatchObject({ value: OLD, format: 1, expiresAt: 7 });
    expect(settledEntry(absent, "committed").value).toBeUndefined();
  });

  it("readPrepared returns no value for malformed bytes", () => {
    const broken = [undefined, new Uint8Array(3), new Uint8Array(100)].map((value) => readPrepared(value));

    expect(broken.map(({ preparedMs, after }) => [preparedMs, after.value])).toEqual(
      Array.from({ length: 3 }, () => [0, undefined]),
    );
  });
});
