// Exhaustive breadth-first search of the recovery model, which checks the rules of docs/guarantees.md.

import { hash } from "node:crypto";
import { eventsOf } from "./events.ts";
import { settle } from "./protocol.ts";
import type { Rules } from "./rules.ts";
import { Group, type State } from "./state.ts";

export interface SearchOptions {
  readonly rules: Rules;
  /** The most events in one history. */
  readonly depth: number;
  /** Only events whose names match are tried. @default all */
  readonly only?: RegExp;
}

export interface SearchResult {
  readonly states: number;
  /** For each invariant that can be violated, a shortest history that does. */
  readonly violations: Record<string, string>;
}

export function search(initial: State, { rules, depth, only = /./ }: SearchOptions): SearchResult {
  const seen = new Set<string>();
  const violations: Record<string, string> = {};
  let frontier = [{ state: initial, history: "" }];
  for (let level = 1; level <= depth; level++) {
    const reached: typeof frontier = [];
    for (const { state, history: before } of frontier) {
      for (const [name, apply] of eventsOf(state, rules)) {
        if (!only.test(name)) continue;
        const next = { ...state, nodes: state.nodes.map((node) => ({ ...node })) };
        const history = before === "" ? name : `${before}, ${name}`;
        const outcome = apply(next);
        settle(next, rules);
        const violation = typeof outcome === "string" ? outcome : violationOf(next);
        if (violation !== undefined) violations[violation] ??= history;
        // The last level is only checked, which saves most of the memory.
        if (level === depth) continue;
        const key = hash("md5", JSON.stringify(next), "base64");
        if (!seen.has(key)) reached.push({ state: next, history });
        seen.add(key);
      }
    }
    frontier = reached;
  }
  return { states: seen.size, violations };
}

function violationOf(state: State): string | undefined {
  if (state.isSplit) return undefined;
  const served = Group.all(state).flatMap((group) => group.served ?? []);
  if (served.some(({ value }) => value > 0 && value < state.written)) return "an old value is read";
  if (state.isLockHeld && served.some(({ lock }) => lock === "free")) return "a lock has two holders";
  if (served.length > 1) return "two sides serve";
  return state.isCalm && served.length === 0 ? "newcomers take the cluster down" : undefined;
}
