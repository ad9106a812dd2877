import { expect, test } from "vitest";
import { NodeLink } from "../../../../src/client/connections/node-link.ts";
import { judgeOverdue } from "../../../../src/client/requests/overdue-attempts.ts";
import { CLIENT_TIMING } from "../../../../src/client/requests/timeouts-and-limits.ts";

const NOW_MS = 10_000;

/** Judges a write at the first of three nodes, whose last answers took `latencies`. */
function judgeWrite(latencies: number[], { waitedMs = 0, silentMs = 0, writtenAgoMs = 0 }) {
  const links = latencies.map((ms, index) => {
    const link = new NodeLink(`n${index}`, CLIENT_TIMING, 0);
    const monoMs = index === 0 ? NOW_MS - silentMs : NOW_MS;
    link.writtenMs = NOW_MS - writtenAgoMs;
    link.heard(monoMs);
    link.answered(monoMs - ms, { monoMs, wallMs: 0 }, 0);
    return link;
  });
  const sentMs = NOW_MS - waitedMs;
  const attempt = { link: links[0]!, sentMs, deadlineMs: sentMs + 1_000 };
  const write = { ...attempt, isNodeAtFault: false, isCoordinatedWrite: true };
  return judgeOverdue(write, { links, areTwoLeft: false }, NOW_MS);
}

test.each([
  ["failOver", 120, [2, 2, 2]],
  ["failOver", 120, [150, 150, 2]],
  ["wait", 190, [100, 100, 100]],
  ["failOver", 200, [100, 100, 100]],
  ["failOver", 450, [900, 900, 900]],
])("judgeOverdue returns %s after %i ms of silence, with latencies of %j", (verdict, ms, latencies) => {
  expect(judgeWrite(latencies, { waitedMs: ms, silentMs: ms, writtenAgoMs: ms })).toBe(verdict);
});

test.each([
  ["wait", 440],
  ["failOver", 450],
])("judgeOverdue returns %s when the only busy node finished a write %i ms ago", (verdict, writtenAgoMs) => {
  expect(judgeWrite([400, 2, 2], { waitedMs: 600, writtenAgoMs })).toBe(verdict);
});

test.each([
  ["failOver", 450, [150, 150, 20]],
  ["wait", 590, [150, 150, 150]],
  ["failOver", 610, [150, 150, 150]],
])("judgeOverdue returns %s after %i ms at a live node, with latencies of %j", (verdict, ms, latencies) => {
  expect(judgeWrite(latencies, { waitedMs: ms, writtenAgoMs: ms })).toBe(verdict);
});
