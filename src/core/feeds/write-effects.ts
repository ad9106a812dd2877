// What a write did to its key, for the names of Redis keyspace notifications. A replica gets entries and not
// commands, and one entry may stand for several writes. So it compares the entry with the one before.
//
// The effects travel as one more byte of the event's payload.

import { compareBytes, headerBytes, headerOf, LAYOUTS } from "../collections/collection-format.ts";
import type { Content } from "../messages/values.ts";
import { bareValue } from "../shared/entry-metadata.ts";

/** Bit flags. A write without any has stored a value, or added or changed members. */
export const EFFECT = { removedMembers: 1, keptMembers: 2, setExpiry: 4, removedExpiry: 8 } as const;

/** Returns the {@link EFFECT} flags of a write. `old` is the key's live value before it. */
export function effectsOf(entry: Content, old: Content | undefined): number {
  const isRetimed = entry.expiresAt !== (old?.expiresAt ?? 0);
  const expiry = isRetimed && entry.expiresAt !== 0 ? EFFECT.setExpiry : 0;
  if (old === undefined) return expiry;
  const [now, before] = [bareValue(entry), bareValue(old)];
  const [header, oldHeader] = [headerOf(now), headerOf(before)];
  if (header === undefined || header.kind !== oldHeader?.kind) return expiry;
  // Any write of a hash also removes its expired fields.
  if (header.count < oldHeader.count && oldHeader.layout === LAYOUTS.plain)
    return expiry | EFFECT.removedMembers;
  if (!isRetimed) return 0;
  // Of a large collection, only the outline is at hand. Its members then count as changed.
  const isSame = now.value!.length === header.byteLength && compareBytes(now.value!, before.value!) === 0;
  return isSame ? EFFECT.keptMembers | (expiry || EFFECT.removedExpiry) : expiry;
}

/** Appends the flags to a payload, which is empty or a collection without members. */
export function withEffects(payload: Uint8Array, effects: number): Uint8Array {
  return effects === 0 ? payload : Uint8Array.of(...payload, effects);
}

/** Returns the flags that {@link withEffects} has appended. */
export function effectsIn(payload: Uint8Array | undefined): number {
  return payload?.length === 1 || payload?.length === headerBytes(LAYOUTS.plain) + 1 ? payload.at(-1)! : 0;
}
