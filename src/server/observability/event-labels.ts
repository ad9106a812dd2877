// The labels of the events' counters, each with all its values, so that every series can start at 0. The
// compiler checks that no value is missing.

import type { NodeEvent } from "../../core/events.ts";

type EventOf<Type> = Extract<NodeEvent, { readonly type: Type }>;
type Label = readonly [name: string, counts: Readonly<Record<string, 0>>];

const BOOLEAN = { true: 0, false: 0 } as const;

export const EVENT_LABELS: Readonly<Partial<Record<NodeEvent["type"], Label>>> = {
  memberLiveness: label<EventOf<"memberLiveness">["liveness"]>("liveness", { alive: 0, suspect: 0, dead: 0 }),
  memberRingState: label<EventOf<"memberRingState">["ringState"]>("state", {
    joining: 0,
    warming: 0,
    active: 0,
    leaving: 0,
    condemned: 0,
    left: 0,
    evicted: 0,
  }),
  forged: label<EventOf<"forged">["what"]>("what", { version: 0, record: 0, members: 0, owner: 0 }),
  overload: label("overloaded", BOOLEAN),
  peerReachable: label("reachable", BOOLEAN),
  availability: label("available", BOOLEAN),
  hintsDropped: label<EventOf<"hintsDropped">["reason"]>("reason", { overflow: 0, expired: 0, gone: 0 }),
  noQuorum: label("operation", { read: 0, write: 0 }),
  tableOverflow: label<EventOf<"tableOverflow">["table"]>("table", {
    invalidationRules: 0,
    evictionLog: 0,
    readRepairs: 0,
    operations: 0,
    unconfirmedWrites: 0,
    promises: 0,
    transactions: 0,
    loads: 0,
    loadWaiters: 0,
    lockWaiters: 0,
    publishedMessages: 0,
    subscriberQueues: 0,
    changeLog: 0,
    members: 0,
    departedMembers: 0,
    earlierRings: 0,
    trackedReads: 0,
    scripts: 0,
  }),
};

function label<Value extends string>(name: string, counts: Record<Value, 0>): Label {
  return [name, counts];
}
