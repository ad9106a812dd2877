// The versions that recently written keys had when this node finished copying a gained slot. A copy leaves no
// deduplication records, but may complete a write's majority (`quorum/outcome-from-histories.ts`).

import type { Slot } from "../../base/ids.ts";
import type { WriteHistory } from "../messages/replicas.ts";
import type { Now } from "../state-machine.ts";
import type { Store } from "../store/store.ts";
import { stampOf } from "./hybrid-clock.ts";

/** How far the list reaches back, and how long it is kept: several times the default timeout of a call. */
export const COPIED_VERSIONS_MS = 5_000;
/** Scanning a larger slot would delay requests. */
export const SCANNED_ENTRIES_MAX = 16_384;
/** No further slot is listed beyond this many keys. */
const KEYS_MAX = 65_536;

export class CopiedVersions {
  /** For each listed slot: the version above which all its keys are listed. */
  readonly #sinceVersions = new Map<Slot, number>();
  readonly #versions = new Map<string, number>();
  #untilMs = 0;

  /** Lists the slot's recent versions. Call at the moment when it gets in sync. */
  add(slot: Slot, store: Store, now: Now): void {
    if (this.#versions.size >= KEYS_MAX) return;
    const since = Math.max(1, stampOf(now.wallMs - COPIED_VERSIONS_MS));
    if (store.newest(slot) > since) {
      if (store.digest(slot).count > SCANNED_ENTRIES_MAX) return;
      for (const [key, version] of store.versionsAbove(slot, since)) this.#versions.set(key, version);
    }
    this.#sinceVersions.set(slot, since);
    this.#untilMs = now.monoMs + COPIED_VERSIONS_MS;
  }

  /** `undefined` if the slot is not listed. */
  of(slot: Slot, key: string): Pick<WriteHistory, "sinceVersion" | "copiedVersion"> | undefined {
    const sinceVersion = this.#sinceVersions.get(slot);
    if (sinceVersion === undefined) return undefined;
    return { sinceVersion, copiedVersion: this.#versions.get(key) ?? 0 };
  }

  expire(now: Now): void {
    if (this.#sinceVersions.size > 0 && now.monoMs >= this.#untilMs) this.clear();
  }

  clear(): void {
    this.#sinceVersions.clear();
    this.#versions.clear();
  }
}
