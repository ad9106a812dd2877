// The dashboard's search for keys by prefix. Keys are not indexed, so it scans slot after slot,
// until it has enough keys or its time is up. The result says if some slots could not be listed.

import { type MemberId, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import { ScanCursor } from "../../core/read/scan-cursor.ts";
import { nodeRouting, ScanPlanner, type ScanRouting } from "../../core/read/scan-planner.ts";
import type { SearchReport } from "../../dashboard/node-and-cluster-reports.ts";
import { sleep } from "../../io/time/real-timers.ts";
import type { KeyLookup } from "./key-lookup.ts";

/** A search stops when it has found more keys than this. */
const FOUND_KEYS_MAX = 100;
/** A search starts no further scan after this long. */
const SEARCH_MS_MAX = 3_000;
/** Maximum concurrent searches; further ones fail at once. */
const SEARCHES_MAX = 2;
/** A local scan is synchronous. The pause between two scans lets the node serve its clients. */
const PAUSE_MS = 1;

export interface KeySearchPorts {
  readonly view: Pick<ClusterView, "ring" | "isUsable" | "mayBeInSync">;
  readonly scan: KeyLookup["scan"];
  monoMs(): number;
}

/** Runs bounded searches across the cluster. */
export class KeySearch {
  readonly #ports: KeySearchPorts;
  #running = 0;

  constructor(ports: KeySearchPorts) {
    this.#ports = ports;
  }

  /** Lists the keys within any of the prefixes. The caller must check the user's permissions. */
  async find(prefixes: readonly string[]): Promise<SearchReport> {
    if (this.#running >= SEARCHES_MAX)
      return { keys: [], hasMore: false, problem: "Too many searches are running: try again in a moment" };
    this.#running++;
    try {
      const reports = await Promise.all(prefixes.map((prefix) => this.#search(prefix)));
      const keys = [...new Set(reports.flatMap((report) => report.keys))].sort();
      const problem = reports.find((report) => report.problem !== undefined)?.problem;
      const hasMore = keys.length > FOUND_KEYS_MAX;
      return { keys: keys.slice(0, FOUND_KEYS_MAX), hasMore, ...(problem !== undefined && { problem }) };
    } finally {
      this.#running--;
    }
  }

  async #search(prefix: string): Promise<Omit<SearchReport, "hasMore">> {
    const { scan, monoMs, view } = this.#ports;
    const untilMs = monoMs() + SEARCH_MS_MAX;
    const failed = new Set<MemberId>();
    const routing = nodeRouting(view);
    const stateOf: ScanRouting["stateOf"] = (id) => (failed.has(id) ? "unreachable" : routing.stateOf(id));
    const cursor = new ScanCursor(new ScanPlanner({ ...routing, stateOf }, "scan"));
    const keys: string[] = [];
    const [searched, skipped] = [new Set<Slot>(), new Set<Slot>()];
    while (cursor.question !== undefined && keys.length <= FOUND_KEYS_MAX && monoMs() < untilMs) {
      const { member, ...range } = cursor.question;
      if (stateOf(member) === "unreachable") {
        for (const slot of range.slots) skipped.add(slot);
        cursor.answered({ keys: [], slotsDone: range.slots.length, after: "" });
        continue;
      }
      const answer = await scan(member, { ...range, prefix, limit: FOUND_KEYS_MAX + 1 });
      if (answer.kind === "scanned") {
        keys.push(...cursor.answered(answer));
        for (const slot of range.slots.slice(0, answer.slotsDone)) searched.add(slot);
      } else {
        // A member that may not answer alone can still answer as one of several.
        if (!range.isAlone) failed.add(member);
        cursor.failed();
      }
      await sleep(PAUSE_MS);
    }
    const isOver = cursor.question === undefined;
    if (keys.length > FOUND_KEYS_MAX || (isOver && skipped.size === 0)) return { keys };
    for (const slot of [...skipped, ...(cursor.question?.slots ?? [])]) searched.delete(slot);
    const reason = isOver ? "too few replicas of the rest answered" : "the time limit was reached";
    const percent = Math.floor((100 * searched.size) / SLOT_COUNT);
    return { keys, problem: `Only ${percent} % of the slots were searched: ${reason}` };
  }
}
