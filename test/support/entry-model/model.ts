// The reference model of an entry: what the manual says about values, expiry, tags and pinning, on a plain
// map. It shares no code with the product, and knows nothing of sizes, replicas or the paths of a write.

export const KINDS = ["text", "counter", "hash", "set", "sortedSet", "list"] as const;
export type Kind = (typeof KINDS)[number];

/** A member with its score or its field's value, which is 0 in a set or list. */
export type Member = readonly [name: string, number: number];
export type Members = readonly Member[];
/** A counter is its decimal text. */
export type Value = string | Members;

export interface Entry {
  readonly value: Value;
  /** When the value turns stale, in Unix ms; 0 for never. */
  readonly expiresAt: number;
  readonly staleFor: number;
  readonly tags: readonly string[];
  readonly pinned: boolean;
}

/** The options of a call, or the defaults of a view. */
export interface Options {
  readonly ttl?: number | undefined;
  readonly staleFor?: number | undefined;
  readonly tags?: readonly string[] | undefined;
  readonly pinned?: boolean | undefined;
}

/** A call's options override the view's defaults, except that their tags add up. */
export function merged(view: Options, call: Options): Options {
  return {
    ttl: call.ttl ?? view.ttl,
    staleFor: call.staleFor ?? view.staleFor,
    tags: [...(view.tags ?? []), ...(call.tags ?? [])],
    pinned: call.pinned ?? view.pinned,
  };
}

export class Model {
  readonly entries = new Map<string, Entry>();
  /** The entries within their `staleFor`. Only `getOrSet` may see them, and any write may drop them. */
  readonly stale = new Map<string, Entry>();
  /** The expiry times that count from the current step, whose exact time only the cluster knows. */
  readonly estimates = new Set<number>();
  nowMs = 0;

  beginStep(nowMs: number): void {
    this.nowMs = nowMs;
    this.estimates.clear();
  }

  has(key: string): boolean {
    return this.entries.has(key);
  }

  text(key: string): string {
    return (this.entries.get(key)?.value ?? "") as string;
  }

  members(key: string): Members {
    return (this.entries.get(key)?.value ?? []) as Members;
  }

  /** Stores a new entry, which has nothing of the old one. Without a TTL it has no stale period. */
  set(key: string, value: Value, { ttl, staleFor = 0, tags = [], pinned = false }: Options = {}): void {
    const expiresAt = this.#after(ttl);
    this.#put(key, { value, expiresAt, staleFor: expiresAt === 0 ? 0 : staleFor, tags, pinned });
  }

  /** Changes the value and adds tags. `creation` applies if the key is absent, except for `staleFor`. */
  edit(key: string, value: Value, creation: Options = {}, added: readonly string[] = []): void {
    const held = this.entries.get(key);
    if (held !== undefined) this.amend(key, { value, tags: [...held.tags, ...added] });
    else if (value.length > 0) this.set(key, value, { ...creation, staleFor: 0 });
  }

  /** Unlike other edits, an increment can pin an existing entry. */
  increment(key: string, by: number, options: Options = {}): void {
    this.edit(key, String(Number(this.text(key)) + by), options);
    if (options.pinned) this.amend(key, { pinned: true });
  }

  /** `set` with `keepTtl` changes what the call names. The view's defaults only add to the entry. */
  setKeepingTtl(key: string, value: Value, { view, call }: Record<"view" | "call", Options>): void {
    const held = this.entries.get(key);
    if (held === undefined) this.set(key, value, merged(view, call));
    else
      this.amend(key, {
        value,
        staleFor: call.staleFor ?? (held.staleFor || (view.staleFor ?? 0)),
        tags: [...(view.tags ?? []), ...(call.tags ?? held.tags)],
        pinned: call.pinned ?? (held.pinned || view.pinned === true),
      });
  }

  /** Sets the TTL, or removes it. The stale period stays for the next TTL. */
  touch(key: string, ttl?: number): void {
    this.amend(key, { expiresAt: this.#after(ttl) });
  }

  /** Gives the target the source's whole entry. */
  copy({ source, target }: Record<"source" | "target", string>): void {
    const held = this.entries.get(source);
    if (held !== undefined) this.#put(target, held);
  }

  delete(key: string): void {
    this.entries.delete(key);
    this.stale.delete(key);
  }

  /** Removes the entries that have the tag, or else all. */
  invalidate(tag?: string): void {
    for (const [key, { tags }] of [...this.entries, ...this.stale])
      if (tag === undefined || tags.includes(tag)) this.delete(key);
  }

  /** Lets the entry's TTL end. */
  expire(key: string): void {
    const held = this.entries.get(key);
    this.entries.delete(key);
    if (held !== undefined && held.staleFor > 0) this.stale.set(key, held);
  }

  /** Changes parts of an entry; does nothing if the key is absent. */
  amend(key: string, parts: Partial<Entry>): void {
    const held = this.entries.get(key);
    if (held !== undefined) this.#put(key, { ...held, ...parts });
  }

  /** A collection ends with its last member. */
  #put(key: string, entry: Entry): void {
    this.delete(key);
    if (entry.value.length > 0) this.entries.set(key, { ...entry, tags: [...new Set(entry.tags)].sort() });
  }

  #after(ttl: number = Number.POSITIVE_INFINITY): number {
    if (ttl === Number.POSITIVE_INFINITY) return 0;
    this.estimates.add(this.nowMs + ttl);
    return this.nowMs + ttl;
  }
}

export function numberOf(members: Members, name: string): number | undefined {
  return members.find(([each]) => each === name)?.[1];
}

export function without(members: Members, name: string): Members {
  return members.filter(([each]) => each !== name);
}

export function withMember(members: Members, name: string, number = 0): Members {
  return [...without(members, name), [name, number]];
}

export function withIncrement(members: Members, name: string, by: number): Members {
  return withMember(members, name, (numberOf(members, name) ?? 0) + by);
}

/** In the order of a sorted set. */
export function ranked(members: Members): Members {
  return members.toSorted(
    ([name, number], [other, otherNumber]) => number - otherNumber || (name < other ? -1 : 1),
  );
}
