// The calls of `test/support/entry-model` as contestants of a race, and the entries that they find.

import { Prng } from "../../../src/base/hashing/prng.ts";
import type { Cache } from "../../../src/client/api/cache.ts";
import type { Kind, Options, Value } from "../../support/entry-model/model.ts";
import type { Operands } from "../../support/entry-model/operands.ts";
import { FLUSHES, REDIS_COMMANDS, wordsOf } from "../../support/entry-model/redis-commands.ts";
import { SDK_CALLS, type SdkCall } from "../../support/entry-model/sdk-calls.ts";
import { send } from "../../support/redis-words.ts";
import { EPOCH_MS } from "../world/clock.ts";
import type { Caller, Entrance } from "./cluster.ts";

const MINUTE_MS = 60_000;
/** Marks a command that runs in `MULTI`, after a read of its key. */
const IN_MULTI = "multi ";

/** A touch followed by a wait, and two calls. */
const NO_SINGLE_CALLS = ["expire", "increment twice at once"];
/** The model's `clear` is that of a view. */
const WHOLE_CLEAR = "flush by clear()";

const clearAll: SdkCall = (cache, _, { model }) => {
  model.invalidate();
  return cache.clear();
};

export const STARTS = ["absent", "present", "tagged", "expiring"] as const;
export type Start = (typeof STARTS)[number];

/** How a call ended. A refusal such as "no such key" is a result, and no failure. */
export interface Result {
  readonly text: string;
  readonly isFailure: boolean;
}

/** Every writing call for the kind. */
export function callsOf(kind: Kind): readonly string[] {
  const commands = Object.keys(REDIS_COMMANDS[kind]);
  const sdkCalls = Object.keys(SDK_CALLS[kind]).filter((name) => !NO_SINGLE_CALLS.includes(name));
  const singles = commands.filter((name) => !name.includes(";"));
  return [...sdkCalls, ...singles, ...commands.map((name) => IN_MULTI + name), ...FLUSHES, WHOLE_CLEAR];
}

export function isCommand(kind: Kind, name: string): boolean {
  return !(name in SDK_CALLS[kind]) && name !== WHOLE_CLEAR;
}

/** The operands of caller 0 or 1, which differ so that a lost write shows. */
export function operandsOf(episode: Pick<Operands, "kind" | "prefix" | "model">, side: number): Operands {
  const { kind, prefix } = episode;
  const ttl = (side === 0 ? 10 : 30) * MINUTE_MS;
  const tag = `${prefix}tag`;
  const call = side === 0 ? { ttl } : { ttl, tags: [tag] };
  const keys = { key: `${prefix}a`, other: `${prefix}b` };
  const fields = {
    value: valueFor(kind, side + 1),
    name: side === 0 ? "m1" : "m9",
    ttl,
    tag,
    view: {},
    call,
  };
  return { ...episode, ...keys, ...fields, prng: new Prng(0) };
}

function valueFor(kind: Kind, number: number): Value {
  if (kind === "counter" || kind === "text")
    return kind === "text" ? `t${number}` : String(10 ** (number + 1));
  const hasNumbers = kind === "hash" || kind === "sortedSet";
  return ["m0", "m1", `of${number}`].map((name, index) => [name, hasNumbers ? index : 0]);
}

/** Stores the entries of the start in the cluster and in the model. */
export function prepare(cache: Cache, start: Start, operands: Operands): Promise<unknown> {
  const { kind, prefix, tag } = operands;
  const options: Record<Start, readonly Options[]> = {
    absent: [],
    present: [{}],
    tagged: [{ tags: [tag] }, {}],
    expiring: [{ ttl: 60 * MINUTE_MS, staleFor: 5 * MINUTE_MS }, { ttl: 90 * MINUTE_MS }],
  };
  const sets = options[start].map((call, index) => {
    const own = "ab"[index]!;
    const each = { ...operands, key: prefix + own, value: valueFor(kind, 3 + index), call };
    return SDK_CALLS[kind].set!(cache.view(prefix), own, each);
  });
  return Promise.all(sets);
}

/** Makes the call, and applies it to the operands' model. */
export async function perform(
  name: string,
  caller: Caller,
  at: Entrance,
  operands: Operands,
): Promise<Result> {
  const { kind, prefix } = operands;
  const cache = name === WHOLE_CLEAR ? caller.caches[at] : caller.caches[at].view(prefix);
  const result = isCommand(kind, name)
    ? await command(name, caller.connections[at], operands)
    : await (SDK_CALLS[kind][name] ?? clearAll)(cache, "a", operands).then(
        (value) => ({ text: JSON.stringify(value, withoutTimes) ?? "done", isFailure: false }),
        (error) => ({ text: `${error.code} ${error.message}`, isFailure: true }),
      );
  return { ...result, text: result.text.replaceAll(prefix, "") };
}

function withoutTimes(key: string, value: unknown): unknown {
  return key === "version" || (typeof value === "number" && value > EPOCH_MS) ? undefined : value;
}

async function command(
  name: string,
  redis: Caller["connections"]["r1"],
  operands: Operands,
): Promise<Result> {
  const { kind, key, model } = operands;
  const template = name.replace(IN_MULTI, "");
  if (FLUSHES.includes(name)) model.invalidate();
  else REDIS_COMMANDS[kind][template]!(operands);
  const words = wordsOf(template, operands);
  const read = [kind === "text" || kind === "counter" ? "get" : "exists", key];
  const replies = await send(redis, ...(name === template ? words : [["multi"], read, ...words, ["exec"]]));
  const lines = replies.split("\r\n").filter((line) => /^(?![$*]\d|\+QUEUED|$)/.test(line));
  const isFailure = redis.isClosed || /^-(?!\d|ERR (no such key|index out))/m.test(replies);
  return { text: (template.startsWith("spop") ? lines.sort() : lines).join(" "), isFailure };
}
