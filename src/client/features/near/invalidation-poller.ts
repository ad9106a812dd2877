// Polls the nodes for changed keys while the near (in-process) cache is in use. Also tells the nodes which
// keys the near cache has served, so that they do not evict those keys as unused.

import { CacheError } from "../../../base/errors.ts";
import type { RingId } from "../../../base/ids.ts";
import type { PackedKeys } from "../../../core/eviction/packed-keys.ts";
import type { InvalidatedNames } from "../../../core/messages/replies.ts";
import { clearInterval, setInterval } from "../../../io/time/real-timers.ts";
import type { CallRequest } from "../../core/contract/state-machine-types.ts";
import type { CallResult, Waiter } from "../../driver/waiters.ts";
import { ChangeLogCursors } from "./change-log-cursors.ts";

/** The longest polling interval. Nodes keep only recent changes, so rarer polls could miss some. */
const PAUSE_MS_MAX = 1_000;
const PAUSE_MS_MIN = 20;
/** Polling stops after this long without a read. */
const IDLE_MS_MAX = 30_000;

/**
 * A result callback that ignores the reply, for reports of which keys the near cache has served. A failed
 * report is not retried: each key is reported again after its next hit.
 */
const BEST_EFFORT: Waiter = { priority: "urgent", settle: () => {} };

/** The near cache keeps the result of every read. */
const BACKGROUND_READ: Waiter = { priority: "bulk", settle: () => {} };

export interface InvalidationPollerPorts {
  nowMs(): number;
  ringId(): RingId | "";
  call(request: CallRequest, deadlineMs: number, waiter: Waiter): void;
  /** Whether the near cache has served or stored a value since this function was last called. */
  wasUsed(): boolean;
  takeUsed(): ReadonlyMap<string, PackedKeys>;
  /** Invalidates the keys with these hashes, and the entries with these tags or prefixes. */
  changed(hashes: readonly number[], invalidated?: InvalidatedNames): void;
  /** Set with a grace period. An outage can come at any time, so all nodes are always polled. */
  readonly grace?: GracePorts | undefined;
}

interface GracePorts {
  addresses(): readonly string[];
  /** Returns the keys that must be read again before polls of the node can confirm them. */
  takeUnconfirmed(address: string): readonly string[];
}

export class InvalidationPoller {
  readonly changes = new ChangeLogCursors();
  readonly #ports: InvalidationPollerPorts;
  readonly pauseMs: number;
  #timer: NodeJS.Timeout | undefined;
  #ringId: RingId | "" = "";
  #usedMs = 0;

  /**
   * @param staleMs The near cache's maximum staleness. Nodes are polled four times in that period. This
   * leaves a margin, because a node's own data may be up to a quarter of a second behind.
   */
  constructor(staleMs: number, ports: InvalidationPollerPorts) {
    this.#ports = ports;
    this.pauseMs = Math.max(PAUSE_MS_MIN, Math.min(PAUSE_MS_MAX, staleMs / 4));
  }

  start(): void {
    this.#timer ??= setInterval(() => this.ask(), this.pauseMs).unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Tells the nodes which keys were served locally, and polls for changed keys. Runs every `pauseMs`. */
  ask(): void {
    const { changes } = this;
    const ringId = this.#ports.ringId();
    const nowMs = this.#ports.nowMs();
    const { grace } = this.#ports;
    if (this.#ports.wasUsed() || grace !== undefined) this.#usedMs = nowMs;
    if (ringId !== this.#ringId || nowMs - this.#usedMs > IDLE_MS_MAX) changes.clear();
    this.#ringId = ringId;
    for (const address of grace?.addresses() ?? []) changes.follow(address);
    for (const [target, used] of this.#ports.takeUsed())
      for (const keys of used.take())
        this.#ports.call({ kind: "use", target, keys }, nowMs + PAUSE_MS_MAX, BEST_EFFORT);
    for (const { address, term, next } of changes.questions()) {
      const request = { kind: "follow", target: address, ringId, term, next } as const;
      const settle = (result: CallResult) => {
        if (result instanceof CacheError || result.kind !== "followed") return changes.failed(address);
        this.#ports.changed(changes.told(address, result, nowMs, this.#ports.nowMs()), result.invalidated);
        if (result.status !== "current") return;
        for (const key of grace?.takeUnconfirmed(address) ?? [])
          this.#ports.call({ kind: "get", key, want: "entry" }, nowMs + PAUSE_MS_MAX, BACKGROUND_READ);
      };
      this.#ports.call(request, nowMs + PAUSE_MS_MAX, { priority: "urgent", settle });
    }
  }
}
