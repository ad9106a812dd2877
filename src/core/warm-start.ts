// What a node knows beside its entries when it starts from a snapshot. The entries are in its store already.
// They count for nothing before they were compared (repair/warming.ts).

import type { MemberId } from "../base/ids.ts";
import type { InvalidationRules } from "./store/invalidations.ts";

/** A member of the ring as it was. */
export interface FormerMember {
  readonly id: MemberId;
  readonly address: string;
  readonly zone: string;
  readonly weight: number;
  readonly generation: number;
}

/** See the top of the file. */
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
