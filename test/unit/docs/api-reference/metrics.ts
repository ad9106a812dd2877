// Generates the tables of metrics and events from what a node really exports and logs.

import type { NodeEvent } from "../../../../src/core/events.ts";
import { describe } from "../../../../src/server/observability/events.ts";
import { fullMetricsPage } from "../../../support/metrics-page.ts";
import { ONE_EVENT_OF_EACH_TYPE } from "../../server/fakes.ts";

/** Returns the paragraphs of the page, below its title. */
export function metricsSections(): readonly string[] {
  return [
    "## Metrics",
    "Metrics of secrets, snapshots, CPU quotas and the Redis port exist only on a node that has them.\n" +
      "Counters start at 0 for every value of their labels.",
    table(["metric", "type", "labels", "meaning"], metricRows()),
    "## Events",
    "A node logs each event with [its fields](status.md#nodeevent).",
    table(["event", "log level", "message"], Object.values(ONE_EVENT_OF_EACH_TYPE).map(eventRow)),
  ];
}

function metricRows(): readonly (readonly string[])[] {
  const page = fullMetricsPage();
  return [...page.matchAll(/^# HELP (\S+) (.*)\n# TYPE \1 (\S+)$/gm)].map(([, name, help, type]) => {
    const sample = new RegExp(`^${name}(?:_count)?\\{(.*)\\} `, "m").exec(page)?.[1] ?? "";
    const labels = [...sample.matchAll(/(\w+)="/g)].map(([, label]) => `\`${label}\``);
    return [`\`${name}\``, type!, labels.join(", "), help!];
  });
}

/** Some events report both the start and the end of a condition, with different lines. */
function eventRow(event: NodeEvent): readonly string[] {
  const lines = [true, false].map((isOn) => {
    const flags = {
      isOff: isOn,
      isOverloaded: isOn,
      isFounder: isOn,
      isAvailable: !isOn,
      isReachable: !isOn,
    };
    return describe({ ...event, ...flags });
  });
  const either = (field: "level" | "text"): string =>
    [...new Set(lines.map((line) => line[field]))].join(" / ");
  return [`\`${event.type}\``, either("level"), either("text")];
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  return [headings, headings.map(() => "---"), ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
}
