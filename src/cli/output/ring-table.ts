// Renders the ring, and the plan for a ring change, as text tables. Pure.

import { byName } from "../../base/text/name-order.ts";
import { columnsOf, countOf, formatCount, formatPercent, renderTable } from "../../base/text/text-table.ts";
import { formatBytes, formatDuration } from "../../base/text/units.ts";
import { type Layout, lostCapacity, lostTolerance } from "../../core/ring/layout.ts";
import { describeCapacity } from "../../core/ring/usable-capacity.ts";
import type { ChangePlan, MemberPlan, RingShare } from "../planning/ring-plan.ts";

const ABSENT = "-";

type Copies = Pick<RingShare, "slotsReplicated">;

/** Renders a plan: a summary, a row per member, the data to move and the estimated time. */
export function renderPlan(plan: ChangePlan): string[] {
  const members = byName(plan.members);
  const comes = members.filter(({ before }) => before === undefined).map(({ id }) => id);
  const goes = members.filter(({ after }) => after === undefined).map(({ id }) => id);
  const words = [
    ...(comes.length === 0 ? [] : [`${comes.join(", ")} would enter`]),
    ...(goes.length === 0 ? [] : [`${goes.join(", ")} would go`]),
    ...plan.moved.map(
      ({ id, weight, zone }) => `${id} would have weight ${weight}${zone && ` in zone ${zone}`}`,
    ),
  ];
  const columns = columnsOf(["node"], ["slots", "copies", "share", "held", "receives"]);
  return [
    `${words.join(", ")}: ring ${plan.ringIdBefore} to ${plan.ringIdAfter}, ${countOf(plan.replicas, "copy")} of each key. Nothing was changed.`,
    "",
    ...renderTable(
      columns,
      members.map((member) => planRow(member, plan)),
    ),
    "",
    movesLine(plan),
    timeLine(plan),
    `then   ${layoutText(plan.layout.after)}`,
    ...risksOf(plan).map((risk) => `risk   ${risk}`),
  ];
}

/** Lists the ways in which a change makes the cluster less safe or smaller. */
export function risksOf({ layout, shortfall }: ChangePlan): string[] {
  return [lostTolerance(layout), lostCapacity(layout), shortfall].filter((risk) => risk !== undefined);
}

/** Formats a member's part of all copies of slots. */
export function formatCopyShare(member: Copies, members: readonly (Copies | undefined)[]): string {
  const all = members.reduce((sum, each) => sum + (each?.slotsReplicated ?? 0), 0);
  return formatPercent(member.slotsReplicated / Math.max(1, all));
}

function layoutText({ capacity, tolerates }: Layout): string {
  const failures = `tolerates ${tolerates === "nothing" ? "no failure" : `the failure of a ${tolerates}`}`;
  return capacity === undefined ? failures : `${describeCapacity(capacity)}; ${failures}`;
}

function planRow(member: MemberPlan, { members }: ChangePlan): string[] {
  const { id, slotsGained, entriesReceived, bytesReceived } = member;
  const change = (show: (place: RingShare, side: "before" | "after") => string): string =>
    (["before", "after"] as const)
      .map((side) => (member[side] ? show(member[side], side) : ABSENT))
      .join(" → ");
  return [
    id,
    change(({ slotsOwned }) => formatCount(slotsOwned)),
    change(({ slotsReplicated }) => formatCount(slotsReplicated)),
    change((place, side) =>
      formatCopyShare(
        place,
        members.map((each) => each[side]),
      ),
    ),
    change(({ bytes }) => formatBytes(bytes)),
    slotsGained === 0
      ? ABSENT
      : `${countOf(formatCount(slotsGained), "slot")}, ${countOf(formatCount(entriesReceived), "copy of a key", "copies of keys")}, ${formatBytes(bytesReceived)}`,
  ];
}

function movesLine(plan: ChangePlan): string {
  const { slotsMoved, slotsMovedIdeal, slotCopies, entriesMoved, bytesMoved } = plan;
  const share = slotCopies === 0 ? 0 : slotsMoved / slotCopies;
  const ideal = slotCopies === 0 ? 0 : slotsMovedIdeal / slotCopies;
  return `moves  ${formatCount(slotsMoved)} of ${formatCount(slotCopies)} copies of slots (${formatPercent(share)}, ideal ${formatPercent(ideal)}): about ${countOf(formatCount(entriesMoved), "copy of a key", "copies of keys")}, ${formatBytes(bytesMoved)}`;
}

function timeLine({ seconds, rate, entriesMoved }: ChangePlan): string {
  if (entriesMoved === 0) return "time   nothing to copy";
  const { entriesPerSecond, measuredAt, pace } = rate;
  const source =
    measuredAt === undefined
      ? "default rate: no node of this cluster has copied enough data to measure one"
      : `${measuredAt} copied ${countOf(formatCount(pace.entries), "entry")} in ${formatDuration(pace.ms)}`;
  return `time   ${seconds < 1 ? "under 1 s" : `about ${formatDuration(seconds * 1000)}`} at ${formatCount(entriesPerSecond)} copies a second for each node that receives (${source})`;
}

/** One member's row in the output of `ringhold ring`. */
export interface RingRow {
  readonly id: string;
  readonly zone: string;
  readonly placementZone: string | undefined;
  readonly weight: number;
  readonly slotsOwned: number;
  readonly slotsReplicated: number;
  readonly share: number;
  readonly shareIdeal: number;
  /** The member's copies over its fair share of copies by weight. */
  readonly load: number;
  /** `entries` and `bytes` are what the member stores; `undefined` if it did not answer `/status`. */
  readonly entries: number | undefined;
  readonly bytes: number | undefined;
}

/** The result of `ringhold ring`. */
export interface RingReport extends Layout {
  readonly ringId: string;
  readonly replicas: number;
  readonly members: readonly RingRow[];
}

/** Renders the current ring: its ID, a row per member, its imbalance and its layout. */
export function renderRing(ring: RingReport): string[] {
  const columns = columnsOf(
    ["node", "zone"],
    ["weight", "slots", "copies", "share", "ideal", "keys", "held"],
  );
  const rows = byName(ring.members).map((member) => [
    member.id,
    member.zone === "" ? ABSENT : member.zone,
    String(member.weight),
    formatCount(member.slotsOwned),
    formatCount(member.slotsReplicated),
    formatCopyShare(member, ring.members),
    formatPercent(member.shareIdeal),
    member.entries === undefined ? ABSENT : formatCount(member.entries),
    member.bytes === undefined ? ABSENT : formatBytes(member.bytes),
  ]);
  const slots = ring.members.reduce((sum, { slotsOwned }) => sum + slotsOwned, 0);
  const ratios = ring.members.map(({ load }) => load);
  const name = `ring ${ring.ringId}: ${formatCount(slots)} slots on ${countOf(ring.members.length, "node")}, ${countOf(Math.min(ring.replicas, ring.members.length), "copy")} of each`;
  const imbalance = `the fullest node owns ${Math.max(0, ...ratios).toFixed(3)} times its fair share of copies`;
  const groups = ring.members.flatMap(({ zone, placementZone }) =>
    placementZone === undefined ? [] : `zone "${zone}" counts as "${placementZone}" when copies are placed`,
  );
  return [name, "", ...renderTable(columns, rows), "", ...new Set(groups), layoutText(ring), imbalance];
}
