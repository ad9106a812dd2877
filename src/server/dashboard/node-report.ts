// Builds this node's dashboard report: current status, plus traffic samples and events since a given time.
// The only background cost is one sample every few seconds; the rest is computed on request.

import { SLOT_COUNT, type Slot } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { NodeEvent } from "../../core/events.ts";
import type { NodeStatus, TrafficStatus } from "../../core/status.ts";
import { liveBytesOf, type Store } from "../../core/store/store.ts";
import { type NodeReport, SAMPLE_MS } from "../../dashboard/node-and-cluster-reports.ts";
import { readNow } from "../../io/time/clock.ts";
import { BUCKETS_MS, type RequestMetrics } from "../observability/request-metrics.ts";
import { EventLog } from "./event-log.ts";
import { KeySampler, type KeyStats } from "./key-stats.ts";
import { Samples } from "./traffic-samples.ts";

export interface OwnReportPorts {
  coreStatus(): NodeStatus;
  readonly view: ClusterView;
  readonly store: Store;
  clients(): number;
  redisClients(): number;
  readonly metrics: RequestMetrics;
}

/** Records this node's samples and events, and builds its report. */
export class OwnReport {
  readonly #ports: OwnReportPorts;
  readonly #journal = new EventLog();
  readonly #samples = new Samples();
  readonly #keySampler = new KeySampler();
  readonly #begun = readNow();
  #lateMs = 0;
  #safe = { isSafe: false, isUnavailable: false, sinceMs: this.#begun.wallMs };
  #census: { readonly atMs: number; readonly of: KeyStats } | undefined;

  constructor(ports: OwnReportPorts) {
    this.#ports = ports;
    this.say("started", "news");
  }

  /** The time in Unix ms. It is derived from the monotonic clock, so it never goes backwards. */
  get nowMs(): number {
    return this.#begun.wallMs + readNow().monoMs - this.#begun.monoMs;
  }

  get traffic(): TrafficStatus {
    return this.#samples.traffic;
  }

  note(event: NodeEvent): void {
    this.#journal.note(event, this.nowMs);
    // Discard the cached key statistics when slots are reassigned or filled: this node has other keys.
    if (event.type === "ringChanged" || event.type === "settled") this.#census = undefined;
  }

  /** Adds a message about this node to the dashboard's event log. Use it where no `NodeEvent` exists. */
  say(what: string, degree: "good" | "news" | "bad"): void {
    this.#journal.say(what, degree, this.nowMs);
  }

  /** Called several times a second with the event loop lag. Records a traffic sample when one is due. */
  beat(lateMs: number): void {
    this.#lateMs = Math.max(this.#lateMs, lateMs);
    const atMs = this.nowMs;
    if (!this.#samples.isDue(atMs)) return;
    const status = this.#ports.coreStatus();
    this.#noteSafety(status, atMs);
    const { evictionsTotal, bytes, bytesMax } = status.store;
    this.#samples.add(atMs, {
      ...{ evictionsTotal, bytes, bytesMax, lateMs: this.#lateMs },
      totals: this.#ports.metrics.totals,
      clients: this.#ports.clients(),
      redisClients: this.#ports.redisClients(),
    });
    this.#lateMs = 0;
  }

  /** Builds the report, with the samples and events after `sinceMs`. */
  make(sinceMs: number): NodeReport {
    const untilMs = this.nowMs;
    const status = this.#ports.coreStatus();
    this.#noteSafety(status, untilMs);
    const { slotsDone, slotsReceived, slotsTotal, elapsedMs } = status.change;
    return {
      id: status.id,
      ...{ untilMs, uptimeMs: status.uptimeMs },
      ...{ isSafe: status.isSafe, verdict: status.verdict, safeSinceMs: this.#safe.sinceMs },
      keys: status.store.entries,
      keysInTransit: this.#countKeysInTransit(),
      ...{ slotsDone, slotsReceived, slotsTotal, copyingMs: elapsedMs },
      boundsMs: BUCKETS_MS,
      samples: this.#samples.since(sinceMs),
      journal: this.#journal.since(sinceMs),
      liveBytes: liveBytesOf(status.store),
      bytesMax: status.store.bytesMax,
      recentReads: this.#ports.metrics.hotKeys.recentReads,
      busiest: this.#ports.metrics.hotKeys.top(),
      otherReads: this.#ports.metrics.hotKeys.otherReads(),
      ...this.#censusAt(untilMs),
    };
  }

  #noteSafety({ isSafe, slotsUnavailable }: NodeStatus, atMs: number): void {
    const isUnavailable = slotsUnavailable > 0;
    if (isSafe !== this.#safe.isSafe || isUnavailable !== this.#safe.isUnavailable)
      this.#safe = { isSafe, isUnavailable, sinceMs: atMs };
  }

  #countKeysInTransit(): number {
    const { ring, self } = this.#ports.view;
    if (ring === undefined) return 0;
    let keys = 0;
    for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++)
      if (!ring.isReplica(slot, self)) keys += this.#ports.store.count(slot);
    return keys;
  }

  #censusAt(atMs: number): KeyStats {
    if (this.#census !== undefined && atMs - this.#census.atMs < SAMPLE_MS) return this.#census.of;
    const { ring, self } = this.#ports.view;
    if (ring === undefined) return { prefixes: [], largest: [] };
    const others: Slot[] = [];
    for (let slot = 0 as Slot; slot < SLOT_COUNT; slot++)
      if (ring.isReplica(slot, self) && ring.ownerOf(slot) !== self) others.push(slot);
    const of = this.#keySampler.next({ owned: ring.ownedSlots(self), others }, this.#ports.store);
    this.#census = { atMs, of };
    return of;
  }
}
