// The node table. Each node's row element is reused across updates, which preserves focus.

import type { MemberStatus } from "../../core/status.ts";
import { metricsOf } from "../metrics.ts";
import type { NodeReport, Sample } from "../node-and-cluster-reports.ts";
import type { Colours } from "./colours.ts";
import { byId, make, setText } from "./dom.ts";
import { formats } from "./formats.ts";

export interface NodeRow {
  readonly member: MemberStatus;
  readonly isSlow: boolean;
  readonly isUnreachable: boolean;
  /** The member's own report; `undefined` if the member did not answer. */
  readonly report: NodeReport | undefined;
  readonly last: Sample | undefined;
}

/** Returns a member's state in one word, and its severity. */
export function stateOf({
  member,
  isSlow,
  isUnreachable,
}: NodeRow): readonly [word: string, degree: "good" | "news" | "bad"] {
  const { liveness, ringState, isSettled } = member;
  if (ringState === "left" || ringState === "evicted") return [ringState, "news"];
  if (liveness === "dead") return ["dead", "bad"];
  if (isUnreachable) return ["unreachable", "bad"];
  if (liveness === "suspect") return ["suspect", "news"];
  if (isSlow) return ["slow", "news"];
  if (ringState === "active") return isSettled ? ["active", "good"] : ["filling", "news"];
  return [ringState, "news"];
}

export class NodeTable {
  readonly #body = byId("nodes");
  readonly #rows = new Map<string, { readonly row: HTMLElement; readonly cells: readonly HTMLElement[] }>();
  readonly #colours: Colours;
  readonly #onChoose: (member: string) => void;

  constructor(colours: Colours, onChoose: (member: string) => void) {
    this.#colours = colours;
    this.#onChoose = onChoose;
  }

  show(rows: readonly NodeRow[], chosen: string): void {
    const there = new Set<string>(rows.map(({ member }) => member.id));
    for (const [id, { row }] of this.#rows) {
      if (there.has(id)) continue;
      row.remove();
      this.#rows.delete(id);
    }
    for (const [index, each] of rows.entries()) {
      const { id } = each.member;
      const { row, cells } = this.#rows.get(id) ?? this.#add(id);
      if (this.#body.children[index] !== row)
        this.#body.insertBefore(row, this.#body.children[index] ?? null);
      row.toggleAttribute("data-chosen", id === chosen);
      row.title = each.member.build === undefined ? "" : `runs ${each.member.build}`;
      const [state, degree] = stateOf(each);
      cells[0]!.dataset.degree = degree;
      const { address, zone } = each.member;
      for (const [column, text] of [state, address, ...figures(each), zone || "–"].entries())
        setText(cells[column]!, text);
    }
  }

  #add(id: string): { readonly row: HTMLElement; readonly cells: readonly HTMLElement[] } {
    const swatch = make("i");
    swatch.style.background = this.#colours.of(id);
    const button = make("button", { type: "button", title: id }, swatch, make("span", {}, id));
    button.addEventListener("click", () => this.#onChoose(id));
    // On a narrow screen, each cell shows its column's title.
    const [, ...titles] = document.querySelectorAll("#nodes-part thead th");
    const cells = titles.map(({ textContent }) => make("td", { "data-title": textContent ?? "" }));
    const row = make("tr", {}, make("th", { scope: "row" }, button), ...cells);
    this.#rows.set(id, { row, cells });
    return { row, cells };
  }
}

function figures({ report, last }: NodeRow): readonly string[] {
  if (report === undefined) return ["–", "–", "–", "–", "–", "–"];
  if (last === undefined) return ["–", "–", "–", "–", formats.count(report.keys), "–"];
  const { callsPerSecond, hitRatio, p99Ms, bytes, bytesMax, lateMs } = metricsOf(last, report.boundsMs);
  const memory = `${formats.bytes(bytes)} (${formats.share(bytes / Math.max(1, bytesMax))})`;
  return [
    formats.rate(callsPerSecond),
    formats.share(hitRatio),
    formats.ms(p99Ms),
    memory,
    formats.count(report.keys),
    formats.ms(lateMs),
  ];
}
