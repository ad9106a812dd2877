import { expect, test } from "vitest";
import { Call } from "../../../../../src/client/core/requests/call.ts";

test.each([
  ["the first attempt's time if it may be applied", "maybe", 0, 500],
  ["the retry's time if the first attempt was refused", "no", 0, 700],
  ["an earlier time if the machine was suspended", "maybe", 60_000, -59_500],
  ["the first attempt's time if the wall clock was set back", "maybe", -60_000, 500],
] as const)("Call.beginAttempt returns %s", (_title, applied, jumpMs, expected) => {
  const call = new Call(1, { kind: "clear", slots: [] }, 1, { startMs: 0, deadlineMs: 1_000 });
  call.beginAttempt({ monoMs: 500, wallMs: 1e12 + 500 });
  call.note("a:1", "failed", applied);

  expect(call.beginAttempt({ monoMs: 700, wallMs: 1e12 + 700 + jumpMs })).toBe(expected);
});
