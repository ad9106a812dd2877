// Writes metrics in the Prometheus text format, version 0.0.4
// (https://prometheus.io/docs/instrumenting/exposition_formats). This is too simple to need a client library.

import type { Grants } from "../../base/connection/acl-grants.ts";

export const METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8";

export interface MetricsOptions {
  /** Whether labels show whole keys, which may be secrets. @default false */
  readonly hasWholeKeys?: boolean;
  /** The reader's permissions. A key that it may not read has the label `*`. */
  readonly grants?: Grants | undefined;
}

/** Builds a Prometheus exposition: each metric's HELP and TYPE lines, followed by its samples. */
export class MetricWriter {
  readonly #lines: string[] = [];

  /** Begins a metric. Its samples must follow before the next metric begins. */
  metric(name: string, type: "counter" | "gauge" | "histogram", help: string): void {
    this.#lines.push(`# HELP ${name} ${escapeHelp(help)}`, `# TYPE ${name} ${type}`);
  }

  sample(name: string, labels: Readonly<Record<string, string>>, value: number): void {
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escapeLabel(text)}"`);
    this.#lines.push(`${name}${pairs.length > 0 ? `{${pairs.join(",")}}` : ""} ${formatValue(value)}`);
  }

  /** Writes a counter that has no labels. */
  counter(name: string, help: string, value: number): void {
    this.metric(name, "counter", help);
    this.sample(name, {}, value);
  }

  /** Writes a gauge that has no labels. */
  gauge(name: string, help: string, value: number): void {
    this.metric(name, "gauge", help);
    this.sample(name, {}, value);
  }

  /** Returns the exposition text, ending in a newline. */
  toString(): string {
    return `${this.#lines.join("\n")}\n`;
  }
}

function escapeHelp(text: string): string {
  return text.replace(/\\/g, "\\\\").replace(/\n/g, "\\n");
}

function escapeLabel(text: string): string {
  return escapeHelp(text).replace(/"/g, '\\"');
}

function formatValue(value: number): string {
  if (value === Number.POSITIVE_INFINITY) return "+Inf";
  if (value === Number.NEGATIVE_INFINITY) return "-Inf";
  return String(value);
}
