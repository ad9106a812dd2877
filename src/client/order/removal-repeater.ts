// Repeats the deletes, invalidations and clears that failed in an outage (`core/order/failed-removals.ts`).
//
// A repeat removes only what was stored before its caller got the error, and spares what the call itself
// would have spared. Where that does not complete the call's work, the error or a warning says so.

import { mayUseKey } from "../../base/connection/acl-grants.ts";
import { CacheError } from "../../base/errors.ts";
import { isReservedKey } from "../../base/keys/redis-key-encoding.ts";
import { stampOf } from "../../core/cluster/hybrid-clock.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { DELETE_IF_ABSENT, deleteOf } from "../../core/messages/values.ts";
import {
  dataVersionOf,
  hasMetadata,
  isLock,
  tagChecksumOf,
  tagsOf,
} from "../../core/shared/entry-metadata.ts";
import { HEAD } from "../../core/store/value-head.ts";
import { setTimeout } from "../../io/time/real-timers.ts";
import {
  FAILED_REMOVALS_MAX,
  type FailedRemoval,
  FailedRemovals,
  isRemoval,
} from "../core/order/failed-removals.ts";
import { amended, closedError } from "../driver/call-errors.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import { outcomeIn } from "../driver/waiters.ts";
import type { OrderedCall } from "./ordered-call.ts";

/** The pause before a repeat. Other clients can read an outdated entry for this long after an outage. */
const PAUSE_MS = 250;
/** The repeats in flight. More would compete with the application's calls while the cluster recovers. */
const REPEATS_MAX = 16;
/** Versions come from the clocks of other machines, which can be ahead by this much. */
const CLOCK_SKEW_MS = 100;
/** How far a client's estimate of synchronized clocks can be off, by rounding and by a round trip. */
export const CLOCK_ERROR_MS = 5;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Yields the keys with a prefix, a page at a time. */
export type ScanKeys = (
  driver: ClientDriver,
  options: { readonly prefix: string; readonly timeoutMs: number; readonly signal: AbortSignal },
) => AsyncIterable<readonly string[]>;

export type Stored = Pick<GetReply, "format" | "value" | "version">;

export class RemovalRepeater {
  readonly failed = new FailedRemovals();
  readonly #driver: ClientDriver;
  readonly #scanKeys: ScanKeys;
  readonly #closing = new AbortController();
  #isRunning = false;
  #hasWarned = false;

  constructor(driver: ClientDriver, scanKeys: ScanKeys) {
    this.#driver = driver;
    this.#scanKeys = scanKeys;
    driver.beforeClose(async () => this.#closing.abort(closedError()));
  }

  /** Returns the error of a failed call. If the call is a removal that may succeed later, it is repeated. */
  maybeRepeat({ step, mayBeOvertaken }: OrderedCall, error: CacheError, turnMs: number): CacheError {
    const driver = this.#driver;
    if (!isTransient(error) || !isRemoval(step) || driver.isClosed) return error;
    if (step.kind === "write" && !mayUseKey(driver.grants, "read", step.key))
      return notRepeated(error, "its user may not read the key");
    // A write that begins after the failure must stay.
    const isAdded = this.failed.add(step, Math.min(turnMs + CLOCK_SKEW_MS, driver.nowMs() - CLOCK_ERROR_MS));
    if (!this.#isRunning) this.#runLater();
    // Some of an invalidation's tags may have found room.
    const applied = isAdded || step.kind === "invalidate" ? "maybe" : error.applied;
    const partly = (reason: string): CacheError => notRepeated(amended(error, { applied }), reason);
    if (!isAdded) return partly(`too many wait (at most ${FAILED_REMOVALS_MAX})`);
    if (mayBeOvertaken) return partly("an earlier write of this client may still store a value");
    // After a long outage, the repeat of a clear lists the keys.
    if (step.kind === "clear" && !mayUseKey(driver.grants, "read", step.prefix))
      return partly("its user may not read the keys");
    return amended(error, { applied, details: { isRepeated: true } });
  }

  /** Whether a failed removal was to remove this entry. */
  covers(key: string, entry: Stored): boolean {
    return this.failed.size > 0 && dataVersionOf(entry) <= this.#cutoffOf(key, entry);
  }

  /**
   * Deletes the key's entry if {@link covers} holds for it, even if reads miss it: a stale value, or the
   * placeholder of a load.
   *
   * @param seen The entry as a call has found it.
   */
  async repair(key: string, limits: CallLimits, seen?: Stored): Promise<void> {
    const driver = this.#driver;
    for (let isDone = false; !isDone; ) {
      const read = { kind: "get", key, want: "entry", select: HEAD, skipsNear: true } as const;
      const entry = (await driver.call(read, limits)) as GetReply;
      const cutoff = this.#cutoffOf(key, entry.found ? entry : (seen ?? entry));
      if (cutoff < 0 || (entry.found && dataVersionOf(entry) > cutoff)) return;
      const change = entry.found ? deleteOf(entry.version) : { ...DELETE_IF_ABSENT, ifVersion: cutoff };
      isDone = outcomeIn(await driver.call({ kind: "write", key, change }, limits)) === true || !entry.found;
    }
  }

  /** The highest data version that failed removals were to remove, for such an entry; -1 for none. */
  #cutoffOf(key: string, entry: Stored): number {
    const cutoffMs = this.failed.cutoffMsOf(key, isLock(entry) ? "lock" : tagTextsOf(entry));
    return cutoffMs === Number.NEGATIVE_INFINITY ? -1 : this.#versionAt(cutoffMs);
  }

  /** The highest version of that millisecond on the cluster's clock. */
  #versionAt(monoMs: number): number {
    return stampOf(this.#driver.wallMs() - (this.#driver.nowMs() - monoMs) + 1) - 1;
  }

  #runLater(): void {
    this.#isRunning = this.failed.size > 0 && !this.#driver.isClosed;
    if (this.#isRunning) setTimeout(() => void this.#run(), PAUSE_MS).unref();
  }

  /** Repeats removals until none is left, or a whole group fails. */
  async #run(): Promise<void> {
    for (let isMoving = true; isMoving && this.#driver.core.connected.length > 0; ) {
      const results = await Promise.all(this.failed.take(REPEATS_MAX).map((each) => this.#try(each)));
      isMoving = results.includes(true);
    }
    this.#runLater();
  }

  async #try(removal: FailedRemoval): Promise<boolean> {
    try {
      await this.#repeat(removal);
    } catch (error) {
      if (error instanceof CacheError && isTransient(error)) return false;
      this.#warn(error);
    }
    this.failed.done(removal);
    return true;
  }

  #warn(error: unknown): void {
    if (this.#hasWarned || this.#driver.isClosed) return;
    this.#hasWarned = true;
    // A message could quote a key.
    const code = error instanceof CacheError ? error.code : undefined;
    const message = `The client has given up repeating a failed removal (${code}), so old values may remain`;
    process.emitWarning(message, { type: "RingholdWarning", code });
  }

  async #repeat({ by, name, cutoffMs }: FailedRemoval): Promise<void> {
    if (by === "key") return this.repair(name, this.#limits());
    const driver = this.#driver;
    const rule =
      by === "tag"
        ? {
            tags: [driver.hashes.hash32(name)],
            checksums: [tagChecksumOf(encoder.encode(name))],
            prefixes: [],
          }
        : { tags: [], checksums: [], prefixes: [name] };
    try {
      await driver.call(
        { kind: "invalidateTags", ...rule, version: this.#versionAt(cutoffMs), isRepeat: true },
        this.#limits(),
      );
    } catch (error) {
      if (!(error instanceof CacheError && error.code === "ERR_UNSUPPORTED" && by === "prefix")) throw error;
      await this.#repairEach(name);
    }
  }

  /** Nodes refuse a prefix's cutoff after half a minute, and after a restart. */
  async #repairEach(prefix: string): Promise<void> {
    const { timeoutMs } = this.#driver.options;
    for await (const page of this.#scanKeys(this.#driver, {
      prefix,
      timeoutMs,
      signal: this.#closing.signal,
    })) {
      const keys = page.filter((key) => !isReservedKey(key));
      while (keys.length > 0)
        await Promise.all(keys.splice(0, REPEATS_MAX).map((key) => this.repair(key, this.#limits())));
    }
  }

  #limits(): CallLimits {
    return {
      deadlineMs: this.#driver.nowMs() + this.#driver.options.timeoutMs,
      signal: this.#closing.signal,
    };
  }
}

/** Whether the error says nothing about the call itself, so that the same call may succeed later. */
export function isTransient({ code }: CacheError): boolean {
  return ["ERR_TIMEOUT", "ERR_UNREACHABLE", "ERR_NO_QUORUM", "ERR_OVERLOADED"].includes(code);
}

function notRepeated(error: CacheError, reason: string): CacheError {
  const message = `${error.message}. The client will not repeat this removal in full, because ${reason}: repeat the call`;
  return amended(error, { message, details: { isRepeated: false } });
}

function tagTextsOf({ format, value }: Stored): readonly string[] {
  return hasMetadata(format, value) ? tagsOf(value).map((tag) => decoder.decode(tag)) : [];
}
