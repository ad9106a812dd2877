// Generates the tables of metrics and events from what a node really exports and logs.

import type { NodeEvent } from "../../../../src/core/events.ts";
import { describe } from "../../../../src/server/observability/events.ts";
import { fullMetricsPage } from "../../../support/metrics-page.ts";
import { ONE_EVENT_OF_EACH_TYPE } from "../../server/fakes.ts";
import { table } from "./table.ts";

const REQUEST_SENDERS = [
  ["`get`, `write`", "reads; writes and transactions"],
  ["`scan`, `count`, `clear`, `post`", "`keys`, `size`, `clear` and `publish`"],
  ["`claim`, `release`", "`getOrSet`, if it expects a miss"],
  ["`await`", "callers that wait for a lock"],
  ["`invalidateAll`", "`invalidateTags`, and `clear` of a view"],
  ["`follow`", "clients with a near cache, to learn which keys have changed"],
  ["`command`, `place`, `snapshot`", "administrative commands"],
];

/** Returns the paragraphs of the page, below its title. */
export function metricsSections(): readonly string[] {
  return [
    "## Metrics",
    "Metrics of secrets, snapshots, CPU quotas and the Redis port exist only on a node that has them.\n" +
      "Counters start at 0 for every value of their labels, so `increase()` also sees a node's first stall or error.",
    table(["metric", "type", "labels", "meaning"], metricRows()),
    "## Labels",
    "In `ringhold_requests_total`, `outcome` is `ok` or an error code, and `kind` is one of these:",
    table(["`kind`", "sent by"], REQUEST_SENDERS),
    "In `ringhold_read_paths_total` and `ringhold_write_paths_total`, the cheapest paths are `local` and `fast`, and the most\n" +
      "expensive `quorum` and `paxos`. Fewer `fast` writes usually mean that clients compete for keys, or that a replica is down.",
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
