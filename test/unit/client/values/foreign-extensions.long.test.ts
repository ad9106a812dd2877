// Extensions that an application registers with msgpackr do not change what Ringhold stores.

import { expect, test } from "vitest";
import { run } from "../../../support/programs.ts";

// In a process of its own, because a registration cannot be undone.
const PROGRAM = `
import assert from "node:assert";
import { createRequire } from "node:module";
import * as imported from "msgpackr";
import { decodeValue, encodeValue } from "./src/client/values/value-codec.ts";
class Money { cents = 5; }
for (const { addExtension } of [imported, createRequire(import.meta.url)("msgpackr")])
  for (const [Class, type] of [[Money, 1], [Set, 2], [Date, 0x6d]])
    addExtension({ Class, type, write: () => "foreign", read: () => "foreign" });
const others = [new Set([1]), new Date(5), new Map([[1, 2]])];
const read = [new Money(), ...others].map((value) => encodeValue(value, 1000)).map(({ format, bytes }) => decodeValue(format, bytes));
assert.deepStrictEqual(read, [{ cents: 5 }, ...others]);
console.log(imported.unpack(imported.pack(new Money())));`;

test("decodeValue returns what was stored when the application has registered msgpackr extensions", async () => {
  expect(await run(process.execPath, ["--import", "tsx", "--input-type=module", "-e", PROGRAM])).toBe(
    "foreign\n",
  );
});
