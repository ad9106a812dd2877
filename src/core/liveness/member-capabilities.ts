// The capabilities that members announced in their handshakes. Requests ask whether the whole ring has one,
// so those answers are cached.

import type { MemberId } from "../../base/ids.ts";
import { IS_WARM } from "../messages/capabilities.ts";

/** Tracks which members support which protocol features. */
export class MemberCapabilities {
  readonly #self: MemberId;
  readonly #ringMemberIds: () => readonly MemberId[];
  /** The features that each member announced in its handshake; `"all"` if it has all of this node's. */
  readonly #capabilities = new Map<MemberId, readonly string[] | "all">();
  /** Per capability: the members that lack it. A cache, cleared when the ring or a connection changes. */
  readonly #lacking = new Map<string, readonly MemberId[]>();
  readonly #canAll = new Map<string, boolean>();

  constructor(self: MemberId, ringMemberIds: () => readonly MemberId[]) {
    this.#self = self;
    this.#ringMemberIds = ringMemberIds;
  }

  /** The ring members that are not known to have the capability. */
  lacking(capability: string): readonly MemberId[] {
    let lacking = this.#lacking.get(capability);
    if (lacking === undefined) {
      lacking = this.#ringMemberIds().filter((member) => {
        const known = member === this.#self ? "all" : this.#capabilities.get(member);
        return known !== "all" && known?.includes(capability) !== true;
      });
      this.#lacking.set(capability, lacking);
    }
    return lacking;
  }

  /** Whether no ring member is known to lack the capability. */
  allSupport(capability: string): boolean {
    let canAll = this.#canAll.get(capability);
    if (canAll === undefined) {
      canAll = this.#ringMemberIds().every((member) => this.can(member, capability));
      this.#canAll.set(capability, canAll);
    }
    return canAll;
  }

  /** Whether the member has the capability. One that has not connected yet is assumed to. */
  can(member: MemberId, capability: string): boolean {
    const known = this.#capabilities.get(member);
    return known === undefined || known === "all" || known.includes(capability);
  }

  /** Whether a ring member is known to have loaded a snapshot. */
  get isAnyWarm(): boolean {
    return this.#ringMemberIds().some((id) => this.#capabilities.get(id)?.includes(IS_WARM) === true);
  }

  set(member: MemberId, capabilities: readonly string[] | "all"): void {
    this.#capabilities.set(member, capabilities);
    this.forgetAnswers();
  }

  delete(member: MemberId): void {
    this.#capabilities.delete(member);
    this.forgetAnswers();
  }

  /** Clears the cached answers. Call it when the ring has changed. */
  forgetAnswers(): void {
    this.#lacking.clear();
    this.#canAll.clear();
  }
}
