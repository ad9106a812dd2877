// Small charts of up to 15 minutes, one per metric.

import { metricsOf, type SampleMetrics } from "../metrics.ts";
import type { Sample } from "../node-and-cluster-reports.ts";
import type { TimeAxis } from "../time-axis.ts";
import { make, setText } from "./dom.ts";
import { formats } from "./formats.ts";

const [WIDTH, HEIGHT] = [300, 56];
/** Samples further apart than this leave a gap in the line. */
const GAP_MS = 10_000;

interface Kind {
  readonly title: string;
  pick(figures: SampleMetrics): number | undefined;
  word(value: number | undefined): string;
  /** The value that is drawn at full height, at that point's time. By default it is the highest value. */
  readonly top?: (figures: SampleMetrics) => number;
  /** Whether any value above 0 is a problem. Such a chart turns red. */
  readonly isFault?: boolean;
}

const numeric = (word: (value: number) => string) => (value: number | undefined) =>
  value === undefined ? "–" : word(value);

const KINDS: readonly Kind[] = [
  { title: "Calls per second", pick: ({ callsPerSecond }) => callsPerSecond, word: numeric(formats.rate) },
  {
    title: "Failed calls per second",
    pick: ({ errorsPerSecond }) => errorsPerSecond,
    word: numeric(formats.rate),
    isFault: true,
  },
  { title: "Hit ratio", pick: ({ hitRatio }) => hitRatio, word: formats.share, top: () => 1 },
  { title: "p50 latency", pick: ({ p50Ms }) => p50Ms, word: formats.ms },
  { title: "p99 latency", pick: ({ p99Ms }) => p99Ms, word: formats.ms },
  {
    title: "Memory",
    pick: ({ bytes }) => bytes,
    word: numeric(formats.bytes),
    top: ({ bytesMax }) => bytesMax,
  },
  {
    title: "Evictions per second",
    pick: ({ evictionsPerSecond }) => evictionsPerSecond,
    word: numeric(formats.rate),
  },
  { title: "Event loop lag", pick: ({ lateMs }) => lateMs, word: formats.ms },
  { title: "Clients", pick: ({ clients }) => clients, word: numeric(formats.count) },
];

type Part = "figure" | "now" | "most" | "line" | "area" | "axis";

/** Draws all charts into one element. */
export class Charts {
  readonly #charts: readonly ({ readonly kind: Kind } & Record<Part, Element>)[];

  constructor(parent: Element) {
    this.#charts = KINDS.map((kind) => {
      const [now, most] = [make("strong"), make("small")];
      const viewBox = `0 0 ${WIDTH} ${HEIGHT}`;
      const svg = svgPart("svg", { viewBox, preserveAspectRatio: "none", "aria-hidden": "true" });
      const [area, line] = [svgPart("path", { class: "area" }), svgPart("path", { class: "line" })];
      svg.append(area, line);
      const axis = make("div", { class: "axis" });
      const figure = make(
        "figure",
        {},
        make("figcaption", {}, kind.title),
        make("div", {}, now, most),
        svg,
        axis,
      );
      parent.append(figure);
      return { kind, figure, now, most, line, area, axis };
    });
  }

  show(samples: readonly Sample[], boundsMs: readonly number[], time: TimeAxis): void {
    const points = samples.map((sample) => ({ atMs: sample.atMs, figures: metricsOf(sample, boundsMs) }));
    const last = points.at(-1)?.figures;
    for (const { kind, figure, now, most, line, area, axis } of this.#charts) {
      const values = points.map(({ figures }) => kind.pick(figures));
      const high = values.reduce<number>((top, value) => Math.max(top, value ?? 0), 0);
      figure.toggleAttribute("data-fault", kind.isFault === true && high > 0);
      axis.replaceChildren(...labelsOf(time));
      setText(now, kind.word(last && kind.pick(last)));
      const isMemory = kind.title === "Memory" && last !== undefined;
      setText(most, isMemory ? `of ${formats.bytes(last.bytesMax)}` : `at most ${kind.word(high)}`);
      const runs = runsOf(
        points.map(({ atMs, figures }, index) => {
          const value = values[index];
          return { atMs, value: value && value / (kind.top?.(figures) || high) };
        }),
      );
      const x = (atMs: number) => ((WIDTH * (atMs - time.fromMs)) / time.spanMs).toFixed(1);
      const y = (value: number) => (HEIGHT - 1 - (HEIGHT - 3) * Math.min(1, value)).toFixed(1);
      const lines = runs.map((run) => run.map(({ atMs, value }) => `${x(atMs)} ${y(value)}`).join("L"));
      line.setAttribute("d", lines.map((run) => `M${run}`).join(""));
      const areas = runs.map(
        (run, index) => `M${x(run[0]!.atMs)} ${HEIGHT}L${lines[index]}L${x(run.at(-1)!.atMs)} ${HEIGHT}Z`,
      );
      area.setAttribute("d", areas.join(""));
    }
  }
}

function labelsOf({ fromMs, spanMs, stepMs, labelsMs }: TimeAxis): readonly Node[] {
  return labelsMs.map((atMs) => {
    const text = formats.clock(atMs).slice(0, stepMs < 60_000 ? 8 : 5);
    const label = make("time", { datetime: new Date(atMs).toISOString() }, text);
    label.style.left = `${(100 * (atMs - fromMs)) / spanMs}%`;
    return label;
  });
}

interface Point {
  readonly atMs: number;
  readonly value: number;
}

/** Splits a chart's points into separate line segments wherever samples are missing. */
function runsOf(points: readonly { atMs: number; value: number | undefined }[]): readonly Point[][] {
  const runs: Point[][] = [];
  let lastMs = Number.NEGATIVE_INFINITY;
  for (const { atMs, value } of points) {
    if (value === undefined) continue;
    if (atMs - lastMs > GAP_MS) runs.push([]);
    runs.at(-1)!.push({ atMs, value });
    lastMs = atMs;
  }
  return runs;
}

function svgPart(tag: string, attributes: Readonly<Record<string, string>>): Element {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return element;
}
