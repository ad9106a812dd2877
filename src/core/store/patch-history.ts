// The recent patches of large collections. A replica that has missed some gets them as one *delta* instead of
// the whole collection. A whole copy can take longer than a proposal stays valid, so that a replica would
// never catch up with a busy key that way.
//
// A delta is the version (a double) and origin (4 bytes) that it applies to, followed by patches.

import { headerBytes, headerOf, viewOf } from "../collections/collection-format.ts";
import type { Entry } from "../messages/values.ts";
import { hasLongHeader, metadataBytesOf } from "../shared/entry-metadata.ts";
import { compareVersions, type EntryVersion, isSameVersion } from "./entry.ts";
import type { Changes, HeldVersion, Patch } from "./store.ts";

/** Copying a value of this size takes milliseconds, and holds up the other messages of its link. */
export const LARGE_COPY_BYTES = 1024 * 1024;
const BASE_BYTES = 12;
/** The heap memory of a patch beside its bytes. */
const STEP_BYTES = 256;

interface History {
  /** Each leads to the base of the next, and the last one to `newest`. */
  readonly steps: Patch[];
  newest: EntryVersion;
}

export class PatchHistory {
  /** By key, least recently changed first. */
  readonly #histories = new Map<string, History>();
  readonly #bytesMax: number;
  #bytes = 0;

  /** @param bytesMax Beyond it, the key that was changed longest ago loses its older half. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  has(key: string): boolean {
    return this.#histories.has(key);
  }

  /** Records that the patch has led to this version of the key. Copies its bytes. */
  add(key: string, { version, origin }: EntryVersion, { base, bytes }: Patch): void {
    const known = this.#histories.get(key);
    const steps = known?.steps ?? [];
    if (known !== undefined && !isSameVersion(known.newest, base)) this.#drop(steps, steps.length);
    steps.push({ base: { version: base.version, origin: base.origin }, bytes: new Uint8Array(bytes) });
    this.#bytes += STEP_BYTES + bytes.length;
    this.#histories.delete(key);
    this.#histories.set(key, { steps, newest: { version, origin } });
    while (this.#bytes > this.#bytesMax) {
      const [oldestKey, oldest] = this.#histories.entries().next().value!; // `#bytes` is above 0
      this.#drop(oldest.steps, Math.ceil(oldest.steps.length / 2));
      if (oldest.steps.length === 0) this.#histories.delete(oldestKey);
    }
  }

  /**
   * The delta from a held version to `current`; `undefined` if its patches are not kept. It is empty if that
   * version is not older.
   */
  deltaSince(key: string, { version, origin }: HeldVersion, current: EntryVersion): Uint8Array | undefined {
    if (compareVersions({ version, origin: origin ?? current.origin }, current) >= 0)
      return packDelta(current);
    const history = this.#histories.get(key);
    if (history === undefined || !isSameVersion(history.newest, current)) return undefined;
    const first = history.steps.findLastIndex(({ base }) =>
      isSameVersion(base, { version, origin: origin ?? base.origin }),
    );
    return first < 0 ? undefined : packDelta(history.steps[first]!.base, history.steps.slice(first));
  }

  #drop(steps: Patch[], count: number): void {
    for (const { bytes } of steps.splice(0, count)) this.#bytes -= STEP_BYTES + bytes.length;
  }
}

/** The version since which a selection asks for a delta; `undefined` for any other selection. */
export function deltaBaseIn(select: Uint8Array | undefined): EntryVersion | undefined {
  return select?.length === BASE_BYTES ? patchOfDelta(select).base : undefined;
}

/** The answer to such a selection: the delta follows the outline. */
export function joinChanges({ entry, delta }: Changes): Entry {
  const outline = entry.value!; // changes have one
  const value = new Uint8Array(outline.length + delta.length);
  value.set(outline);
  value.set(delta, outline.length);
  return { ...entry, value };
}

/** The inverse of {@link joinChanges}; `undefined` if the entry has no delta. */
export function splitChanges(entry: Entry | undefined): Changes | undefined {
  if (entry?.value === undefined || !isLargeCollection(entry)) return undefined;
  const at = metadataBytesOf(entry) + headerBytes(headerOf(entry)!.layout);
  const delta = entry.value.subarray(at);
  return delta.length === 0 ? undefined : { entry: { ...entry, value: entry.value.subarray(0, at) }, delta };
}

/** Whether the entry has a large collection, or its outline. One with a long header is never patched. */
export function isLargeCollection(entry: Entry): boolean {
  return (headerOf(entry)?.byteLength ?? 0) >= LARGE_COPY_BYTES && !hasLongHeader(entry);
}

/** A truncated delta gets a base that no entry has. */
export function patchOfDelta(delta: Uint8Array): Patch {
  if (delta.length < BASE_BYTES) return { base: { version: 0, origin: 0 }, bytes: delta };
  const view = viewOf(delta);
  return {
    base: { version: view.getFloat64(0), origin: view.getUint32(8) },
    bytes: delta.subarray(BASE_BYTES),
  };
}

/** Without steps, it is also the selection by which a prepare request asks for a delta. */
export function packDelta({ version, origin }: EntryVersion, steps: readonly Patch[] = []): Uint8Array {
  const delta = new Uint8Array(steps.reduce((sum, { bytes }) => sum + bytes.length, BASE_BYTES));
  viewOf(delta).setFloat64(0, version);
  viewOf(delta).setUint32(8, origin);
  let at = BASE_BYTES;
  for (const { bytes } of steps) {
    delta.set(bytes, at);
    at += bytes.length;
  }
  return delta;
}
