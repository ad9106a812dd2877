import { expect, test } from "vitest";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { NodeEvent } from "../../../../src/core/events.ts";
import type { Ring } from "../../../../src/core/ring/ring.ts";
import { EnactedChangeMonitor } from "../../../../src/server/observability/enacted-change-monitor.ts";
import { aStatus } from "../fakes.ts";

const IDLE = aStatus().change;
const member = "a" as MemberId;

/** A ring with one letter for each member. "ab>cd" is a step towards the ring "cd". */
function ringOf(text: string): Ring {
  const [ids, last] = text.split(">");
  return {
    id: text,
    members: [...ids!].map((id) => ({ id })),
    ends: last && { last: ringOf(last) },
  } as unknown as Ring;
}

/** A monitor that has seen these rings. */
function after(...rings: string[]): EnactedChangeMonitor {
  const monitor = new EnactedChangeMonitor(() => ringOf(rings.shift()!));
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

test("EnactedChangeMonitor reports all steps of a change as one", () => {
  for (const rings of [["abcde>cde"], ["abcde>cde", "abcde>cde", "cde"]])
    expect(after("abc", ...rings).annotate(IDLE, 0).enacted).toEqual({
      entering: ["d", "e"],
      going: ["a", "b"],
    });
});

test.each([
  { type: "memberLiveness", member, liveness: "dead" },
  { type: "memberRingState", member, ringState: "warming" },
])("EnactedChangeMonitor forgets the change at %j", (event) => {
  const monitor = after("abc", "abcd");

  monitor.note(event as NodeEvent, 1);

  expect(monitor.annotate(IDLE, 2).enacted).toBeUndefined();
});
