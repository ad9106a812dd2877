// The calls of `test/support/entry-model` as contestants of a race, and the entries that they find.

import { Prng } from "../../../src/base/hashing/prng.ts";
import type { Cache } from "../../../src/client/cache.ts";
import type { Kind, Options, Value } from "../../support/entry-model/model.ts";
import type { Operands } from "../../support/entry-model/operands.ts";
import { FLUSHES, REDIS_COMMANDS, wordsOf } from "../../support/entry-model/redis-commands.ts";
import { SDK_CALLS, type SdkCall } from "../../support/entry-model/sdk-calls.ts";
import type { RawRedis } from "../../support/raw-redis.ts";
import { send } from "../../support/redis-words.ts";
import { EPOCH_MS } from "../world/clock.ts";

const MINUTE_MS = 60_000;
/** Marks a command that runs in `MULTI`, after a read of its key. */
const IN_MULTI = "multi ";

/** A touch followed by a wait, and two calls. */
const NO_SINGLE_CALLS = ["expire", "increment twice at once"];
/** The model's `clear` is that of a view. */
export const WHOLE_CLEAR = "flush by clear()";

const clearAll: SdkCall = (cache, _, { model }) => {
  model.invalidate();
  return cache.clear();
};

/** Calls that only read, but may write the newest version back. */
export const READS: Readonly<Record<string, SdkCall | undefined>> = {
  "quorum read": (cache, own) => cache.getEntry(own, { read: "quorum" }),
  "watch $key; unwatch": undefined,
};
export const WATCHED_DELETE = "watch $key; multi; del $key; exec";

/** Stands in for a cache whose calls never return. */
const NO_CACHE: Cache = new Proxy((() => {}) as never, { get: () => NO_CACHE, apply: () => NO_CACHE });

export type Episode = Pick<Operands, "kind" | "prefix" | "model">;

export interface Ports {
  readonly cache: Cache;
  readonly redis: RawRedis;
}

export interface PlannedCall {
  readonly name: string;
  readonly operands: Operands;
}

export const STARTS = ["absent", "present", "tagged", "expiring"] as const;
export type Start = (typeof STARTS)[number];

/** How a call ended. A refusal such as "no such key" is a result, and no failure. */
export interface Result {
  readonly text: string;
  readonly isFailure: boolean;
  /** Whether a failed call says that it may have taken effect. */
  readonly mayBeApplied?: boolean;
}

/** Every writing call for the kind. */
export function callsOf(kind: Kind): readonly string[] {
  const commands = Object.keys(REDIS_COMMANDS[kind]);
  const sdkCalls = Object.keys(SDK_CALLS[kind]).filter((name) => !NO_SINGLE_CALLS.includes(name));
  const singles = commands.filter((name) => !name.includes(";"));
  return [...sdkCalls, ...singles, ...commands.map((name) => IN_MULTI + name), ...FLUSHES, WHOLE_CLEAR];
}

export function usesDatabases(calls: readonly string[]): boolean {
  return calls.some((call) => call.includes("select"));
}

export function isCommand(kind: Kind, name: string): boolean {
  return sdkCallOf(kind, name) === undefined;
}

function sdkCallOf(kind: Kind, name: string): SdkCall | undefined {
  return name === WHOLE_CLEAR ? clearAll : (SDK_CALLS[kind][name] ?? READS[name]);
}

/** Changes only the operands' model. */
export function applyToModel({ name, operands }: PlannedCall): void {
  const { kind, model, key } = operands;
  if (FLUSHES.includes(name)) model.invalidate();
  else if (name === WATCHED_DELETE) model.delete(key);
  else if (!isCommand(kind, name)) void sdkCallOf(kind, name)!(NO_CACHE, "a", operands);
  else if (!(name in READS)) REDIS_COMMANDS[kind][name.replace(IN_MULTI, "")]!(operands);
}

/** The operands of call 0, 1 or 2, which differ so that a lost write shows. */
export function operandsOf(episode: Episode, side: number): Operands {
  const { kind, prefix } = episode;
  const ttl = [10, 30, 20][side]! * MINUTE_MS;
  const tag = `${prefix}tag`;
  const call = side === 1 ? { ttl, tags: [tag] } : { ttl };
  const keys = { key: `${prefix}a`, other: `${prefix}b` };
  const fields = {
    value: valueFor(kind, [1, 2, 5][side]!),
    name: ["m1", "m9", "m0"][side]!,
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

/** Stores the entries of the start in the model, and in the cache if there is one. */
export function prepare(start: Start, operands: Operands, cache = NO_CACHE): Promise<unknown> {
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
export async function perform({ name, operands }: PlannedCall, ports: Ports): Promise<Result> {
  const { kind, prefix } = operands;
  const cache = name === WHOLE_CLEAR ? ports.cache : ports.cache.view(prefix);
  const result = isCommand(kind, name)
    ? await command(name, ports.redis, operands)
    : await sdkCallOf(kind, name)!(cache, "a", operands).then(
        (value) => ({ text: JSON.stringify(value, withoutTimes) ?? "done", isFailure: false }),
        (error) => ({
          text: `${error.code} ${error.message}`,
          isFailure: true,
          mayBeApplied: error.applied === "maybe",
        }),
      );
  return { ...result, text: result.text.replaceAll(prefix, "") };
}

function withoutTimes(key: string, value: unknown): unknown {
  return key === "version" || key === "ttl" || (typeof value === "number" && value > EPOCH_MS)
    ? undefined
    : value;
}

async function command(name: string, redis: RawRedis, operands: Operands): Promise<Result> {
  const { kind, key } = operands;
  const template = name.replace(IN_MULTI, "");
  applyToModel({ name, operands });
  const words = wordsOf(template, operands);
  const read = [kind === "text" || kind === "counter" ? "get" : "exists", key];
  const replies = await send(redis, ...(name === template ? words : [["multi"], read, ...words, ["exec"]]));
  const lines = replies.split("\r\n").filter((line) => /^(?![$*]\d|\+QUEUED|$)/.test(line));
  const isFailure = redis.isClosed || /^-(?!\d|ERR (no such key|index out))/m.test(replies);
  const mayBeApplied = redis.isClosed || /^-TIMEOUT/m.test(replies);
  return { text: (template.startsWith("spop") ? lines.sort() : lines).join(" "), isFailure, mayBeApplied };
}
