// What all calls of one cache or view share: the key prefix, the default options, and the checks that the
// client is open and connected.

import type { Applied } from "../../base/errors.ts";
import { NAMESPACE_MARK, nameWithin, storedName } from "../../base/keys/nested-names.ts";
import type { Want } from "../../core/messages/requests.ts";
import { nextTurn } from "../../io/time/real-timers.ts";
import { amended, closedError } from "../driver/call-errors.ts";
import type { CallLimits, ClientDriver } from "../driver/client-driver.ts";
import type { KeepPlan } from "../driver/client-settings.ts";
import type { NearGetOptions } from "../driver/near-layer.ts";
import type { OrderedCalls, OrderLimits } from "../order/ordered-calls.ts";
import type { Decode } from "../values/value-codec.ts";
import type { Caller } from "./acl-checks.ts";
import { type CallOptions, checkKey, checkKeys, type ReadOptions } from "./arguments.ts";
import type { ClientStats } from "./client-stats.ts";
import type { FailedCall } from "./failed-calls.ts";

export class CallContext {
  readonly driver: ClientDriver;
  /** The key prefix of a view; "" for the root cache. */
  readonly prefix: string;
  readonly keep: KeepPlan;
  /** Whether reads use the near cache. */
  readonly isNear: boolean;
  /** The counters of the client or namespace, which its views share. */
  readonly stats: ClientStats;
  /** Keeps the order of the calls of the client and all its views. */
  readonly order: OrderedCalls;
  readonly decode: Decode;

  constructor(
    driver: ClientDriver,
    {
      prefix,
      keep,
      isNear,
      stats,
      order,
    }: Pick<CallContext, "prefix" | "keep" | "isNear" | "stats" | "order">,
  ) {
    this.driver = driver;
    this.prefix = prefix;
    this.keep = keep;
    this.isNear = isNear;
    this.stats = stats;
    this.order = order;
    this.decode = driver.options.decode;
  }

  /** Validates the key and prepends `prefix`. @throws {CacheError} ERR_INVALID_ARGUMENT */
  fullKey(key: unknown): string {
    checkKey(key);
    if (this.prefix === "") return key;
    const name = this.nameOf(key);
    checkKey(name);
    return name;
  }

  /** Returns the key as it is stored, without validating it. */
  nameOf(key: string): string {
    return this.prefix.includes(NAMESPACE_MARK) ? storedName(this.prefix + key) : this.prefix + key;
  }

  /** The inverse of {@link nameOf}. */
  ownKey(name: string): string {
    return (nameWithin(name, this.prefix) ?? name).slice(this.prefix.length);
  }

  /** Describes a call on one key for its error. The key may be invalid. */
  callOf(operation: string, key: unknown, options: unknown): FailedCall {
    return { operation, key: typeof key === "string" ? this.nameOf(key) : undefined, options };
  }

  fullKeys(keys: unknown): readonly string[] {
    const list = checkKeys(keys);
    return this.prefix === "" ? list : checkKeys(list.map((key) => this.nameOf(key)));
  }

  limits(given: CallOptions): CallLimits {
    return { deadlineMs: this.driver.nowMs() + this.timeoutOf(given), signal: given.signal };
  }

  /** The limits of a call whose requests wait for their turn. */
  orderLimits(given: CallOptions): OrderLimits {
    const hasDefaultTimeout = given.timeout === undefined && !this.driver.options.isTimeoutGiven;
    return { timeoutMs: this.timeoutOf(given), hasDefaultTimeout, signal: given.signal };
  }

  timeoutOf({ timeout }: CallOptions): number {
    return timeout ?? this.driver.options.timeoutMs;
  }

  caller(): Caller {
    return { user: this.driver.options.user, grants: this.driver.grants };
  }

  checkOpen(): void {
    if (this.driver.isClosed) throw closedError();
  }

  /** Rejects with ERR_CLOSED asynchronously, so that a caller's retry loop cannot block the event loop. */
  async rejectClosed(applied?: Applied): Promise<void> {
    await nextTurn();
    throw closedError(applied);
  }

  /** @throws {CacheError} ERR_UNAUTHORIZED if the nodes have refused a `lazy` client from the start */
  checkAuthorized(applied?: Applied): void {
    const { core, isClosed, firstConnection } = this.driver;
    const refusal = core.view.ring !== undefined || isClosed ? undefined : firstConnection.refusal();
    if (refusal !== undefined) throw amended(refusal, { applied });
  }

  getOptions(wanted: Want, given: ReadOptions): NearGetOptions {
    const { options } = this.driver;
    // The near cache (this process's local copy) needs each value's version and expiry, so fetch those too.
    const want = wanted === "value" && this.isNear ? "entry" : wanted;
    return {
      want,
      read: given.read ?? options.read,
      readFrom: given.readFrom ?? options.readFrom,
      skipsNear: !this.isNear,
      usesVersion: wanted === "entry",
    };
  }
}
