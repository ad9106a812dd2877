import { describe, expect, test } from "vitest";
import {
  AdmissionControl,
  CALM_MS,
  STANDING_MS,
  TARGET_MS,
} from "../../../../src/core/node/admission-control.ts";
import { YIELD_MS } from "../../../../src/core/repair/copy-pacer.ts";

const frameOf = (waitedMs: number, client = 1, count = 1) => ({ client, count, waitedMs });

/** Returns the admission decision for each frame, given as [time, time spent in the queue]. */
function run(frames: readonly (readonly [atMs: number, waitedMs: number])[]): readonly boolean[] {
  const admission = new AdmissionControl();
  return frames.map(([atMs, waitedMs]) => admission.refuses(frameOf(waitedMs), atMs));
}

/** Returns one frame for every 5 ms of the period, each of which was queued for `waitedMs`. */
function steady(fromMs: number, toMs: number, waitedMs: number): [number, number][] {
  const frames: [number, number][] = [];
  for (let atMs = fromMs; atMs < toMs; atMs += 5) frames.push([atMs, waitedMs]);
  return frames;
}

describe("AdmissionControl", () => {
  test.each([
    ["frames that did not wait", steady(0, 2_000, 0)],
    ["a standing queue that leaves most of the default timeout", steady(0, 10_000, 150)],
    ["waits below the target", steady(0, 2_000, TARGET_MS - 0.1)],
    ["one burst, however long its last frame waited", steady(0, STANDING_MS, 400)],
    [
      "waits with a frame now and then that did not",
      steady(0, 2_000, 3 * TARGET_MS).map(([atMs, waitedMs], index): [number, number] => [
        atMs,
        index % 15 === 0 ? 3 : waitedMs,
      ]),
    ],
  ])("refuses admits %s", (_name, frames) => {
    expect(run(frames)).not.toContain(true);
  });

  test("refuses only requests that waited longer than the target during overload", () => {
    const standing = steady(0, STANDING_MS + 1, TARGET_MS);
    const atMs = STANDING_MS + 10;
    const results = run([...standing, [atMs, TARGET_MS], [atMs + 1, TARGET_MS - 1], [atMs + 2, TARGET_MS]]);

    expect(results.slice(0, -4)).not.toContain(true);
    expect(results.slice(-4)).toEqual([true, true, false, true]);
  });

  test.each([
    ["waits as long", TARGET_MS],
    ["does not wait", 0],
  ])("refuses the heaviest connection alone, beside a light one that %s", (_, lightMs) => {
    const admission = new AdmissionControl();
    const refused = new Set<number>();

    for (const [atMs] of steady(0, 4 * STANDING_MS, 0))
      for (const frame of [frameOf(TARGET_MS, 7, 100), frameOf(lightMs, 8)])
        if (admission.refuses(frame, atMs)) refused.add(frame.client);

    expect([...refused]).toEqual([7]);
    expect(admission.heaviest).toBe(7);
  });

  test("review ends the overload after a period without delayed requests", () => {
    const admission = new AdmissionControl();
    for (const [atMs, waitedMs] of steady(0, STANDING_MS + 5, TARGET_MS))
      admission.refuses(frameOf(waitedMs), atMs);
    expect(admission.isRefusing).toBe(true);

    admission.refuses(frameOf(1), STANDING_MS + CALM_MS - 1);
    expect(admission.isRefusing).toBe(true);
    admission.review(STANDING_MS + CALM_MS);

    expect(admission.isRefusing).toBe(false);
    expect(admission.refuses(frameOf(TARGET_MS), STANDING_MS + CALM_MS + 1)).toBe(false);
  });

  test("sheds no request after an event loop stall", () => {
    const admission = new AdmissionControl();
    admission.refuses(frameOf(TARGET_MS), 0);
    admission.stalled();

    expect(admission.refuses(frameOf(TARGET_MS), STANDING_MS)).toBe(false);
  });

  test("slows background work for a while when a CPU quota has paused the process", () => {
    const admission = new AdmissionControl();

    admission.throttled(0);

    expect([admission.isBusy(0), admission.isBusy(CALM_MS)]).toEqual([true, false]);
  });

  test("isBusy is true for 250 ms after a request was delayed", () => {
    const admission = new AdmissionControl();
    expect(admission.isBusy(0)).toBe(false);

    admission.refuses(frameOf(YIELD_MS), 10);

    expect([admission.isBusy(10), admission.isBusy(259), admission.isBusy(260)]).toEqual([true, true, false]);
  });
});
