// Keeps two adapters of one cache from sharing keys because neither was given a prefix.
//
// Rate limiters are numbered, in the order in which each process creates them. Stores of values are refused
// instead: a process that creates only the second store would read and invalidate the first one's values.

import { CacheError } from "../../base/errors.ts";
import type { Cache } from "../../index.ts";
import type { CreationSite } from "./creation-site.ts";

/** Limiters remembered for each cache. Further ones with one prefix share a number. */
const LIMITERS_MAX = 1_024;

/** For each cache, its limiters in the order of their creation. */
const LIMITERS = new WeakMap<Cache, Limiter[]>();
/** For each cache and adapter, the store that has the default prefix. */
const OWNERS = new WeakMap<Cache, Map<string, CreationSite>>();

export type LimiterSite = Omit<CreationSite, "file">;

interface Limiter extends LimiterSite {
  readonly prefix: string;
  /** Whether it has counted while its batch was current. */
  hasCountedAtOnce?: boolean;
}

/**
 * Returns how many other limiters asked for this prefix before this one first did. Only the first batch of a
 * place counts as a loop: concurrent requests that each create their limiter look like one too, and a counter
 * for each would lift the limit.
 */
export function limiterNumber(cache: Cache, limiter: Limiter): number {
  const all = LIMITERS.get(cache) ?? [];
  const rivals = all.filter(({ prefix }) => prefix === limiter.prefix);
  const number = rivals.findIndex(
    ({ place, id, batch }) => id === limiter.id || (place === limiter.place && batch !== limiter.batch),
  );
  if (number >= 0) return number;
  if (all.length < LIMITERS_MAX) LIMITERS.set(cache, [...all, limiter]);
  return rivals.length;
}

/**
 * Returns the number of a limiter that is about to count for the first time. It differs from
 * {@link limiterNumber} if that took the first concurrent requests for a loop: their limiters give themselves
 * away by all counting as soon as they are created.
 */
export function countingNumber(cache: Cache, limiter: Limiter): number {
  const rivals = LIMITERS.get(cache)?.filter(({ prefix }) => prefix === limiter.prefix) ?? [];
  const number = limiterNumber(cache, limiter);
  if (!limiter.batch.isCurrent) return number;
  const first = rivals.findIndex(
    ({ place, hasCountedAtOnce }) => hasCountedAtOnce && place === limiter.place,
  );
  if (first >= 0) return first;
  if (rivals[number] !== undefined) rivals[number].hasCountedAtOnce = true;
  return number;
}

/**
 * Gives a store the default prefix of its adapter. It replaces one that the same file created earlier, as in
 * a hot reload. `advice` says how this adapter gets a prefix.
 *
 * @throws {CacheError} ERR_INVALID_OPTION when another store has the prefix
 */
export function claimDefaultPrefix(
  cache: Cache,
  site: CreationSite,
  { adapter, advice }: Record<"adapter" | "advice", string>,
): void {
  const owners = OWNERS.get(cache) ?? new Map<string, CreationSite>();
  const owner = owners.get(adapter) ?? site;
  const isReload = owner.file === site.file && owner.batch !== site.batch;
  if (owner !== site && !isReload && owner.file !== "" && site.file !== "")
    throw new CacheError(
      "ERR_INVALID_OPTION",
      `A second ${adapter} would share the keys of the one in ${owner.file}: ${advice}`,
    );
  OWNERS.set(cache, owners.set(adapter, site));
}
