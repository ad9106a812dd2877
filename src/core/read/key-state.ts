// Says why a key misses, for `ringhold explain` and the dashboard: the state of one replica's copy, and the
// state that follows from the copies of all replicas.

import { slotOfKey } from "../../base/hashing/hash.ts";
import { formatSpan } from "../../base/text/units.ts";
import { wallMsOf } from "../cluster/hybrid-clock.ts";
import { emptyAtOf } from "../collections/collection-format.ts";
import type { Entry } from "../messages/values.ts";
import {
  freshUntil,
  hasMetadata,
  isLoadPlaceholder,
  isNegativeOrPlaceholder,
  tagsOf,
} from "../shared/entry-metadata.ts";
import { FOUND_NOTHING, isExpired, isFresh, isPrepared } from "../store/entry.ts";
import type { Store } from "../store/store.ts";
import { HEAD } from "../store/value-head.ts";

/** Replicas can hold one version in different states. The earlier state in this list then knows more. */
const STATES = [
  ...(["loading", "not-loaded", "in-transaction", "invalidated", "expired", "deleted"] as const),
  ...(["stale", "empty", "present", "unknown"] as const),
];

/** `not-loaded`: a load has ended and stored nothing. `empty`: a negative cache entry. */
export type KeyState = (typeof STATES)[number];

/** Each sentence gets the phrases for the state's start and end, which may be empty. */
const SENTENCES: Readonly<Record<KeyState, (ago: string, left: string) => string>> = {
  present: (ago, left) => `the value was written${ago}, and ${left ? `is fresh${left}` : "has no TTL"}`,
  stale: (ago, left) => `its TTL ended${ago}. Only getOrSet still returns the value,${left}`,
  empty: (ago, left) => `a loader found nothing${ago}, and getOrSet remembers that${left}`,
  expired: (ago) => `its time ran out${ago}`,
  deleted: (ago) => `a client deleted it${ago}`,
  invalidated: () => "one of its tags was invalidated, or its prefix was cleared",
  loading: (ago) => `a client began to load it${ago}`,
  "not-loaded": (ago) =>
    `a load began${ago}, but failed, found nothing or returned a value that was not stored`,
  "in-transaction": () => "a transaction is changing it",
  unknown: () => "it was never written, was evicted or cleared, or the replicas have forgotten its removal",
};

/** What one replica holds under a key. Times are Unix ms. */
export interface CopyState {
  readonly state: KeyState;
  /** Missing if the replica has no entry. */
  readonly version?: number;
  /** When the key entered this state, if the replica knows. */
  readonly since?: number;
  /** When this state ends by itself. */
  readonly until?: number;
  readonly tags?: readonly string[];
}

export interface KeyStateParts {
  readonly store: Pick<Store, "peek" | "removalOf">;
  readonly wallMs: number;
  /** Whether this replica has granted a load lease that is still held. */
  readonly isLoading: boolean;
  textOf(utf8: Uint8Array): string;
}

/** Returns the state of this replica's copy. It does not count as a use of the key. */
export function copyStateOf(key: string, parts: KeyStateParts): CopyState {
  const slot = slotOfKey(key);
  const entry = parts.store.peek(slot, key, HEAD);
  if (entry === undefined) return { state: "unknown" };
  const { version, format, value } = entry;
  if (value !== undefined) {
    const tags = hasMetadata(format, value) ? tagsOf(value).map(parts.textOf) : [];
    return { ...valueStateOf(entry, parts), version, ...(tags.length > 0 && { tags }) };
  }
  const { cause, atMs = 0 } = parts.store.removalOf(slot, key) ?? {};
  if (cause === "expired") return { state: cause, version, since: atMs };
  // A rule is applied lazily, so the time of the removal is not that of the invalidation.
  if (cause === "invalidated") return { state: cause, version };
  if (cause === "deleted" && format !== FOUND_NOTHING)
    return { state: cause, version, since: wallMsOf(version) };
  return { state: "unknown", version };
}

function valueStateOf(entry: Entry, { wallMs, isLoading }: KeyStateParts): CopyState {
  if (isPrepared(entry)) return { state: "in-transaction" };
  const since = wallMsOf(entry.version);
  if (isLoadPlaceholder(entry)) return { state: isLoading ? "loading" : "not-loaded", since };
  if (isExpired(entry, wallMs)) return { state: "expired", since: entry.expiresAt };
  if (wallMs >= emptyAtOf(entry)) return { state: "expired", since: emptyAtOf(entry) };
  const until = freshUntil(entry);
  if (!isFresh(entry, wallMs)) return { state: "stale", since: until, until: entry.expiresAt };
  return { state: isNegativeOrPlaceholder(entry) ? "empty" : "present", since, ...(until > 0 && { until }) };
}

/** Returns the copy that explains the key: the newest. `undefined` without any. */
export function decisiveCopyOf<Copy extends CopyState>(copies: readonly Copy[]): Copy | undefined {
  const rankOf = ({ state }: CopyState): number => STATES.indexOf(state);
  return [...copies].sort((a, b) => (b.version ?? 0) - (a.version ?? 0) || rankOf(a) - rankOf(b))[0];
}

/** Says in a sentence how the key came into its state, and when that ends. */
export function reasonOf({ state, since, until }: CopyState, nowMs: number): string {
  const ago = since === undefined ? "" : ` ${formatSpan(nowMs - since)} ago`;
  return SENTENCES[state](ago, until === undefined ? "" : ` for another ${formatSpan(until - nowMs)}`);
}

/** Returns the state and times of another node's copy, without its tags; `undefined` if it is malformed. */
export function copyStateFrom(raw: unknown): CopyState | undefined {
  const { state, version, since, until } = Object(raw) as Readonly<Record<string, unknown>>;
  const known = STATES.find((each) => each === state);
  const numbers = Object.entries({ version, since, until }).filter(([, value]) => Number.isFinite(value));
  return known && { state: known, ...Object.fromEntries(numbers) };
}
