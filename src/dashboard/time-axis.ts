// The charts' time axis: it spans the samples that exist, up to 15 minutes. Pure.

import { SAMPLE_MS, SAMPLES_MAX } from "./node-and-cluster-reports.ts";

const SPAN_MS_MIN = 10_000;
const SPAN_MS_MAX = SAMPLES_MAX * SAMPLE_MS;
/** Intervals between labels, so that labels fall on round times. */
const STEPS_MS = [5_000, 10_000, 15_000, 20_000, 30_000, 60_000, 120_000, 300_000];
const LABELS_MAX = 3;

export interface TimeAxis {
  readonly fromMs: number;
  readonly spanMs: number;
  readonly stepMs: number;
  readonly labelsMs: readonly number[];
}

/** Returns the axis from the oldest sample until now. */
export function timeAxisOf(samples: readonly { readonly atMs: number }[], nowMs: number): TimeAxis {
  const spanMs = Math.min(SPAN_MS_MAX, Math.max(SPAN_MS_MIN, nowMs - (samples[0]?.atMs ?? nowMs)));
  const fromMs = nowMs - spanMs;
  const stepMs = STEPS_MS.find((ms) => spanMs <= LABELS_MAX * ms) ?? spanMs;
  const labelsMs = Array.from(
    { length: LABELS_MAX },
    (_, index) => (Math.ceil(fromMs / stepMs) + index) * stepMs,
  );
  return { fromMs, spanMs, stepMs, labelsMs: labelsMs.filter((ms) => ms <= nowMs) };
}
