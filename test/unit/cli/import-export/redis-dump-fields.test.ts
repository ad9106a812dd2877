// Tests the fields `db` and `type` of lines that another tool has dumped from Redis.

import { expect, test } from "vitest";
import { parseLine } from "../../../../src/cli/import-export/jsonl-format.ts";

const parse = (fields: object) => parseLine(JSON.stringify({ key: "k", ttl: -1, ...fields }));

test.each([
  [{ db: 0 }, undefined],
  [{ db: 1 }, 1],
  [{ db: "15" }, 15],
  [{ database: 2 }, 2],
])("parseLine puts a line with %j into database %s", (fields, database) => {
  const entry = parse({ ...fields, type: "string", value: "v" });

  expect([entry.key, entry.database, entry.value]).toEqual(["k", database, "v"]);
});

test.each([
  ["hash", { tea: "2" }, "hash", [["tea", "2"]]],
  ["set", ["a"], "set", [["a"]]],
  ["list", ["a", "a"], "list", [["a"], ["a"]]],
  ["zset", [["a", "2.5"]], "sortedSet", [["a", 2.5]]],
  ["zset", { a: "-inf" }, "sortedSet", [["a", Number.NEGATIVE_INFINITY]]],
  ["zset", [{ value: "a", score: 1 }], "sortedSet", [["a", 1]]],
])("parseLine makes a collection of the %s %j", (type, value, kind, entries) => {
  expect(parse({ type, value }).value).toMatchObject({ type: kind, entries });
});

test.each([
  [{ db: 16, value: "v" }, "from 0 to 15"],
  [{ db: 1, database: 2, value: "v" }, "keep one"],
  [{ type: "stream", value: [] }, '"type" "stream" is none of'],
  [{ db: 0, type: "ReJSON-RL", value: {} }, "is none of"],
  [{ type: "set", value: "a" }, "must be an array"],
  [{ type: "zset", value: ["a", "1"] }, "pairs of a member and its score"],
  [{ type: "zset", value: [["a", ""]] }, "pairs of a member and its score"],
])("parseLine rejects %j", (fields, text) => {
  expect(() => parse(fields)).toThrow(text);
});

test("parseLine ignores a type that is not Redis's on a line without db", () => {
  expect(parse({ type: "user", value: ["a"] }).value).toEqual(["a"]);
});
