// Compares real nodes with the reference model of an entry (`test/support/entry-model`). An episode stores
// two keys, and makes a given call between random ones. After each step, both keys must have the model's
// value, expiry, stale period, tags and pinning. `SEED=7 ROUNDS=10` draws other and more episodes.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { COMMANDS, isWrite } from "../../../../src/redis/protocol/command-table.ts";
import { ModelledCluster } from "../../../support/entry-model/cluster.ts";
import { KINDS, type Kind, Model } from "../../../support/entry-model/model.ts";
import { drawOperands, type Episode, keysOf, type Operands } from "../../../support/entry-model/operands.ts";
import {
  ENVELOPES,
  FLUSHES,
  REDIS_COMMANDS,
  SKIPPED,
  wordsOf,
} from "../../../support/entry-model/redis-commands.ts";
import { DELAYED_CALLS, SDK_CALLS } from "../../../support/entry-model/sdk-calls.ts";
import { send } from "../../../support/redis-words.ts";

const SEED = Number(process.env.SEED ?? 1);
const ROUNDS = Number(process.env.ROUNDS ?? 1);

const cluster = new ModelledCluster();

beforeAll(() => cluster.start());
afterAll(() => cluster.stop());

function callsOf(kind: Kind): readonly string[] {
  return [...Object.keys(SDK_CALLS[kind]), ...Object.keys(REDIS_COMMANDS[kind])];
}

async function callSdk(name: string, operands: Operands, story: string[]): Promise<void> {
  const { prng, kind, model, prefix, key, value, view, call } = operands;
  const index = prng.below(cluster.clients.length);
  story.push(`client ${index}: ${name} ${key}, length ${value.length} ${JSON.stringify({ view, call })}`);
  const [cache, own] = [cluster.clients[index]!.view(prefix, view), key.slice(prefix.length)];
  const result = await SDK_CALLS[kind][name]!(cache, own, operands);
  if (name === "touch") expect(result).toBe(model.has(key));
  const isAsModelled = async () => (await cache.has(own)) === model.has(key);
  if (DELAYED_CALLS.includes(name)) await waitFor(isAsModelled, { what: `${name} to end`, intervalMs: 1 });
}

/** Sends the command, and sometimes a second one with it. */
async function callRedis(first: string, operands: Operands, story: string[]): Promise<void> {
  const { prng, kind } = operands;
  const [envelope, wrap] = prng.pick(Object.entries(ENVELOPES))!;
  const templates = prng.chance(0.3) ? [first, prng.pick(Object.keys(REDIS_COMMANDS[kind]))!] : [first];
  const valid = templates.filter((template) => REDIS_COMMANDS[kind][template]!(operands) !== SKIPPED);
  story.push(`${envelope}, on ${operands.key}: ${valid.join("; ")}`);
  const commands = wrap(
    valid.flatMap((template) => wordsOf(template, operands)),
    operands,
  );
  expect(await send(prng.pick(cluster.connections)!, ...commands)).not.toMatch(/^-/m);
}

async function step(name: string, operands: Operands, story: string[]): Promise<void> {
  const { model, kind } = operands;
  model.beginStep(Date.now());
  if (FLUSHES.includes(name)) {
    model.invalidate();
    story.push(`${name}: ${await cluster.connections[0]!.ask(name)}`);
  } else await (name in SDK_CALLS[kind] ? callSdk : callRedis)(name, operands, story);
  for (const key of keysOf(operands)) await cluster.compare(operands, key);
}

/** Returns the steps up to a difference from the model; `undefined` if there is none. */
async function runEpisode(episode: Episode, name: string): Promise<string | undefined> {
  const { prng, kind } = episode;
  const drawCall = (): string => prng.pick(callsOf(kind))!;
  const story: string[] = [];
  try {
    for (const key of keysOf(episode))
      if (prng.chance(0.85)) await step("set", { ...drawOperands(episode), key }, story);
    const before = prng.pick([[], [], [], [drawCall()], [drawCall()], ["expire"]])!;
    for (const each of [...before, name, name, drawCall()]) await step(each, drawOperands(episode), story);
    return undefined;
  } catch (error) {
    return [...story, String(error)].join("\n");
  } finally {
    await cluster.clients[0]!.deleteMany(keysOf(episode));
  }
}

test.each(KINDS)("Every writing call leaves an entry as the model says, for a %s", async (kind) => {
  const differences: (string | undefined)[] = [];
  const names = Array.from({ length: ROUNDS }, () => callsOf(kind)).flat();

  for (const [index, name] of [...names, ...FLUSHES].entries()) {
    const prefix = `${kind}${index}:`;
    const episode = { prng: new Prng(SEED).fork(prefix), model: new Model(), kind, prefix };
    differences.push(await runEpisode(episode, name));
  }

  expect(differences.filter(Boolean).join("\n\n")).toBe("");
});

test("The model has every writing command of the Redis port", () => {
  const lines = KINDS.flatMap((kind) => Object.keys(REDIS_COMMANDS[kind])).flatMap((each) =>
    each.split("; "),
  );
  const modelled = new Set([...FLUSHES, ...lines.map((line) => line.split(" ")[0])]);

  expect([...COMMANDS.values()].filter((spec) => isWrite(spec) && !modelled.has(spec.name))).toEqual([]);
});
