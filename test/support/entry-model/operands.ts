// Draws the operands of a call: keys, attributes, and values whose sizes lie around the thresholds at which a
// write takes another path.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { Kind, Model, Options, Value } from "./model.ts";

const KIB = 1024;
/** Heads and patches; revisions; chunks; the end of the fast path; a whole segment of the store. */
const THRESHOLDS = [KIB, 8 * KIB, 16 * KIB, 64 * KIB, 256 * KIB];
const MEMBER_BYTES = 200;
const MINUTE_MS = 60_000;
const TTLS = [10 * MINUTE_MS, 30 * MINUTE_MS];

/** What the calls of one episode share. Both keys only ever hold values of its kind. */
export interface Episode {
  readonly prng: Prng;
  readonly model: Model;
  readonly kind: Kind;
  readonly prefix: string;
}

export interface Operands extends Episode {
  readonly key: string;
  readonly other: string;
  readonly value: Value;
  /** A member's name, which the collections often have. */
  readonly name: string;
  readonly ttl: number;
  readonly tag: string;
  readonly view: Options;
  readonly call: Options;
}

export function keysOf({ prefix }: Episode): readonly [string, string] {
  return [`${prefix}a`, `${prefix}b`];
}

export function drawOperands(episode: Episode): Operands {
  const { prng } = episode;
  const [first, second] = keysOf(episode);
  const [key, other] = prng.chance(0.8) ? [first, second] : [second, first];
  return {
    ...{ ...episode, key, other },
    value: drawValue(episode),
    name: nameOf(prng.below(4) - 1),
    ttl: prng.pick(TTLS)!,
    tag: drawTag(prng),
    view: drawOptions(prng, 0.25),
    call: drawOptions(prng, 0.6),
  };
}

function drawOptions(prng: Prng, share: number): Options {
  const maybe = <T>(...choices: readonly T[]): T | undefined =>
    prng.chance(share) ? prng.pick(choices) : undefined;
  return {
    ttl: maybe(...TTLS, ...TTLS, Number.POSITIVE_INFINITY),
    staleFor: maybe(5 * MINUTE_MS, 60 * MINUTE_MS, 60 * MINUTE_MS, 0),
    tags: maybe([], [drawTag(prng)], [drawTag(prng), drawTag(prng)]),
    pinned: maybe(true, true, false),
  };
}

function drawTag(prng: Prng): string {
  return `tag${prng.below(3)}`;
}

function drawValue({ prng, kind }: Episode): Value {
  if (kind === "counter") return String(prng.below(1_000));
  // Large values are drawn less often, because they take most of the test's time.
  const threshold = THRESHOLDS[Math.min(prng.below(THRESHOLDS.length), prng.below(THRESHOLDS.length))]!;
  const offset = prng.pick([-threshold / 4, -40, -1, 0, 1, threshold / 4, threshold / 4])!;
  const size = prng.chance(0.25) ? 10 : threshold + offset;
  if (kind === "text") return "".padEnd(size, `t${prng.below(1_000)}`);
  const hasNumbers = kind === "hash" || kind === "sortedSet";
  const length = Math.ceil(size / MEMBER_BYTES);
  return Array.from({ length }, (_, index) => [nameOf(index), hasNumbers ? index : 0]);
}

function nameOf(index: number): string {
  return `m${index}`.padEnd(MEMBER_BYTES, ".");
}
