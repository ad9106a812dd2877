// The stored form of a namespace's keys, channels, locks and tags. Each namespace is a prefix, chosen so that
// none begins with another. `base/keys/nested-names.ts` says how a parent contains its nested namespaces.
//
//   cache.namespace("acme")                             %ns/acme:
//   cache.view("app:").namespace("a:b")                 app:%ns/a%3Ab:
//   cache.namespace("acme").namespace("eu")             %ns/acme/eu:
//   cache.namespace("acme").view("v").namespace("eu")   %ns/acme/v%/eu:
//
// The first mark ends the enclosing view's prefix, and the next colon ends the path, whose names are escaped.
// Braces are escaped too, or a name could put all its keys into one slot. Snapshots contain these prefixes,
// so this encoding must never change.

import {
  DIGEST_PATH,
  escaped,
  isWithin,
  NAMESPACE_MARK as MARK,
  pathOfView,
} from "../../base/keys/nested-names.ts";
import { TAG_BYTES_MAX } from "../../core/shared/entry-metadata.ts";
import { digestOf, prefixOfPath } from "../../io/namespace-prefix.ts";
import { hasUtf8LengthWithin } from "../../wire/field-codecs.ts";
import type { KeepPlan } from "../driver/client-settings.ts";
import { isWellFormed } from "../values/validate-value.ts";
import { invalidArgument, invalidKey } from "./arguments.ts";

/** The longest view prefix before a namespace. With the longest path, it leaves a tag room for a digest. */
const VIEW_BYTES_MAX = 100;

/**
 * Returns the prefix of a namespace.
 *
 * @param parent The key prefix of the cache that creates it, and the prefix of that cache's namespace or "".
 * @throws {CacheError} ERR_INVALID_ARGUMENT
 */
export function namespacePrefix(
  name: unknown,
  parent: Readonly<Record<"prefix" | "namespace", string>>,
): string {
  if (typeof name !== "string" || name === "")
    throw invalidArgument("name", "a string that is not empty", name);
  if (!isWellFormed(name)) throw invalidKey("valid Unicode, without half a surrogate pair", "name");
  const { prefix, namespace } = parent;
  if (namespace === "") {
    if (prefix.includes(MARK) || !hasUtf8LengthWithin(prefix, VIEW_BYTES_MAX))
      throw invalidKey(
        `at most ${VIEW_BYTES_MAX} bytes, without "${MARK}", in a view that has namespaces`,
        "prefix",
      );
    return prefixOfPath(escaped(name), prefix);
  }
  const [view, path] = namespace.slice(0, -1).split(MARK) as [string, string];
  return prefixOfPath(`${path}/${pathOfView(prefix.slice(namespace.length))}${escaped(name)}`, view);
}

/** Returns the storage defaults of the namespace `prefix`, which is made from a cache with `parent`'s. */
export function keepOfNamespace(
  prefix: string,
  parent: Readonly<{ prefix: string; keep: KeepPlan }>,
): KeepPlan {
  const { keep } = parent;
  const outerTags = [...storedTags(keep)];
  if (keep.namespace !== "" && !isWithin(prefix, keep.namespace)) {
    const fits = hasUtf8LengthWithin(parent.prefix + DIGEST_PATH, TAG_BYTES_MAX);
    outerTags.push((fits ? parent.prefix : keep.namespace) + DIGEST_PATH);
  }
  return { ...keep, namespace: prefix, outerTags };
}

/** Returns all tags of an entry as the nodes know them. */
export function storedTags({ tags, namespace, outerTags }: KeepPlan): readonly string[] {
  return namespace === "" ? tags : [...tags.map((tag) => storedTag(tag, namespace)), ...outerTags];
}

/** Returns a tag as the nodes know it. A tag that would be too long is replaced by its digest. */
export function storedTag(tag: string, namespace: string): string {
  if (namespace === "") return tag;
  return namespace + (hasUtf8LengthWithin(namespace + tag, TAG_BYTES_MAX) ? tag : digestOf(tag));
}

/** Returns the namespace's own among an entry's tags. {@link storedTag} turns them back. */
export function ownTags(stored: readonly string[], namespace: string): readonly string[] {
  return stored.filter((tag) => tag.startsWith(namespace)).map((tag) => tag.slice(namespace.length));
}
