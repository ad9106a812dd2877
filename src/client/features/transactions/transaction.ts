// The handle that a transaction's function receives: it reads from the cluster and buffers writes until the
// commit.
//
// Each key is read once, by the first call that needs its value. After that the transaction sees its own
// reads and writes. The commit succeeds only if the keys that it read are unchanged.

import { CacheError } from "../../../base/errors.ts";
import type { GetReply } from "../../../core/messages/replies.ts";
import type { Change, TransactionItem } from "../../../core/messages/values.ts";
import { type Current, decide } from "../../../core/replica/compute-write-effect.ts";
import { TRANSACTION_KEYS_MAX } from "../../../wire/limits.ts";
import {
  checkIncrement,
  checkTtlOptions,
  type IncrementOptions,
  invalidKey,
  type KeepOptions,
  OPTION_NAMES,
  type Ttl,
} from "../../calls/arguments.ts";
import { described, type FailedCall } from "../../calls/failed-calls.ts";
import type { Decode } from "../../values/value-codec.ts";

export interface TransactionPorts {
  /** The key with the client's key prefix, if any. @throws {CacheError} ERR_INVALID_ARGUMENT */
  nameOf(key: string): string;
  /** A quorum read of the key, with its version. */
  read(name: string): Promise<GetReply>;
  readonly decode: Decode;
  setChange(value: unknown, options: KeepOptions): Change;
  incrementChange(by: number, options: IncrementOptions): Change;
  /** Describes a call on a key for its error. */
  callOf(key: string): FailedCall;
  /** The cluster's wall time. */
  wallMs(): number;
}

/** The transaction's state for one key. */
interface Used {
  /** `undefined` until a call needs the key's value. */
  reading: Promise<GetReply> | undefined;
  found: GetReply | undefined;
  /** The key's value as the transaction sees it. */
  current: Current | undefined;
  isWritten: boolean;
}

/** Reads and writes keys inside `Cache.transaction`. Writes become visible together, at the commit. */
export class Transaction<V = unknown> {
  readonly #ports: TransactionPorts;
  readonly #used = new Map<string, Used>();
  readonly #calls = new Set<Promise<unknown>>();
  #isOver = false;

  /** Use `Cache.transaction`. */
  constructor(ports: TransactionPorts) {
    this.#ports = ports;
  }

  /** Returns the value of a key, or `undefined` when it is absent. */
  get<T extends V = V>(key: string): Promise<T | undefined> {
    return this.#call(key, async () => {
      const { current } = await this.#read(key);
      return current && (this.#ports.decode(current.format, current.value!) as T);
    });
  }

  /** Stores a value like `Cache.set`, but accepts no conditions. `options` may be just a TTL. */
  set(key: string, value: V, options?: KeepOptions | Ttl): Promise<void> {
    return this.#call(key, async () => {
      const given = checkTtlOptions<KeepOptions>(options, OPTION_NAMES.transactionSet);
      this.#change(this.#use(key), this.#ports.setChange(value, given));
    });
  }

  /** Removes a key. Returns whether it existed. */
  delete(key: string): Promise<boolean> {
    return this.#call(key, async () => this.#change(await this.#read(key), { type: "delete" }) === true);
  }

  /** Adds `by` to the key's number and returns the result. A missing key starts at 0. */
  increment(key: string, by = 1, options?: IncrementOptions | Ttl): Promise<number> {
    return this.#call(key, async () => {
      const amount = checkIncrement(by);
      const given = checkTtlOptions<IncrementOptions>(options, OPTION_NAMES.transactionIncrement);
      return Number(this.#change(await this.#read(key), this.#ports.incrementChange(amount, given)));
    });
  }

  async #call<T>(key: string, run: () => Promise<T>): Promise<T> {
    if (this.#isOver) throw described(endedError(), this.#ports.callOf(key));
    const running = run().catch((error: unknown) => {
      throw described(error, this.#ports.callOf(key));
    });
    this.#calls.add(running);
    try {
      return await running;
    } finally {
      this.#calls.delete(running);
    }
  }

  #use(key: string): Used {
    const name = this.#ports.nameOf(key);
    const known = this.#used.get(name);
    if (known !== undefined) return known;
    if (this.#used.size >= TRANSACTION_KEYS_MAX)
      throw invalidKey(`within a transaction's limit of ${TRANSACTION_KEYS_MAX} keys`);
    const used: Used = { reading: undefined, found: undefined, current: undefined, isWritten: false };
    this.#used.set(name, used);
    return used;
  }

  async #read(key: string): Promise<Used> {
    const used = this.#use(key);
    if (used.isWritten || used.found !== undefined) return used;
    used.reading ??= this.#ports.read(this.#ports.nameOf(key));
    const found = await used.reading;
    if (used.found !== undefined || used.isWritten) return used;
    used.found = found;
    used.current = found.found ? { ...found, value: found.value.slice() } : undefined;
    return used;
  }

  #change(used: Used, change: Change): boolean | number {
    const decision = decide(change, used.current, this.#ports.wallMs());
    if (decision.type === "refuse") throw new CacheError(decision.code, decision.message, { applied: "no" });
    if (decision.type === "write") {
      const { value, format, expiresAt } = decision;
      used.current = value === undefined ? undefined : { value, format, expiresAt, version: 0 };
      used.isWritten = true;
    }
    return decision.outcome;
  }

  /** Ends the transaction after its pending calls. Returns the keys that it read or wrote. @internal */
  async end(): Promise<readonly TransactionItem[]> {
    while (this.#calls.size > 0) await Promise.all(this.#calls);
    return this.abandon();
  }

  /** Ends the transaction at once, and returns the keys that it read or wrote. @internal */
  abandon(): readonly TransactionItem[] {
    this.#isOver = true;
    return [...this.#used].map(([key, used]) => itemOf(key, used));
  }
}

function endedError(): CacheError {
  return new CacheError("ERR_INVALID_ARGUMENT", "The transaction has already ended", { applied: "no" });
}

const NOTHING = Object.freeze({ value: undefined, format: 0, expiresAt: 0 });

function itemOf(key: string, { found, current, isWritten }: Used): TransactionItem {
  const { value, format, expiresAt } = (isWritten && current) || NOTHING;
  const condition = found === undefined ? "none" : found.found ? "version" : "absent";
  const ifVersion = found?.found === true ? found.version : 0;
  return { key, value, format, expiresAt, condition, ifVersion, isRead: !isWritten };
}
