import { expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { NodeEvent } from "../../../../src/core/events.ts";
import { EnactedChangeMonitor } from "../../../../src/server/observability/enacted-change-monitor.ts";
import { aStatus } from "../fakes.ts";

const IDLE = aStatus().change;
const member = "a" as MemberId;

/** A monitor that has seen these rings, each with one letter for a member. */
function after(...rings: string[]): EnactedChangeMonitor {
  const monitor = new EnactedChangeMonitor(() => [...rings.shift()!] as MemberId[]);
  while (rings.length > 0) monitor.note({ type: "ringChanged" } as NodeEvent, 0);
  return monitor;
}

test("EnactedChangeMonitor reports a change while it settles and shortly after, but not a first ring", () => {
  const monitor = after("abc", "abd");

  expect(monitor.annotate(IDLE, 5_000).enacted).toEqual({ entering: ["d"], going: ["c"] });
  expect(monitor.annotate({ ...IDLE, phase: "settling" }, 60_000).enacted).toBeDefined();
  expect(monitor.annotate(IDLE, 60_000).enacted).toBeUndefined();
  expect(after("abc").annotate(IDLE, 0).enacted).toBeUndefined();
});

test.each([
  { type: "memberLiveness", member, liveness: "dead" },
  { type: "memberRingState", member, ringState: "warming" },
])("EnactedChangeMonitor forgets the change at %j", (event) => {
  const monitor = after("abc", "abcd");

  monitor.note(event as NodeEvent, 1);

  expect(monitor.annotate(IDLE, 2).enacted).toBeUndefined();
});
