// Draws the ring diagram. Each node gets one arc, sized by the number of hash slots that it owns. Nodes of a
// zone are adjacent, under an outer band for the zone. Under-replicated slots get an inner band: amber, or
// red in an outage. Lines between the arcs show data transfers.

import { compareNames } from "../../base/text/name-order.ts";
import type { Move } from "../node-and-cluster-reports.ts";

/**
 * A node's arc in the ring diagram. `share` is the fraction of all hash slots that the node owns, and
 * `lacking` is the fraction of all slots that it owns and that are under-replicated.
 */
export interface Arc {
  readonly id: string;
  readonly zone: string;
  readonly share: number;
  readonly lacking: number;
  readonly colour: string;
  readonly isAlive: boolean;
}

export interface RingPicture {
  readonly arcs: readonly Arc[];
  readonly moves: readonly Move[];
  /** Text in the centre, shown while there are no transfers. */
  readonly centre: readonly [large: string, small: string];
}

interface Placed extends Arc {
  readonly from: number;
  readonly to: number;
}

interface Stroke {
  readonly radius: number;
  readonly width: number;
  readonly from: number;
  readonly to: number;
  readonly colour: string;
}

/** Minimum arc size, as a fraction of the circle, so that a joining node without slots is still drawn. */
const SHARE_MIN = 0.004;
const TURN = 2 * Math.PI;

export class RingView {
  readonly #canvas: HTMLCanvasElement;
  readonly #onPoint: (member: string | undefined) => void;
  readonly #isStill = matchMedia("(prefers-reduced-motion: reduce)");
  #picture: RingPicture = { arcs: [], moves: [], centre: ["", ""] };
  #placed: readonly Placed[] = [];
  #chosen = "";
  #frame = 0;
  /** Cached drawing of the static parts; `undefined` when it must be redrawn. */
  #still: HTMLCanvasElement | undefined;

  /** @param onPoint Called with the member under the pointer. */
  constructor(canvas: HTMLCanvasElement, onPoint: (member: string | undefined) => void) {
    this.#canvas = canvas;
    this.#onPoint = onPoint;
    new ResizeObserver(() => this.#invalidate()).observe(canvas);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.#invalidate());
    canvas.addEventListener("pointermove", (event) => this.#onPoint(this.#at(event)));
    canvas.addEventListener("pointerleave", () => this.#onPoint(undefined));
  }

  show(picture: RingPicture): void {
    this.#picture = picture;
    this.#placed = placedArcs(picture.arcs);
    this.#invalidate();
  }

  /** Highlights one member; "" for none. */
  choose(member: string): void {
    if (this.#chosen === member) return;
    this.#chosen = member;
    this.#invalidate();
  }

  #invalidate(): void {
    this.#still = undefined;
    this.#scheduleDraw();
  }

  #scheduleDraw(): void {
    if (this.#frame !== 0) return;
    this.#frame = requestAnimationFrame((atMs) => {
      this.#frame = 0;
      this.#draw(atMs);
      if (this.#picture.moves.length > 0 && !this.#isStill.matches) this.#scheduleDraw();
    });
  }

  #draw(atMs: number): void {
    const { clientWidth: size } = this.#canvas;
    if (size === 0) return;
    const pixels = Math.round(size * devicePixelRatio);
    if (this.#canvas.width !== pixels) this.#canvas.width = this.#canvas.height = pixels;
    this.#still ??= this.#drawStill(size, pixels);
    const pen = this.#canvas.getContext("2d")!;
    pen.resetTransform();
    pen.clearRect(0, 0, pixels, pixels);
    pen.drawImage(this.#still, 0, 0);
    if (this.#picture.moves.length === 0) return;
    centre(pen, size);
    this.#drawMoves(pen, bandOf(size).inside - 4, atMs);
  }

  #drawStill(size: number, pixels: number): HTMLCanvasElement {
    const still = document.createElement("canvas");
    still.width = still.height = pixels;
    const pen = still.getContext("2d")!;
    centre(pen, size);
    const style = getComputedStyle(this.#canvas);
    const colour = (name: string) => style.getPropertyValue(name);
    const missing = colour("--missing");
    const { middle, width, zone } = bandOf(size);
    const gap = this.#placed.length > 60 ? 0 : 0.006;
    for (const arc of this.#placed) {
      const isFaint = this.#chosen !== "" && this.#chosen !== arc.id;
      pen.globalAlpha = (isFaint ? 0.35 : 1) * (arc.isAlive ? 1 : 0.3);
      stroke(pen, { radius: middle, width, from: arc.from, to: arc.to - gap, colour: arc.colour });
      pen.globalAlpha = isFaint ? 0.5 : 1;
      if (arc.lacking === 0) continue;
      const from = arc.to - (arc.to - arc.from) * Math.min(1, arc.lacking / Math.max(arc.share, 1e-9));
      const inner = { radius: middle - width * 0.66, width: width * 0.14 };
      stroke(pen, { ...inner, from, to: arc.to - gap, colour: missing });
    }
    pen.globalAlpha = 1;
    const radius = size / 2;
    this.#drawZones(pen, { radius: radius - zone / 2 - 1, width: zone, colour: colour("--zone") });
    if (this.#picture.moves.length > 0) return still;
    const [large, small] = this.#picture.centre;
    pen.textAlign = "center";
    pen.fillStyle = colour("--text");
    pen.font = `600 ${Math.round(radius * 0.15)}px system-ui, sans-serif`;
    pen.fillText(large, 0, radius * 0.02, radius * 1.15);
    pen.fillStyle = colour("--quiet");
    pen.font = `${Math.round(Math.max(11, radius * 0.075))}px system-ui, sans-serif`;
    pen.fillText(small, 0, radius * 0.15, radius);
    return still;
  }

  #drawZones(pen: CanvasRenderingContext2D, line: Omit<Stroke, "from" | "to">): void {
    const zones = new Map<string, [from: number, to: number]>();
    for (const { zone, from, to } of this.#placed) zones.set(zone, [zones.get(zone)?.[0] ?? from, to]);
    zones.delete("");
    for (const [index, [name, [from, to]]] of [...zones].entries()) {
      pen.globalAlpha = index % 2 === 0 ? 0.9 : 0.45;
      stroke(pen, { ...line, from: from + 0.01, to: to - 0.016 });
      pen.globalAlpha = 1;
      const angle = (from + to) / 2;
      const hasRoom = (to - from) * line.radius > 40 && this.#picture.moves.length === 0;
      if (!hasRoom) continue;
      pen.fillStyle = line.colour;
      pen.font = "11px system-ui, sans-serif";
      pen.textAlign = "center";
      pen.textBaseline = "middle";
      const inside = line.radius * 0.6;
      pen.fillText(name.slice(0, 16), inside * Math.cos(angle), inside * Math.sin(angle), line.radius * 0.5);
      pen.textBaseline = "alphabetic";
    }
  }

  #drawMoves(pen: CanvasRenderingContext2D, radius: number, atMs: number): void {
    const middles = new Map(this.#placed.map(({ id, from, to }) => [id, (from + to) / 2]));
    const colours = new Map(this.#placed.map(({ id, colour }) => [id, colour]));
    const most = this.#picture.moves[0]?.slots ?? 1;
    pen.setLineDash([6, 6]);
    pen.lineDashOffset = this.#isStill.matches ? 0 : -atMs / 40;
    for (const { from, to, slots } of this.#picture.moves) {
      const [start, end] = [middles.get(from), middles.get(to)];
      if (start === undefined || end === undefined) continue;
      pen.beginPath();
      pen.strokeStyle = colours.get(from) ?? "";
      pen.lineWidth = 1 + (4 * slots) / most;
      pen.moveTo(radius * Math.cos(start), radius * Math.sin(start));
      pen.quadraticCurveTo(0, 0, radius * Math.cos(end), radius * Math.sin(end));
      pen.stroke();
    }
    pen.setLineDash([]);
  }

  /** Returns the member whose arc is under the pointer. */
  #at({ offsetX, offsetY }: PointerEvent): string | undefined {
    const radius = this.#canvas.clientWidth / 2;
    const [x, y] = [offsetX - radius, offsetY - radius];
    const isOnBand = Math.hypot(x, y) > radius * 0.65 && Math.hypot(x, y) < radius;
    const angle = Math.atan2(y, x);
    const turned = angle < TOP ? angle + TURN : angle;
    return isOnBand ? this.#placed.find(({ from, to }) => turned >= from && turned < to)?.id : undefined;
  }
}

const TOP = -TURN / 4;

/** Returns the ring diagram's dimensions: middle and inner radius, arc width, and zone band width. */
function bandOf(size: number): Readonly<Record<"middle" | "width" | "inside" | "zone", number>> {
  const [width, zone] = [size * 0.1, size * 0.0225];
  const middle = size / 2 - zone - 5 - width / 2;
  return { middle, width, inside: middle - width / 2, zone };
}

/** Makes the canvas draw in CSS pixels, with the origin at its centre. */
function centre(pen: CanvasRenderingContext2D, size: number): void {
  pen.setTransform(devicePixelRatio, 0, 0, devicePixelRatio, 0, 0);
  pen.translate(size / 2, size / 2);
}

/** Lays the arcs out clockwise from the top, grouped by zone. */
function placedArcs(arcs: readonly Arc[]): readonly Placed[] {
  const order = [...arcs].sort((a, b) => compareNames(a.zone, b.zone) || compareNames(a.id, b.id));
  const whole = order.reduce((sum, { share }) => sum + Math.max(SHARE_MIN, share), 0);
  let at = TOP;
  return order.map((arc) => {
    const from = at;
    at += (TURN * Math.max(SHARE_MIN, arc.share)) / whole;
    return { ...arc, from, to: at };
  });
}

function stroke(pen: CanvasRenderingContext2D, line: Stroke): void {
  pen.beginPath();
  pen.arc(0, 0, line.radius, line.from, Math.max(line.from, line.to));
  pen.lineWidth = line.width;
  pen.strokeStyle = line.colour;
  pen.stroke();
}
