// After `PROTOCOL_MIN` has been raised (RELEASING.md), these tests name the code that no peer needs any more.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { PROTOCOL_MIN } from "../../src/core/messages/protocol.ts";

const FILES = ["src", "test/sim", "test/unit", "test/system/upgrade"].flatMap((folder) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" }).map((name) => join(folder, name)),
);
const LINES = FILES.filter((file) => file.endsWith(".ts")).flatMap((file) =>
  readFileSync(file, "utf8")
    .split("\n")
    .map((text, index) => ({ text, at: `${file}:${index + 1}: ${text.trim()}` })),
);

/** The lines with a guard that always holds, or a comment on a protocol that is no longer spoken. */
function obsoleteAt(protocolMin: number): readonly string[] {
  const numbersIn = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map((it) => Number(it[1]));
  return LINES.filter(
    ({ text }) =>
      numbersIn(text, /\bPROTOCOL_(\d+)\b/g).some((number) => number <= protocolMin) ||
      numbersIn(text, /\b[Pp]rotocol (\d+)\b/g).some((number) => number < protocolMin),
  ).map(({ at }) => at);
}

test("no code remains for a protocol below PROTOCOL_MIN", () => {
  expect(obsoleteAt(PROTOCOL_MIN), "Delete these guards, and the code for the other case").toEqual([]);
});

test("raising PROTOCOL_MIN would name the guards of the next protocol", () => {
  expect(obsoleteAt(PROTOCOL_MIN + 1).join("\n")).toMatch(/protocol\.ts:\d+: export const PROTOCOL_\d/);
});

test("every guard names its protocol by a constant, so that it can be found", () => {
  const literal = /\b(speaks|allSpeak|lacking)\((\w+, )?\d+\)|\.protocol [<>]=? \d/;

  expect(LINES.filter(({ text, at }) => at.startsWith("src") && literal.test(text))).toEqual([]);
});
