// Checks the arguments of a test cluster's methods. Only the supervisor knows which nodes exist.

import { inspect } from "node:util";
import { CacheError } from "../base/errors.ts";
import { parseDurationMs } from "../base/text/units.ts";
import type { IsolatedFrom } from "./network-faults.ts";
import { NODES_MAX } from "./options.ts";

export function checkedSignal(signal: string): "SIGKILL" | "SIGTERM" {
  if (signal === "SIGKILL" || signal === "SIGTERM") return signal;
  throw invalid("The signal must be SIGKILL or SIGTERM", signal);
}

/** Returns one name or several as a list without repeats. */
export function checkedNames(names: unknown): readonly string[] {
  if (typeof names === "string") return [names];
  if (isGroup(names)) return [...new Set(names)];
  throw invalid("Name a node, or several in an array that is not empty", names);
}

export function checkedCount(count: number, nodes: number): number {
  if (Number.isInteger(count) && count >= 1 && nodes + count <= NODES_MAX) return count;
  throw invalid(`The count must be a positive integer, and a cluster has at most ${NODES_MAX} nodes`, count);
}

export function toMs(duration: number | string): number {
  const ms = typeof duration === "string" ? parseDurationMs(duration) : duration;
  if (typeof ms === "number" && ms >= 0 && ms < 2 ** 31) return ms;
  throw invalid('A duration must be milliseconds from 0 to 2147483647, or a text such as "200ms"', duration);
}

/** Returns the options of `isolate`. */
export function checkedIsolation(options: unknown): { readonly from?: IsolatedFrom } {
  // `names.map(cluster.isolate)` passes an index.
  if (options === undefined || typeof options === "number") return {};
  if (
    typeof options === "object" &&
    options !== null &&
    Object.keys(options).every((key) => key === "from")
  ) {
    const { from } = options as { readonly from?: unknown };
    if (from === undefined) return {};
    if (from === "clients" || from === "nodes") return { from };
  }
  throw invalid('The options of isolate must be { from: "clients" } or { from: "nodes" }', options);
}

/** Returns the arguments of `partition`. */
export function checkedGroups(groups: readonly unknown[]): readonly (readonly string[])[] {
  if (groups.length < 2 || !groups.every(isGroup)) {
    const example = 'partition(["node-1"], ["node-2", "node-3"])';
    throw invalid(`A partition needs two or more non-empty lists of names, as in ${example}`, ...groups);
  }
  const repeated = groups.flat().find((name, index, names) => names.indexOf(name) !== index);
  if (repeated !== undefined) throw invalid(`A partition must name ${repeated} only once`, ...groups);
  return groups;
}

function isGroup(group: unknown): group is readonly string[] {
  return Array.isArray(group) && group.length > 0 && group.every((name) => typeof name === "string");
}

function invalid(rule: string, ...received: readonly unknown[]): CacheError {
  const shown = received.map((value) => inspect(value)).join(", ") || "nothing";
  return new CacheError("ERR_INVALID_ARGUMENT", `${rule}, received ${shown}`);
}
