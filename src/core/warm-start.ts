// Warm start: the state that a node loads from a snapshot besides its entries, which are already in the
// store. The entries are not in sync until they have been compared with other replicas (repair/warming.ts).

import type { MemberId } from "../base/ids.ts";
import type { InvalidationRules } from "./store/invalidations.ts";

/** A ring member at the time of the snapshot. */
export interface FormerMember {
  readonly id: MemberId;
  readonly address: string;
  readonly zone: string;
  readonly weight: number;
  readonly generation: number;
}

/** The cluster ID, ring, invalidations and open transactions recorded in a snapshot. */
export interface WarmStart {
  /** Of the cluster that the entries are from; "" when there are none, because the snapshot is lost. */
  readonly genesisId: string;
  /** When writing the snapshot began, in the cluster's time; 0 without one. */
  readonly wallMs: number;
  /** The ring of that time. */
  readonly members: readonly FormerMember[];
  /** What was invalidated by then. */
  readonly rules: readonly InvalidationRules[];
  /** Keys that were prepared for transactions that had not ended. @default none */
  readonly preparedKeys?: readonly string[];
}
