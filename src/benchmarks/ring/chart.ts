// Draws rings as SVG, a row for each size. Pure.
//
// A node's slots are scattered, and all 16,384 in their own order would look like noise. So the circles group
// them by owner, and strips show the first slots in their order on the ring.

import { allSlots, SLOT_COUNT, type Slot } from "../../base/ids.ts";
import { countOf, formatCount, formatPercent } from "../../base/text/text-table.ts";
import type { Ring } from "../../core/ring/ring.ts";
import { svgDocument } from "../svg.ts";
import { type Change, figuresOf, movementOf, type Rings } from "./layouts.ts";

const [WIDTH, TOP, ROW_HEIGHT] = [1_000, 76, 300];
const CIRCLE = { xs: [140, 410], y: 150, owners: 76, moves: 100 } as const;
const STRIP = { x: 568, slots: 52, cell: 8, height: 22 } as const;

/** What a change does to a slot. */
const FATES = [
  { colour: "#111111", meaning: "gets another owner" },
  { colour: "#999999", meaning: "another of its copies moves" },
  { colour: "#ececec", meaning: "stays" },
] as const;

interface Part {
  readonly slots: number;
  readonly colour: string;
}

export function ringChart(rows: readonly Rings[]): string {
  const copies = countOf(rows[0]?.ring.replicas ?? 0, "copy");
  const title = `The ring's ${formatCount(SLOT_COUNT)} slots, with ${copies} of each, and which of them move`;
  return svgDocument({ title, width: WIDTH, height: TOP + rows.length * ROW_HEIGHT }, [
    `<text x="16" y="42">Inner circle: the slots grouped by owner, with a colour for each node.</text>`,
    `<text x="16" y="60">Outer circle: the slot</text>`,
    ...FATES.flatMap(({ colour, meaning }, index) => {
      const x = [160, 310, 520][index]!;
      return [
        `<rect x="${x}" y="50" width="12" height="12" fill="${colour}"/>`,
        `<text x="${x + 17}" y="60">${meaning}</text>`,
      ];
    }),
    ...rows.flatMap((rings, index) => [
      `<g transform="translate(0 ${TOP + index * ROW_HEIGHT})">`,
      ...row(rings),
      "</g>",
    ]),
  ]);
}

function row(rings: Rings): string[] {
  const { nodes, zones, fullest } = figuresOf(rings);
  const { ring, join, removal } = rings;
  const changes = [
    { ...join, label: `${join.node} joins` },
    ...(removal === undefined ? [] : [{ ...removal, label: `${removal.node} is removed` }]),
  ];
  const size = countOf(nodes, "node") + (zones.length === 0 ? "" : ` in ${zones.length} zones`);
  return [
    `<line x1="16" x2="${WIDTH - 16}" stroke="#cccccc"/>`,
    `<text x="16" y="24" font-weight="bold">${size}: the fullest holds ${fullest.toFixed(2)} times its share</text>`,
    ...changes.flatMap((change, index) => [
      `<g transform="translate(${CIRCLE.xs[index]} ${CIRCLE.y})" text-anchor="middle">`,
      ...circles(rings, change),
      "</g>",
    ]),
    ...strip(ring, { y: 70, label: `The owners of slots 0 to ${STRIP.slots - 1}, in ring order` }),
    ...changes.flatMap(({ after, label }, index) =>
      strip(after, { y: 135 + 65 * index, label: `after ${label}`, before: ring }),
    ),
  ];
}

function circles({ ring, members }: Rings, change: Change & { readonly label: string }): string[] {
  const { moved, ideal, modulo } = movementOf(ring, change);
  const owners = members.map(({ id }) => ({ slots: ring.slotsOwnedBy(id), colour: colourOf(id) }));
  const fates = members.flatMap(({ id }) => {
    const own = ring.ownedSlots(id).map((slot) => fateOf(slot, { before: ring, after: change.after }));
    return FATES.map((fate) => ({ slots: own.filter((each) => each === fate).length, colour: fate.colour }));
  });
  return [
    ...band(owners, { radius: CIRCLE.owners, width: 26 }),
    ...band(fates, { radius: CIRCLE.moves, width: 16 }),
    `<text y="-2" font-size="20">${formatPercent(moved)}</text>`,
    `<text y="16">of copies move</text>`,
    `<text y="126" font-weight="bold">${change.label}</text>`,
    `<text y="141">at best ${formatPercent(ideal)}, modulo ${formatPercent(modulo)}</text>`,
  ];
}

function fateOf(
  slot: Slot,
  { before, after }: Readonly<Record<"before" | "after", Ring>>,
): (typeof FATES)[number] {
  if (before.ownerOf(slot) !== after.ownerOf(slot)) return FATES[0];
  return after.preferenceList(slot).every((id) => before.isReplica(slot, id)) ? FATES[2] : FATES[1];
}

/** Draws the parts clockwise from the top, each as one dash of a circle. */
function band(
  parts: readonly Part[],
  { radius, width }: Readonly<Record<"radius" | "width", number>>,
): string[] {
  const lengthOf = (slots: number): string => ((2 * Math.PI * radius * slots) / SLOT_COUNT).toFixed(2);
  let start = 0;
  const dashes = parts
    .filter(({ slots }) => slots > 0)
    .map(({ slots, colour }) => {
      const dash = `0 ${lengthOf(start)} ${lengthOf(slots)} ${lengthOf(SLOT_COUNT)}`;
      start += slots;
      return `<circle r="${radius}" stroke="${colour}" stroke-dasharray="${dash}"/>`;
    });
  return [`<g transform="rotate(-90)" fill="none" stroke-width="${width}">`, ...dashes, "</g>"];
}

/** Draws the owners of the first slots. Below each is its fate, if there is a ring `before`. */
function strip(
  after: Ring,
  { y, label, before }: { readonly y: number; readonly label: string; readonly before?: Ring },
): string[] {
  const cells = allSlots()
    .slice(0, STRIP.slots)
    .flatMap((slot) => {
      const cell = (top: number, size: string): string =>
        `<rect x="${STRIP.x + slot * STRIP.cell}" y="${top}" width="${STRIP.cell - 1}" ${size}/>`;
      const owner = cell(y, `height="${STRIP.height}" fill="${colourOf(after.ownerOf(slot))}"`);
      if (before === undefined) return owner;
      return [
        owner,
        cell(y + STRIP.height + 2, `height="8" fill="${fateOf(slot, { before, after }).colour}"`),
      ];
    });
  return [`<text x="${STRIP.x}" y="${y - 7}">${label}</text>`, ...cells];
}

/** Steps round the hues by the golden angle, so that neighbours differ at any number of nodes. */
function colourOf(id: string): string {
  const number = Number(id.slice("node-".length));
  return `hsl(${Math.round((70 + number * 137.5) % 360)}, 62%, ${[50, 62, 40][number % 3]}%)`;
}
