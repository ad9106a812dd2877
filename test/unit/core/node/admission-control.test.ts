import { describe, expect, test } from "vitest";
import {
  AdmissionControl,
  CALM_MS,
  STANDING_MS,
  TARGET_MS,
  YIELD_MS,
} from "../../../../src/core/node/admission-control.ts";

/** Returns the admission decision for each frame, given as [time, time spent in the queue]. */
function run(frames: readonly (readonly [atMs: number, waitedMs: number])[]): readonly number[] {
  const admission = new AdmissionControl();
  return frames.map(([atMs, waitedMs]) => admission.consider(waitedMs, atMs));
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
  ])("consider admits %s", (_name, frames) => {
    expect(run(frames).every((retryAfterMs) => retryAfterMs === 0)).toBe(true);
  });

  test("refuses only requests that waited longer than the target during overload", () => {
    const standing = steady(0, STANDING_MS + 1, TARGET_MS);
    const atMs = STANDING_MS + 10;
    const results = run([...standing, [atMs, TARGET_MS], [atMs + 1, TARGET_MS - 1], [atMs + 2, TARGET_MS]]);

    expect(results.slice(0, -4).every((each) => each === 0)).toBe(true);
    expect(results.slice(-4).map((each) => each > 0)).toEqual([true, true, false, true]);
  });

  test("review ends the overload after a period without delayed requests", () => {
    const admission = new AdmissionControl();
    for (const [atMs, waitedMs] of steady(0, STANDING_MS + 5, TARGET_MS)) admission.consider(waitedMs, atMs);
    expect(admission.isRefusing).toBe(true);

    admission.consider(1, STANDING_MS + CALM_MS - 1);
    expect(admission.isRefusing).toBe(true);
    admission.review(STANDING_MS + CALM_MS);

    expect(admission.isRefusing).toBe(false);
    expect(admission.consider(TARGET_MS, STANDING_MS + CALM_MS + 1)).toBe(0);
  });

  test("sheds no request after an event loop stall", () => {
    const admission = new AdmissionControl();
    admission.consider(TARGET_MS, 0);
    admission.stalled();

    expect(admission.consider(TARGET_MS, STANDING_MS)).toBe(0);
  });

  test("slows background work for a while when a CPU quota has paused the process", () => {
    const admission = new AdmissionControl();

    admission.throttled(0);

    expect([admission.isBusy(0), admission.isBusy(CALM_MS)]).toEqual([true, false]);
  });

  test("isBusy is true for 250 ms after a request was delayed", () => {
    const admission = new AdmissionControl();
    expect(admission.isBusy(0)).toBe(false);

    admission.consider(YIELD_MS, 10);

    expect([admission.isBusy(10), admission.isBusy(259), admission.isBusy(260)]).toEqual([true, true, false]);
  });
});
