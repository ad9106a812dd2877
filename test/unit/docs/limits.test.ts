// Checks that the limits in the manual match the code. The rarer ones are generated from it.

import { describe, expect, test } from "vitest";
import { REPLICATION_DEFAULTS } from "../../../src/core/options.ts";
import { allRows, readPage } from "../../support/pages.ts";
import { limitsSections } from "./api-reference/limits.ts";
import { evaluate, type Figure, numberOf } from "./source-constants.ts";

/** The expected figures for each row of the limits table, keyed by its first cell. */
const SOURCES: Readonly<Record<string, readonly Figure[]>> = {
  "key size": ["wire KEY_BYTES_MAX"],
  "size of a value, collection or published message": [
    "server VALUE_BYTES_DEFAULT",
    "core/collections COLLECTION_BYTES_DEFAULT",
    "server VALUE_BYTES_MAX",
  ],
  "tags per value": ["core TAGS_MAX", "core TAG_BYTES_MAX"],
  "keys per transaction": ["wire TRANSACTION_KEYS_MAX"],
  "members of a [hash, set or sorted set](sdk.md#collections)": ["core/collections COLLECTION_MEMBERS_MAX"],
  "a node's entries and their metadata": ["server MEMORY_BYTES_DEFAULT", "server MEMORY_BYTES_MAX"],
  "pinned entries and locks": [],
};

/** Returns the ways in which the manual may write a value. */
function textsOf(value: number): readonly string[] {
  const count = value.toLocaleString("en");
  const units: readonly (readonly [number, string])[] = [
    ...([
      [1024, "KiB"],
      [1024 ** 2, "MiB"],
      [1024 ** 3, "GiB"],
    ] as const),
    ...([
      [1, "ms"],
      [1000, "s"],
      [60_000, "minutes"],
    ] as const),
  ];
  return [count, ...units.map(([unit, name]) => `${(value / unit).toLocaleString("en")} ${name}`)];
}

function isWritten(text: string, value: number): boolean {
  return textsOf(value).some((written) => new RegExp(`(?<![\\d,.])${written}(?![\\d,.]*\\d)`).test(text));
}

describe("The tables of limits", () => {
  const rows = allRows(readPage("docs/reference.md")).filter((row) => row.what !== undefined);

  test("have exactly one row for each limit in SOURCES", () => {
    const named = rows.map((row) => row.what!);

    expect(named).toEqual([...new Set(named)]);
    expect([...named].sort()).toEqual(Object.keys(SOURCES).sort());
  });

  test.each(rows.map((row) => [row.what!, row] as const))("give the code's figures for %s", (what, row) => {
    const text = `${row.what} ${row.limit} ${row["at the limit"]}`;
    for (const source of SOURCES[what] ?? []) {
      const value = numberOf(source);
      expect({ source, value, isSaid: isWritten(text, value) }).toEqual({ source, value, isSaid: true });
    }
  });

  test("are current in the API reference; if not, run `npm run docs:api`", () => {
    expect(readPage("docs/api/limits.md").text).toContain(limitsSections().join("\n\n"));
  });

  test("leave the number of remembered operations to the guarantees, which give the code's figure", () => {
    expect(isWritten(readPage("docs/guarantees.md").text, REPLICATION_DEFAULTS.operationsMax)).toBe(true);
  });

  test("are not matched by a figure that only contains the expected digits", () => {
    expect(isWritten("8 MiB (option)", 8 * 1024 * 1024)).toBe(true);
    expect(isWritten("18 MiB", 8 * 1024 * 1024)).toBe(false);
    expect(isWritten("1,024 bytes", 24)).toBe(false);
    expect(isWritten("10,000", 10)).toBe(false);
    expect(evaluate("32 * 1024 ** 3")).toBe(32 * 1024 ** 3);
  });
});
