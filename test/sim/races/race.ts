// One run of a race: two callers make their calls, and each reads the key when its call has returned.

import type { Cache } from "../../../src/client/api/cache.ts";
import { type Kind, Model, type Value } from "../../support/entry-model/model.ts";
import { modelValueOf, textOf } from "../../support/entry-model/values.ts";
import { advance, enter, seedRandomness } from "../virtual/runtime.ts";
import { prngFor } from "../world/randomness.ts";
import { isCommand, operandsOf, perform, prepare, type Result, type Start } from "./calls.ts";
import type { Entrance, RaceCluster, RaceEvent, Setting } from "./cluster.ts";
import type { Schedule, Step } from "./deliveries.ts";

/**
 * After a write, other replicas forward the key's writes to its coordinator for 100 ms, give or take skew.
 */
const QUIET_MS = 120;
/** For the replication of `async` writes, and the store of a `getOrSet`. */
const SETTLE_MS = 2;

export interface Race extends Setting {
  readonly kind: Kind;
  readonly start: Start;
  readonly calls: readonly [string, string];
  readonly at: readonly [Entrance, Entrance];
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

/** The calls one after the other, in the order of `sides`. */
export interface SerialRun {
  readonly sides: readonly number[];
  /** By side. */
  readonly results: readonly string[];
  /** What the model holds at the start, and after each call. */
  readonly states: readonly State[];
}

export async function runRace(cluster: RaceCluster, race: Race, schedule: Schedule): Promise<Run> {
  const episode = await begin(cluster, race);
  seedRandomness(prngFor(race.seed, String(race.calls)));
  const deliveries = await cluster.hold(race.event);
  const calls: CallRecord[] = [];
  const beganMs = cluster.world.nowMs;
  for (const [side, caller] of cluster.callers.entries()) {
    const name = race.calls[side]!;
    const call = async () => {
      const result = await perform(name, caller, race.at[side]!, operandsOf(episode, side));
      const [returnedStep, tookMs] = [deliveries.done.length, cluster.world.nowMs - beganMs];
      // A command has no effect before it arrives, so it may as well have been sent just then.
      const arrival = deliveries.done.findIndex(({ link }) => link.startsWith(`${caller.process.id} `));
      const seen = await read(caller.caches.r1, "a", episode, "one");
      calls[side] = {
        result,
        seen,
        returnedStep,
        tookMs,
        beganStep: isCommand(race.kind, name) ? arrival : 0,
      };
    };
    void enter(caller.process, call);
    await advance(cluster.world.queue, 0);
  }
  const isOver = await deliveries.run(schedule, () => 0 in calls && 1 in calls);
  cluster.release();
  return { calls: isOver ? calls : [], final: await stateOf(cluster, episode), deliveries: deliveries.done };
}

/** The model has no results, so a serial run supplies them. @throws {Error} if it differs from the model */
export async function runSerially(
  cluster: RaceCluster,
  race: Race,
  sides: readonly number[],
): Promise<SerialRun> {
  const episode = await begin(cluster, race);
  const states = [modelStateOf(episode)];
  const results: string[] = [];
  for (const side of sides) {
    const caller = cluster.callers[side]!;
    const call = () => perform(race.calls[side]!, caller, race.at[side]!, operandsOf(episode, side));
    results[side] = (await cluster.perform(caller, call)).text;
    await cluster.wait(SETTLE_MS);
    states.push(modelStateOf(episode));
  }
  const [found, expected] = [await stateOf(cluster, episode), states.at(-1)];
  if (String(found) !== String(expected))
    throw new Error(
      `${JSON.stringify({ race, sides, results })} leaves ${JSON.stringify(found)}, and the model ${expected}`,
    );
  return { sides, results, states };
}

type Episode = Parameters<typeof operandsOf>[0];

async function begin(cluster: RaceCluster, { kind, start }: Race): Promise<Episode> {
  const [caller] = cluster.callers;
  const episode = { kind, prefix: cluster.nextPrefix(), model: new Model() };
  episode.model.beginStep(caller.process.loop.now.wallMs);
  if (start === "absent") return episode;
  await cluster.perform(caller, () => prepare(caller.caches.r1, start, operandsOf(episode, 0)));
  await cluster.wait(QUIET_MS);
  return episode;
}

function stateOf(cluster: RaceCluster, episode: Episode): Promise<State> {
  const [caller] = cluster.callers;
  const readOf = (own: string) => read(caller.caches.r1, own, episode, "quorum");
  return cluster.perform(caller, () => Promise.all([readOf("a"), readOf("b")]));
}

async function read(cache: Cache, own: string, episode: Episode, mode: "one" | "quorum"): Promise<string> {
  return cache.getEntry(episode.prefix + own, { read: mode }).then(
    (entry) => describe(entry && { ...entry, value: modelValueOf(entry.value) }, episode),
    (error) => error.code,
  );
}

function modelStateOf(episode: Episode): State {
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
