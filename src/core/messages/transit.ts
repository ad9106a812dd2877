// A member's part in a ring change that takes steps (`ring/ring-steps.ts`), as its record carries it.

import { compareIds } from "../../base/ids.ts";

export const TRANSIT_ROLES = ["entering", "moving", "leaving", "dead"] as const;

/** What a member does in a change that takes steps. Members that the change leaves alone have none. */
export interface Transit {
  /** The number of steps that have been committed, from 1. */
  readonly step: number;
  readonly role: (typeof TRANSIT_ROLES)[number];
  /** The member's zone and weight in the first ring. Its own fields have those of the last. */
  readonly zone: string;
  readonly weight: number;
}

interface WithTransit {
  readonly transit?: Transit | undefined;
}

/** The number of the step; 0 for an ordinary ring. */
export function stepOf(members: readonly WithTransit[]): number {
  return Math.max(0, ...members.map(({ transit }) => transit?.step ?? 0));
}

export function isOutgoing({ transit }: WithTransit): boolean {
  return transit?.role === "leaving" || transit?.role === "dead";
}

/** A total order of members by their transits. One without sorts first. */
export function compareTransit(a: WithTransit, b: WithTransit): number {
  return compareIds(transitText(a), transitText(b));
}

/** The member's transit as text; "" for none. */
export function transitText({ transit }: WithTransit): string {
  return transit ? `${transit.step} ${transit.role} ${transit.weight} ${transit.zone}` : "";
}
