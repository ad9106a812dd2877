// Random programs of SDK calls on a few keys, none awaited, and a plain map that runs the same calls one
// after the other. A client that keeps the order of its calls gives the same results.

import { isDeepStrictEqual } from "node:util";
import type { Prng } from "../../src/base/hashing/prng.ts";
import type { Cache } from "../../src/client/cache.ts";
import { byKey } from "./by-key.ts";

const TAGS = ["red", "green"];
const MEMBERS = ["m0", "m1", "m2", "m3"];
const HOUR_MS = 3_600_000;
const WRONG_TYPE = "ERR_WRONG_TYPE";

type Kind = "hash" | "set" | "sortedSet";

/** A token bucket that takes years to refill. */
interface Bucket {
  readonly taken: number;
}

interface Entry {
  readonly value: number | string | Map<string, number> | Bucket;
  readonly kind?: Kind;
  readonly tags: readonly string[];
  readonly expires: boolean;
}

/** The call's promise, and the result that the model gives. */
type Made = readonly [actual: Promise<unknown>, expected: unknown];

export interface ProgramOptions {
  readonly callCount: number;
  /** The number of further keys in a large bulk call. */
  readonly bulkSize: number;
  /** Whether reads use the near cache. */
  readonly near: boolean;
  /** Lets some time pass between two calls. */
  pause(): Promise<void>;
}

/** Runs one program under its own prefix. Returns the calls whose results differ from the model's. */
export function runProgram(cache: Cache, prng: Prng, options: ProgramOptions): Promise<readonly string[]> {
  return new Program(cache, prng, options).run();
}

class Program {
  readonly #root: Cache;
  readonly #cache: Cache;
  /** A namespace with the same keys and tags, whose calls must change nothing for the program. */
  readonly #neighbour: Cache;
  readonly #prng: Prng;
  readonly #options: ProgramOptions;
  readonly #keys = ["a:1", "a:2", "b:1", "b:2"];
  readonly #model = new Map<string, Entry>();
  readonly #log: string[] = [];
  readonly #checks: Promise<string | undefined>[] = [];

  constructor(cache: Cache, prng: Prng, options: ProgramOptions) {
    this.#root = cache;
    const [name, defaults] = [`${prng.uint32()}/`, { near: options.near }];
    this.#cache = cache[prng.pick(["view", "namespace"] as const)!](name, defaults);
    this.#neighbour = cache.namespace(name.slice(0, -1), defaults);
    this.#prng = prng;
    this.#options = options;
  }

  async run() {
    const prng = this.#prng;
    const groups = [
      this.#valueCalls(),
      this.#counterCalls(),
      this.#rateLimitCalls(),
      ...KINDS.map((kind) => this.#collectionCalls(kind)),
    ];
    const [wide, awaited] = [this.#wideCalls(), this.#awaitedCalls()];
    while (this.#checks.length < this.#options.callCount) {
      const key = prng.pick(this.#keys)!;
      const choice = prng.float();
      if (choice < 0.08) await this.#make(awaited, key);
      else if (choice < 0.12) await this.#options.pause();
      else if (choice < 0.3) void this.#make(wide, key);
      else if (choice < 0.9) void this.#make(prng.pick(groups)!, key);
      else {
        // A burst on one key, which the client combines.
        const calls = prng.pick(groups)!;
        if (prng.chance(0.7)) void this.#make({ delete: groups[0]!.delete! }, key);
        for (let left = prng.below(60); left > 0; left--)
          void this.#make(prng.chance(0.03) ? wide : calls, key);
      }
    }
    for (const key of this.#keys) void this.#make({ getEntry: groups[0]!.getEntry! }, key);
    return (await Promise.all(this.#checks)).filter((problem) => problem !== undefined).slice(0, 3);
  }

  #make(calls: Calls, key: string) {
    const name = this.#prng.pick(Object.keys(calls))!;
    const index = this.#log.push(`${name} ${key}`);
    const [result, expected] = calls[name]!(key, index);
    const check = result
      .catch((error) => ([WRONG_TYPE, "ERR_NOT_A_NUMBER"].includes(error.code) ? error.code : String(error)))
      .then((actual) => {
        if (isDeepStrictEqual(actual, expected)) return undefined;
        const before = this.#log.slice(Math.max(0, index - 12), index).join(", ");
        return `call ${index} gave ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}: ${before}`;
      });
    this.#checks.push(check);
    return check;
  }

  #keep() {
    const tags = TAGS.filter(() => this.#prng.chance(0.25));
    const expires = this.#prng.chance(0.3);
    return { options: { tags, ...(expires && { ttl: HOUR_MS }) }, tags, expires };
  }

  #store(key: string, entry: Entry, condition = true) {
    if (condition) this.#model.set(key, entry);
    return condition;
  }

  #valueOf(key: string) {
    const value = this.#model.get(key)?.value;
    return value instanceof Map ? "collection" : typeof value === "object" ? "bucket" : value;
  }

  #removeIf(isRemoved: (key: string, entry: Entry) => boolean) {
    for (const [key, entry] of this.#model) if (isRemoved(key, entry)) this.#model.delete(key);
  }

  #add(key: string, by: number) {
    const entry = this.#model.get(key) ?? { value: 0, tags: [], expires: false };
    if (typeof entry.value !== "number") return "ERR_NOT_A_NUMBER";
    this.#model.set(key, { ...entry, value: entry.value + by });
    return entry.value + by;
  }

  #valueCalls(): Calls {
    const [cache, model] = [this.#cache, this.#model];
    const set =
      (more: object, holds: (key: string) => boolean) =>
      (key: string, n: number): Made => {
        const { options, ...keep } = this.#keep();
        const value = this.#prng.chance(0.8) ? n : `text ${n}`;
        return [
          cache.set(key, value, { ...options, ...more }),
          this.#store(key, { value, ...keep }, holds(key)),
        ];
      };
    return {
      ...this.#counterCalls(),
      set: set({}, () => true),
      ifAbsent: set({ ifAbsent: true }, (key) => !model.has(key)),
      ifPresent: set({ ifPresent: true }, (key) => model.has(key)),
      ifVersion: set({ ifVersion: 1 }, () => false),
      plainSet: (key, value) => [
        cache.set(key, value),
        this.#store(key, { value, tags: [], expires: false }),
      ],
      keepTtl: (key, value) => {
        const { tags = [], expires = false } = model.get(key) ?? {};
        return [cache.set(key, value, { keepTtl: true }), this.#store(key, { value, tags, expires })];
      },
      delete: (key) => [cache.delete(key), model.delete(key)],
      take: (key) => {
        const value = this.#valueOf(key);
        model.delete(key);
        return [cache.take(key).then(plain), value];
      },
      touch: (key) => {
        const [entry, expires] = [model.get(key), this.#prng.chance(0.5)];
        const touched = cache.touch(key, expires ? HOUR_MS : Number.POSITIVE_INFINITY);
        return [touched, this.#store(key, { ...entry!, expires }, entry !== undefined)];
      },
      decrement: (key) => [cache.increment(key, -2), this.#add(key, -2)],
      has: (key) => [cache.has(key), model.has(key)],
      getEntry: (key) => {
        const entry = model.get(key);
        return [
          cache.getEntry(key).then((got) => got && [plain(got.value), got.tags ?? [], "expiresAt" in got]),
          entry && [this.#valueOf(key), entry.tags, entry.expires],
        ];
      },
    };
  }

  #counterCalls(): Calls {
    return {
      increment: (key) => [this.#cache.increment(key), this.#add(key, 1)],
      get: (key) => [this.#cache.get(key).then(plain), this.#valueOf(key)],
    };
  }

  #rateLimitCalls(): Calls {
    const take =
      (burst: number, tags: readonly string[]) =>
      (key: string): Made => {
        const cost = this.#prng.pick([0, 1, 1, 1, 2, 5, 50])!;
        const actual = this.#cache
          .view(key.slice(0, 2), { tags })
          .rateLimit(key.slice(2), { limit: 1, per: 2 ** 40, burst, cost })
          .then(({ allowed, remaining }) => [allowed, remaining]);
        const entry = this.#model.get(key) ?? { value: { taken: 0 }, tags, expires: true };
        if (typeof entry.value !== "object" || entry.value instanceof Map) return [actual, WRONG_TYPE];
        const tokens = Math.max(0, burst - entry.value.taken);
        if (cost > tokens) return [actual, [false, tokens]];
        this.#store(key, { ...entry, value: { taken: burst - tokens + cost }, expires: true }, cost > 0);
        return [actual, [true, tokens - cost]];
      };
    const [usual, other, tagged] = [take(30, []), take(20, []), take(30, TAGS.slice(0, 1))];
    return { rateLimit: usual, again: usual, onceMore: usual, otherLimit: other, taggedLimit: tagged };
  }

  #collectionCalls(kind: Kind): Calls {
    const calls: Record<string, CollectionCall> = COLLECTION_CALLS[kind];
    const callOf = ([name, call]: [string, CollectionCall]) => {
      const made = (key: string, n: number): Made => {
        const { options, ...keep } = this.#keep();
        const entry = this.#model.get(key) ?? { value: new Map(), kind, ...keep };
        const members = entry.kind === kind ? (entry.value as Map<string, number>) : new Map();
        const cache = this.#cache;
        const handle = {
          hash: cache.hash(key, options),
          set: cache.setOf(key, options),
          sortedSet: cache.sortedSet(key, options),
        }[kind];
        const [actual, expected] = call(handle as unknown as Handle, members, [this.#prng.pick(MEMBERS)!, n]);
        if (entry.kind !== kind) return [actual, WRONG_TYPE];
        if (members.size === 0) this.#model.delete(key);
        else if (COLLECTION_READS.includes(name) || keep.tags.every((tag) => entry.tags.includes(tag)))
          this.#model.set(key, entry);
        else this.#model.set(key, { ...entry, tags: [...new Set([...keep.tags, ...entry.tags])] });
        return [actual, expected];
      };
      return [`${kind}.${name}`, made];
    };
    return Object.fromEntries(Object.entries(calls).map(callOf));
  }

  #wideCalls(): Calls {
    const [cache, model, prng] = [this.#cache, this.#model, this.#prng];
    const others = () =>
      Array.from({ length: prng.chance(0.1) ? this.#options.bulkSize : 2 }, (_, n) => `c:${n}`);
    return {
      setMany: (key, value) => {
        const { options, ...keep } = this.#keep();
        this.#store(key, { value, ...keep });
        return [
          cache.setMany(
            [...others(), key].map((each) => [each, value] as const),
            options,
          ),
          undefined,
        ];
      },
      getMany: (key) => [
        cache.getMany([...others(), key]).then((values) => plain(values.at(-1))),
        this.#valueOf(key),
      ],
      deleteMany: (key) => [
        cache.deleteMany([...others().map((each) => `no ${each}`), key, key]),
        Number(model.delete(key)),
      ],
      invalidateTags: () => {
        const tag = prng.pick(TAGS)!;
        return [cache.invalidateTags(tag), this.#removeIf((_, { tags }) => tags.includes(tag))];
      },
      neighbour: (key) => {
        const other = this.#neighbour;
        const removal = prng.chance(0.5) ? other.invalidateTags(TAGS) : other.clear();
        return [Promise.all([removal, other.increment(key)]).then(() => true), true];
      },
      clearView: (key) => {
        const prefix = key.slice(0, 2);
        return [cache.view(prefix).clear(), this.#removeIf((each) => each.startsWith(prefix))];
      },
      clear: (key) =>
        prng.chance(0.1) ? [this.#root.clear(), model.clear()] : [cache.has(key), model.has(key)],
    };
  }

  /** These take effect when they end, so the program waits for them. Its earlier calls are still open. */
  #awaitedCalls(): Calls {
    const [cache, model] = [this.#cache, this.#model];
    return {
      getOrSet: (key, value) => {
        const { options, ...keep } = this.#keep();
        this.#store(key, { value, ...keep }, !model.has(key));
        return [cache.getOrSet(key, () => value, options).then(plain), this.#valueOf(key)];
      },
      getOrSetMany: (key, value) => {
        const { options, ...keep } = this.#keep();
        const keys = [key, this.#prng.pick(this.#keys)!, this.#prng.pick(this.#keys)!];
        for (const each of keys) this.#store(each, { value, ...keep }, !model.has(each));
        const values = cache.getOrSetMany(
          keys,
          byKey((missing) => missing.map(() => value)),
          options,
        );
        return [values.then((all) => all.map(plain)), keys.map((each) => this.#valueOf(each))];
      },
      transaction: (key, value) => {
        const other = this.#prng.pick(this.#keys)!;
        const before = this.#valueOf(key);
        this.#store(other, { value, tags: [], expires: false });
        const run = cache.transaction(async (tx) => {
          const read = plain(await tx.get(key));
          await tx.set(other, value);
          return read;
        });
        return [run, before];
      },
      size: (key) => {
        const prefix = key.slice(0, 2);
        const count = this.#prng.chance(0.2) ? cache.view(prefix).size() : undefined;
        if (count === undefined) return [cache.has(key), model.has(key)];
        return [count, [...model.keys()].filter((each) => each.startsWith(prefix)).length];
      },
    };
  }
}

type Calls = Readonly<Record<string, (key: string, serial: number) => Made>>;
type Handle = Record<string, (...operands: unknown[]) => Promise<unknown>>;
type CollectionCall = (handle: Handle, members: Map<string, number>, operands: [string, number]) => Made;

const plain = (value: unknown) =>
  typeof value === "object" ? "collection" : String(value).startsWith("bucket:") ? "bucket" : value;
const put = (members: Map<string, number>, member: string, value: number) =>
  -members.size + members.set(member, value).size;
const ranked = (members: Map<string, number>) =>
  [...members]
    .sort(([a, x], [b, y]) => x - y || a.localeCompare(b))
    .map(([member, score]) => ({ member, score }));

/** Every other call adds the handle's tags. */
const COLLECTION_READS = ["size", "get", "getAll", "has", "members", "score", "range", "rank"];

const COMMON_CALLS: Record<string, CollectionCall> = {
  delete: (handle, members, [member]) => [handle.delete!(member), Number(members.delete(member))],
  size: (handle, members) => [handle.size!(), members.size],
};
const increment: CollectionCall = (handle, members, [member]) => [
  handle.increment!(member, 3),
  members.set(member, (members.get(member) ?? 0) + 3).get(member),
];

const COLLECTION_CALLS: Record<Kind, Record<string, CollectionCall>> = {
  hash: {
    ...COMMON_CALLS,
    increment,
    set: (hash, members, [field, n]) => [hash.set!(field, n), put(members, field, n)],
    get: (hash, members, [field]) => [hash.get!(field), members.get(field)],
    getAll: (hash, members) => [hash.getAll!(), Object.fromEntries(members)],
  },
  set: {
    ...COMMON_CALLS,
    add: (set, members, [member]) => [set.add!(member), put(members, member, 0)],
    has: (set, members, [member]) => [set.has!(member), members.has(member)],
    members: (set, members) => [
      set.members!().then((all) => (all as string[]).sort()),
      [...members.keys()].sort(),
    ],
  },
  sortedSet: {
    ...COMMON_CALLS,
    increment,
    add: (set, members, [member, n]) => [set.add!(member, n), put(members, member, n)],
    addIfHigher: (set, members, [member, n]) => [
      set.add!(member, n % 9, { ifHigher: true }),
      put(members, member, Math.max(n % 9, members.get(member) ?? -Infinity)),
    ],
    addIfLower: (set, members, [member, n]) => [
      set.add!(member, n % 9, { ifLower: true }),
      put(members, member, Math.min(n % 9, members.get(member) ?? Infinity)),
    ],
    trim: (set, members, [, n]) => {
      const [count, keep] = [n % 3, n % 2 === 0 ? "highest" : "lowest"];
      const order = keep === "highest" ? ranked(members).reverse() : ranked(members);
      return [
        set.trim!(count, { keep }),
        order.slice(count).filter(({ member }) => members.delete(member)).length,
      ];
    },
    score: (set, members, [member]) => [set.score!(member), members.get(member)],
    range: (set, members) => [set.range!(0, 1), ranked(members).slice(0, 2)],
    rank: (set, members, [member]) => {
      const rank = ranked(members).findIndex((each) => each.member === member);
      return [set.rank!(member), rank < 0 ? undefined : rank];
    },
  },
};
const KINDS = Object.keys(COLLECTION_CALLS) as Kind[];
