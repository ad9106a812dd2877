// Renders the ring, and the plan for a ring change, as text tables. Pure.

import { type Column, formatCount, formatPercent, renderTable } from "../../base/text-table.ts";
import { formatBytes, formatDuration } from "../../base/units.ts";
import type { ChangePlan, MemberPlan, RingShare } from "../planning/ring-plan.ts";

const ABSENT = "-";

/** Renders a plan: a summary, a row per member, the data to move and the estimated time. */
export function renderPlan(plan: ChangePlan): string[] {
  const comes = plan.members.filter(({ before }) => before === undefined).map(({ id }) => id);
  const goes = plan.members.filter(({ after }) => after === undefined).map(({ id }) => id);
  const words = [
    ...(comes.length === 0 ? [] : [`${comes.join(", ")} would enter`]),
    ...(goes.length === 0 ? [] : [`${goes.join(", ")} would go`]),
    ...plan.moved.map(
      ({ id, weight, zone }) => `${id} would have weight ${weight}${zone && ` in zone ${zone}`}`,
    ),
  ];
  const columns = [{ title: "node" }, ...rightAligned("slots", "copies", "share", "held", "receives")];
  return [
    `${words.join(", ")}: ring ${plan.ringIdBefore} to ${plan.ringIdAfter}, ${plan.replicas} copies of each key. Nothing was changed.`,
    "",
    ...renderTable(columns, plan.members.map(planRow)),
    "",
    movesLine(plan),
    timeLine(plan),
  ];
}

function planRow({ id, before, after, slotsGained, entriesReceived, bytesReceived }: MemberPlan): string[] {
  const change = (show: (place: RingShare) => string): string =>
    [before, after].map((place) => (place === undefined ? ABSENT : show(place))).join(" → ");
  return [
    id,
    change(({ slotsOwned }) => formatCount(slotsOwned)),
    change(({ slotsReplicated }) => formatCount(slotsReplicated)),
    change(({ share }) => formatPercent(share)),
    change(({ bytes }) => formatBytes(bytes)),
    slotsGained === 0
      ? ABSENT
      : `${formatCount(slotsGained)} slots, ${formatCount(entriesReceived)} keys, ${formatBytes(bytesReceived)}`,
  ];
}

function movesLine(plan: ChangePlan): string {
  const { slotsMoved, slotsMovedIdeal, slotCopies, entriesMoved, bytesMoved } = plan;
  const share = slotCopies === 0 ? 0 : slotsMoved / slotCopies;
  const ideal = slotCopies === 0 ? 0 : slotsMovedIdeal / slotCopies;
  return `moves  ${formatCount(slotsMoved)} of ${formatCount(slotCopies)} copies of slots (${formatPercent(share)}, ideal ${formatPercent(ideal)}): about ${formatCount(entriesMoved)} keys, ${formatBytes(bytesMoved)}`;
}

function timeLine({ seconds, rate, entriesMoved }: ChangePlan): string {
  if (entriesMoved === 0) return "time   nothing to copy";
  const { entriesPerSecond, measuredAt, pace } = rate;
  const source =
    measuredAt === undefined
      ? "default rate: no node of this cluster has copied enough data to measure one"
      : `${measuredAt} copied ${formatCount(pace.entries)} keys in ${formatDuration(pace.ms)}`;
  return `time   ${seconds < 1 ? "under 1 s" : `about ${formatDuration(seconds * 1000)}`} at ${formatCount(entriesPerSecond)} keys a second for each node that receives (${source})`;
}

/** One member's row in the output of `ringhold ring`. */
export interface RingRow {
  readonly id: string;
  readonly zone: string;
  readonly weight: number;
  readonly slotsOwned: number;
  readonly slotsReplicated: number;
  readonly share: number;
  readonly shareIdeal: number;
  /** `entries` and `bytes` are what the member stores; `undefined` if it did not answer `/status`. */
  readonly entries: number | undefined;
  readonly bytes: number | undefined;
}

/** Renders the current ring: its ID, a row per member, and its imbalance. */
export function renderRing(ring: {
  readonly ringId: string;
  readonly replicas: number;
  readonly members: readonly RingRow[];
}): string[] {
  const columns = [
    { title: "node" },
    { title: "zone" },
    ...rightAligned("weight", "slots", "copies", "share", "ideal", "keys", "held"),
  ];
  const rows = ring.members.map((member) => [
    member.id,
    member.zone === "" ? ABSENT : member.zone,
    String(member.weight),
    formatCount(member.slotsOwned),
    formatCount(member.slotsReplicated),
    formatPercent(member.share),
    formatPercent(member.shareIdeal),
    member.entries === undefined ? ABSENT : formatCount(member.entries),
    member.bytes === undefined ? ABSENT : formatBytes(member.bytes),
  ]);
  const slots = ring.members.reduce((sum, { slotsOwned }) => sum + slotsOwned, 0);
  const ratios = ring.members.map(({ share, shareIdeal }) => (shareIdeal === 0 ? 0 : share / shareIdeal));
  const name = `ring ${ring.ringId}: ${formatCount(slots)} slots on ${ring.members.length} nodes, ${Math.min(ring.replicas, ring.members.length)} copies of each`;
  const imbalance = `the fullest node owns ${Math.max(0, ...ratios).toFixed(3)} times its fair share`;
  return [name, "", ...renderTable(columns, rows), "", imbalance];
}

function rightAligned(...titles: string[]): Column[] {
  return titles.map((title) => ({ title, align: "right" }));
}
