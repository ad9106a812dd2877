// One run of a race: callers make two or three calls, and read the key whenever one has returned.

import type { Cache } from "../../../src/client/cache.ts";
import { type Kind, Model, type Value } from "../../support/entry-model/model.ts";
import { modelValueOf, textOf } from "../../support/entry-model/values.ts";
import { Violation } from "../checkers/violation.ts";
import { advance, enter, seedRandomness } from "../virtual/runtime.ts";
import { prngFor } from "../world/randomness.ts";
import {
  type Episode,
  isCommand,
  operandsOf,
  type Ports,
  perform,
  prepare,
  type Result,
  type Start,
} from "./calls.ts";
import {
  type Caller,
  type Entrance,
  postdate,
  type RaceCluster,
  type RaceEvent,
  type Setting,
} from "./cluster.ts";
import type { Schedule, Step } from "./deliveries.ts";
import { callOf, maybeTakeTurn, type Order } from "./serial-orders.ts";

/**
 * After a write, other replicas forward the key's writes to its coordinator for 100 ms, give or take skew.
 */
const QUIET_MS = 120;
/** For the replication of `async` writes, and the store of a `getOrSet`. */
const SETTLE_MS = 2;

export interface Race extends Setting {
  readonly kind: Kind;
  readonly start: Start;
  readonly calls: readonly string[];
  readonly at: readonly Entrance[];
  /** The call whose caller makes the third when that call has returned. @default all begin at once */
  readonly follows?: 0 | 1;
  readonly event?: { readonly kind: RaceEvent; readonly step: number };
}

/** The entries of the two keys, as text. */
export type State = readonly [a: string, b: string];

export interface CallRecord {
  readonly result: Result;
  /** What the caller's default read found under the first key. */
  readonly seen: string;
  /** How many frames had been delivered when the call began, and when it returned. */
  readonly beganStep: number;
  readonly returnedStep: number;
  readonly tookMs: number;
}

export interface Run {
  readonly calls: readonly CallRecord[];
  readonly final: State;
  readonly deliveries: readonly Step[];
}

/** The index of the caller that makes the call. */
export function callerOf({ follows = 2 }: { readonly follows?: number }, side: number): number {
  return side === 2 ? follows : side;
}

export async function runRace(cluster: RaceCluster, race: Race, schedule: Schedule): Promise<Run> {
  const episode = await begin(cluster, race);
  seedRandomness(prngFor(race.seed, String(race.calls)));
  const deliveries = await cluster.hold(race.event);
  const calls: CallRecord[] = [];
  const call = async (side: number) => {
    const [name, caller] = [race.calls[side]!, cluster.callers[callerOf(race, side)]!];
    const [calledStep, beganMs] = [deliveries.done.length, cluster.world.nowMs];
    const result = await perform(
      { name, operands: operandsOf(episode, side) },
      portsOf(caller, race.at[side]!),
    );
    const [returnedStep, tookMs] = [deliveries.done.length, cluster.world.nowMs - beganMs];
    // A command has no effect before it arrives, so it may as well have been sent just then.
    const arrival = deliveries.done.findIndex(({ link }) => link.startsWith(`${caller.process.id} `));
    const beganStep = Math.max(calledStep, isCommand(race.kind, name) ? arrival : 0);
    if (race.follows === side) void call(2);
    const seen = await read(caller.caches.r1, "a", episode, "one");
    calls[side] = { result, seen, returnedStep, tookMs, beganStep };
  };
  for (const side of race.calls.keys()) {
    if (callerOf(race, side) === side) void enter(cluster.callers[side]!.process, () => call(side));
    await advance(cluster.world.queue, 0);
  }
  const isOver = await deliveries.run(schedule, () => race.calls.every((_, side) => side in calls));
  cluster.release();
  // A client that repeats a failed removal cannot read the key.
  const reader =
    race.event && calls.some(({ result }) => result.isFailure)
      ? cluster.callers[0].process.connect()
      : undefined;
  const final = await stateOf(cluster, episode, reader);
  return { calls: isOver ? calls : [], final, deliveries: deliveries.done };
}

/** What the model holds at the start, and after each turn; `undefined` if the order is impossible. */
export function modelStatesOf({ kind, start, calls }: Race, order: Order): readonly State[] | undefined {
  const episode = { kind, prefix: "", model: new Model() };
  void prepare(start, operandsOf(episode, 0));
  const states = [modelStateOf(episode)];
  for (const turn of order) {
    if (!maybeTakeTurn(turn, calls, episode)) return undefined;
    states.push(modelStateOf(episode));
  }
  return states;
}

/**
 * The model has no results, so a serial run supplies them. @throws {Violation} if it differs from the model
 */
export async function runSerially(
  cluster: RaceCluster,
  race: Race,
  order: Order,
): Promise<readonly string[]> {
  const episode = await begin(cluster, race);
  const results: string[] = [];
  for (const turn of order) {
    const [call, caller] = [callOf(turn, race.calls, episode), cluster.callers[callerOf(race, turn.side)]!];
    if (call === undefined) continue;
    results[turn.side] = (
      await cluster.perform(caller, () => perform(call, portsOf(caller, race.at[turn.side]!)))
    ).text;
    await cluster.wait(SETTLE_MS);
  }
  const [found, expected] = [await stateOf(cluster, episode), modelStateOf(episode)];
  if (String(found) !== String(expected))
    throw new Violation(
      "assertion",
      `${JSON.stringify({ order, results })} leaves ${found}, and the model ${expected}`,
    );
  return results;
}

function portsOf({ caches, connections }: Caller, at: Entrance): Ports {
  return { cache: caches[at], redis: connections[at] };
}

async function begin(cluster: RaceCluster, { kind, start, clock }: Race): Promise<Episode> {
  const [caller] = cluster.callers;
  const episode = { kind, prefix: cluster.nextPrefix(), model: new Model() };
  episode.model.beginStep(caller.process.loop.now.wallMs);
  if (start === "absent") return episode;
  await cluster.perform(caller, () => prepare(start, operandsOf(episode, 0), caller.caches.r1));
  await cluster.wait(QUIET_MS);
  if (clock === "future entry") postdate(cluster.world, `${episode.prefix}a`);
  return episode;
}

function stateOf(cluster: RaceCluster, episode: Episode, reader?: Cache): Promise<State> {
  const [caller] = cluster.callers;
  const readOf = (own: string) => read(reader ?? caller.caches.r1, own, episode, "quorum");
  return cluster.perform(caller, () => Promise.all([readOf("a"), readOf("b")]));
}

export async function read(
  cache: Cache,
  own: string,
  episode: Episode,
  mode: "one" | "quorum",
): Promise<string> {
  return cache.getEntry(episode.prefix + own, { read: mode }).then(
    (entry) => describe(entry && { ...entry, value: modelValueOf(entry.value) }, episode),
    (error) => error.code,
  );
}

export function modelStateOf(episode: Episode): State {
  const entryOf = (own: string) => describe(episode.model.entries.get(episode.prefix + own), episode);
  return [entryOf("a"), entryOf("b")];
}

function describe(
  entry: { value: Value; expiresAt?: number | undefined; tags?: readonly string[] | undefined } | undefined,
  { kind, model }: Episode,
): string {
  if (entry === undefined) return "none";
  const { value, expiresAt, tags } = entry;
  const ttl = expiresAt ? ` for ${Math.round((expiresAt - model.nowMs) / 60_000)} min` : "";
  return `${textOf(kind, value)}${ttl}${tags?.length ? " tagged" : ""}`;
}
