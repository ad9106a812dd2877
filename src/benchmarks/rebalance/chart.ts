// Charts of latency over time, as a terminal sparkline and as SVG. Pure. Each benchmarked system gets one
// panel, with the same axes and a logarithmic latency scale. Rebalancing periods are shaded. A data point
// covers 250 ms; a terminal column that covers several points shows the worst.

import { escapeXml, svgDocument } from "../svg.ts";
import type { Phase, SubjectResult } from "./scenario.ts";
import type { Bucket } from "./timeline.ts";

const BARS = "▁▂▃▄▅▆▇█";

/** Draws a sparkline of p99 latency for each benchmarked system, and marks each rebalancing period. */
export function terminalChart(results: readonly SubjectResult[], widthMax = 72): string[] {
  const scale = scaleOf(results);
  const lines: string[] = [];
  for (const result of results) {
    const width = Math.max(1, Math.min(widthMax, result.buckets.length));
    const seconds = secondsOf(result);
    const columns = Array.from({ length: width }, (_, column) => {
      const [from, to] = [(column * seconds) / width, ((column + 1) * seconds) / width];
      const inside = result.buckets.filter(({ atSeconds }) => atSeconds >= from && atSeconds < to);
      return Math.max(0, ...inside.map(({ p99Ms }) => p99Ms));
    });
    const bars = columns.map((ms) =>
      ms === 0 ? " " : BARS[Math.round(scale.share(ms) * (BARS.length - 1))]!,
    );
    lines.push(`${result.subject}: p99 per ${((seconds * 1000) / width).toFixed(0)} ms, ${scale.text}`);
    lines.push(`  ${bars.join("")}`, ...ruler(result.phases, seconds, width).map((line) => `  ${line}`));
  }
  return lines;
}

/** Returns the lines under the terminal chart. They mark each rebalancing period, as in `add─────`. */
function ruler(phases: readonly Phase[], seconds: number, width: number): string[] {
  const marks = phases
    .filter(({ isMove }) => isMove)
    .map(({ name, fromSeconds, toSeconds }) => {
      const from = Math.floor((fromSeconds / seconds) * width);
      const text = name.padEnd(Math.ceil((toSeconds / seconds) * width) - from, "─");
      return { from, to: from + text.length + 1, text };
    });
  return inRows(marks).map((row) => row.reduce((line, { from, text }) => line.padEnd(from) + text, ""));
}

/** Puts each label, in order, into the first row in which it starts after the others end. */
function inRows<Label extends Readonly<Record<"from" | "to", number>>>(labels: readonly Label[]): Label[][] {
  const rows: Label[][] = [];
  for (const label of labels) {
    const free = rows.find((row) => row.at(-1)!.to <= label.from);
    if (free === undefined) rows.push([label]);
    else free.push(label);
  }
  return rows;
}

interface Scale {
  /** Position of a latency on the logarithmic axis, 0 to 1. */
  share(ms: number): number;
  readonly minMs: number;
  readonly maxMs: number;
  readonly text: string;
}

/** Returns a logarithmic axis from the lowest p50 to the slowest call, rounded out to powers of ten. */
function scaleOf(results: readonly SubjectResult[]): Scale {
  const all = results.flatMap(({ buckets }) => buckets.filter(({ calls }) => calls > 0));
  const low = Math.min(1, ...all.map(({ p50Ms }) => p50Ms));
  const high = Math.max(10, ...all.map(({ maxMs }) => maxMs));
  const [minDecade, maxDecade] = [Math.floor(Math.log10(Math.max(0.01, low))), Math.ceil(Math.log10(high))];
  const [minMs, maxMs] = [10 ** minDecade, 10 ** maxDecade];
  const share = (ms: number): number =>
    Math.min(1, Math.max(0, (Math.log10(Math.max(minMs, ms)) - minDecade) / (maxDecade - minDecade)));
  return { share, minMs, maxMs, text: `from ${msText(minMs)} (▁) to ${msText(maxMs)} (█), logarithmic` };
}

const PANEL = { left: 84, right: 16, top: 34, width: 820, height: 190, gap: 42 } as const;
/** The letter width is an upper bound for common fonts. */
const LABEL = { height: 15, letterWidth: 7.5 } as const;
const SERIES: readonly {
  readonly name: string;
  readonly colour: string;
  readonly of: (bucket: Bucket) => number;
}[] = [
  { name: "slowest", colour: "#c9c9c9", of: ({ maxMs }) => maxMs },
  { name: "p99", colour: "#d1495b", of: ({ p99Ms }) => p99Ms },
  { name: "p50", colour: "#30638e", of: ({ p50Ms }) => p50Ms },
];

/** Draws latency over time as an SVG document, with one panel per benchmarked system. */
export function svgChart(results: readonly SubjectResult[], title: string): string {
  const scale = scaleOf(results);
  const seconds = Math.max(1, ...results.map(secondsOf));
  const width = PANEL.left + PANEL.width + PANEL.right;
  const elements: string[] = [];
  let height = 30;
  for (const result of results) {
    const labels = stepLabels(result, seconds);
    const top = height + PANEL.top + labels.length * LABEL.height;
    elements.push(...panel(result, { scale, seconds, top, labels }));
    height = top + PANEL.height + PANEL.gap;
  }
  return svgDocument({ title, width, height }, elements);
}

interface StepLabel {
  readonly text: string;
  readonly from: number;
  readonly to: number;
  /** Where the step's shaded period starts, and its width. */
  readonly x: number;
  readonly width: number;
}

/** Returns the rows of labels above a panel. A label starts with its step, unless it would be cut off. */
function stepLabels({ phases }: SubjectResult, seconds: number): StepLabel[][] {
  const labels = phases
    .filter(({ isMove }) => isMove)
    .map(({ name, fromSeconds, toSeconds }) => {
      const text = `${name} ${(toSeconds - fromSeconds).toFixed(1)} s`;
      const length = (text.length + 1) * LABEL.letterWidth;
      const x = PANEL.left + (fromSeconds / seconds) * PANEL.width;
      const from = Math.min(x, PANEL.left + PANEL.width + PANEL.right - length);
      const width = Math.max(1, ((toSeconds - fromSeconds) / seconds) * PANEL.width);
      return { text, from, to: from + length, x, width };
    });
  return inRows(labels);
}

interface PanelOptions {
  readonly scale: Scale;
  readonly seconds: number;
  readonly top: number;
  readonly labels: readonly (readonly StepLabel[])[];
}

function panel(result: SubjectResult, { scale, seconds, top, labels }: PanelOptions): string[] {
  const x = (atSeconds: number): number => PANEL.left + (atSeconds / seconds) * PANEL.width;
  const y = (ms: number): number => top + PANEL.height * (1 - scale.share(ms));
  const bottom = top + PANEL.height;
  const heading = top - 10 - labels.length * LABEL.height;
  const lines = [
    `<text x="${PANEL.left}" y="${heading}" font-weight="bold">${escapeXml(result.subject)}</text>`,
  ];
  for (const [index, row] of labels.entries()) {
    for (const label of row)
      lines.push(
        `<rect x="${fixed(label.x)}" y="${top}" width="${fixed(label.width)}" height="${PANEL.height}" fill="#fff3cd"/>`,
        `<text x="${fixed(label.from)}" y="${top - 5 - index * LABEL.height}" fill="#8a6d1d">${escapeXml(label.text)}</text>`,
      );
  }
  for (let ms = scale.minMs; ms <= scale.maxMs * 1.001; ms *= 10) {
    lines.push(
      `<line x1="${PANEL.left}" x2="${PANEL.left + PANEL.width}" y1="${fixed(y(ms))}" y2="${fixed(y(ms))}" stroke="#e5e5e5"/>`,
      `<text x="${PANEL.left - 6}" y="${fixed(y(ms) + 4)}" text-anchor="end">${msText(ms)}</text>`,
    );
  }
  const tick = tickOf(seconds);
  for (let at = 0; at <= seconds; at += tick) {
    lines.push(
      `<line x1="${fixed(x(at))}" x2="${fixed(x(at))}" y1="${bottom}" y2="${bottom + 4}" stroke="#444444"/>`,
      `<text x="${fixed(x(at))}" y="${bottom + 17}" text-anchor="middle">${at}</text>`,
    );
  }
  lines.push(
    `<path d="M${PANEL.left} ${top}V${bottom}H${PANEL.left + PANEL.width}" fill="none" stroke="#444444"/>`,
    `<text x="${PANEL.left + PANEL.width}" y="${bottom + 33}" text-anchor="end">seconds</text>`,
    `<text x="16" y="${top + PANEL.height / 2}" text-anchor="middle" transform="rotate(-90 16 ${top + PANEL.height / 2})">latency of a call</text>`,
  );
  for (const [index, { name, colour, of }] of SERIES.entries()) {
    const points = result.buckets.filter(({ calls }) => calls > 0);
    const path = points.map((bucket) => `${fixed(x(bucket.atSeconds))},${fixed(y(of(bucket)))}`).join(" ");
    const legendX = PANEL.left + PANEL.width - 230 + index * 90;
    lines.push(
      `<polyline points="${path}" fill="none" stroke="${colour}" stroke-width="1.2"/>`,
      `<line x1="${legendX}" x2="${legendX + 18}" y1="${heading - 4}" y2="${heading - 4}" stroke="${colour}" stroke-width="3"/>`,
      `<text x="${legendX + 22}" y="${heading}">${name}</text>`,
    );
  }
  return lines;
}

function secondsOf({ buckets, phases }: SubjectResult): number {
  return Math.max(buckets.at(-1)?.atSeconds ?? 0, phases.at(-1)?.toSeconds ?? 0, 0.25);
}

/** Returns the spacing of time axis ticks in seconds, chosen to give about ten ticks. */
function tickOf(seconds: number): number {
  const steps = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600];
  return steps.find((step) => seconds / step <= 12) ?? 1_200;
}

function msText(ms: number): string {
  return ms >= 1000 ? `${ms / 1000} s` : `${Number(ms.toPrecision(3))} ms`;
}

function fixed(value: number): string {
  return value.toFixed(1);
}
