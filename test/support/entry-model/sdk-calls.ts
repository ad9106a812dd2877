// The writing calls of the SDK, each with its effect on the model.

import { CollectionValue } from "../../../src/client/values/collection-value.ts";
import type { Cache } from "../../../src/index.ts";
import { byKey } from "../by-key.ts";
import {
  type Kind,
  type Members,
  merged,
  type Options,
  withIncrement,
  withMember,
  without,
} from "./model.ts";
import type { Operands } from "./operands.ts";

/** `cache` is a view with the defaults `view`, in which the entry of `key` is named `own`. */
export type SdkCall = (cache: Cache, own: string, operands: Operands) => Promise<unknown>;
type SdkCalls = Readonly<Record<string, SdkCall>>;

function sdkValueOf({ kind, value }: Operands): unknown {
  if (kind === "text" || kind === "counter") return kind === "text" ? value : Number(value);
  return new CollectionValue(kind, value as Members);
}

/** A call that stores the value if `applies` says so for the key's presence. */
function storing(run: SdkCall, applies: (isPresent: boolean) => boolean = () => true): SdkCall {
  return (cache, own, operands) => {
    const { model, key, value, view, call } = operands;
    if (applies(model.has(key))) model.set(key, value, merged(view, call));
    return run(cache, own, operands);
  };
}

function deleting(run: SdkCall): SdkCall {
  return (cache, own, operands) => {
    operands.model.delete(operands.key);
    return run(cache, own, operands);
  };
}

function incrementing(run: (cache: Cache, own: string, options: Options) => Promise<unknown>): SdkCall {
  return (cache, own, { model, key, view, call: { ttl, pinned } }) => {
    model.increment(key, 2, merged(view, { ttl, pinned }));
    return run(cache, own, { ttl, pinned });
  };
}

function editing<Method extends "hash" | "setOf" | "sortedSet">(
  method: Method,
  run: (collection: ReturnType<Cache[Method]>, name: string) => Promise<unknown>,
  change: (members: Members, name: string) => Members,
): SdkCall {
  return (cache, own, { model, key, name, view, call: { staleFor: _, ...options } }) => {
    model.edit(key, change(model.members(key), name), merged(view, options), options.tags);
    const open: (key: string, options: Options) => unknown = cache[method];
    return run(open.call(cache, own, options) as ReturnType<Cache[Method]>, name);
  };
}

async function versionOf(cache: Cache, own: string): Promise<number> {
  return (await cache.getEntry(own))?.version ?? 1;
}

const set: SdkCall = storing((cache, own, each) => cache.set(own, sdkValueOf(each), each.call));

const expire: SdkCall = (cache, own, { model, key }) => {
  model.expire(key);
  return cache.touch(own, 1);
};

/** The calls whose effect follows their return. */
export const DELAYED_CALLS: readonly string[] = ["expire", "getOrSet", "getOrSetMany"];

const ANY_KIND: SdkCalls = {
  set,
  expire,
  "set ifAbsent": storing(
    (cache, own, each) => cache.set(own, sdkValueOf(each), { ...each.call, ifAbsent: true }),
    (isPresent) => !isPresent,
  ),
  "set ifPresent": storing(
    (cache, own, each) => cache.set(own, sdkValueOf(each), { ...each.call, ifPresent: true }),
    (isPresent) => isPresent,
  ),
  "set ifVersion": storing(
    async (cache, own, each) =>
      cache.set(own, sdkValueOf(each), { ...each.call, ifVersion: await versionOf(cache, own) }),
    (isPresent) => isPresent,
  ),
  "set keepTtl": (cache, own, each) => {
    each.model.setKeepingTtl(each.key, each.value, each);
    return cache.set(own, sdkValueOf(each), { ...each.call, keepTtl: true });
  },
  "set without options": (cache, own, each) => set(cache, own, { ...each, call: {} }),
  setMany: storing((cache, own, each) => cache.setMany([[own, sdkValueOf(each)]], each.call)),
  getOrSet: storing(
    (cache, own, each) => cache.getOrSet(own, () => sdkValueOf(each), each.call),
    (isPresent) => !isPresent,
  ),
  getOrSetMany: storing(
    (cache, own, each) =>
      cache.getOrSetMany(
        [own],
        byKey(() => [sdkValueOf(each)]),
        each.call,
      ),
    (isPresent) => !isPresent,
  ),
  "transaction set": storing((cache, own, each) =>
    cache.transaction(async (tx) => {
      const read = await Promise.all([tx.get("a"), tx.get("b")]);
      await tx.set(own, sdkValueOf(each), each.call);
      return read;
    }),
  ),
  touch: (cache, own, { model, key, ttl }) => {
    model.touch(key, ttl);
    return cache.touch(own, ttl);
  },
  "touch Infinity": (cache, own, { model, key }) => {
    model.touch(key);
    return cache.touch(own, Number.POSITIVE_INFINITY);
  },
  delete: deleting((cache, own) => cache.delete(own)),
  "delete ifVersion": async (cache, own, { model, key }) => {
    if (model.has(key)) model.delete(key);
    return cache.delete(own, { ifVersion: await versionOf(cache, own) });
  },
  deleteMany: deleting((cache, own) => cache.deleteMany([own])),
  take: deleting((cache, own) => cache.take(own)),
  "transaction delete": deleting((cache, own) => cache.transaction((tx) => tx.delete(own))),
  invalidateTags: (cache, _, { model, tag }) => {
    model.invalidate(tag);
    return cache.invalidateTags([tag]);
  },
  clear: (cache, _, { model }) => {
    model.invalidate();
    return cache.clear();
  },
};

const addTwo = (members: Members, name: string): Members => withIncrement(members, name, 2);
const putTwo = (members: Members, name: string): Members => withMember(members, name, 2);

export const SDK_CALLS: Readonly<Record<Kind, SdkCalls>> = {
  text: ANY_KIND,
  list: ANY_KIND,
  counter: {
    ...ANY_KIND,
    increment: incrementing((cache, own, options) => cache.increment(own, 2, options)),
    "increment twice at once": incrementing((cache, own, options) =>
      Promise.all([cache.increment(own, 1, options), cache.increment(own, 1, options)]),
    ),
    "increment withExpiry": incrementing((cache, own, options) =>
      cache.increment(own, 2, { ...options, withExpiry: true }),
    ),
    "transaction increment": incrementing((cache, own, options) =>
      cache.transaction((tx) => tx.increment(own, 2, options)),
    ),
  },
  hash: {
    ...ANY_KIND,
    "hash.set": editing("hash", (hash, name) => hash.set({ [name]: 2 }), putTwo),
    "hash.increment": editing("hash", (hash, name) => hash.increment(name as never, 2), addTwo),
    "hash.delete": editing("hash", (hash, name) => hash.delete(name as never), without),
  },
  set: {
    ...ANY_KIND,
    "setOf.add": editing("setOf", (members, name) => members.add(name), withMember),
    "setOf.delete": editing("setOf", (members, name) => members.delete(name), without),
  },
  sortedSet: {
    ...ANY_KIND,
    "sortedSet.add": editing("sortedSet", (sorted, name) => sorted.add(name, 2), putTwo),
    "sortedSet.increment": editing("sortedSet", (sorted, name) => sorted.increment(name, 2), addTwo),
    "sortedSet.delete": editing("sortedSet", (sorted, name) => sorted.delete(name), without),
  },
};
