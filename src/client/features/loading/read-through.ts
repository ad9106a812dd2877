// Read-through caching (`getOrSet`): a read, followed by a load on a miss.
//
// Probabilistic early refresh: one reader of a hot value reloads it shortly before it expires, so no caller
// waits. Each reader decides at random, with a probability that grows as expiry nears and with the load's
// duration (XFetch: Vattani, Chierichetti and Lowenstein 2015).
//
// A caller that expects a miss skips the read and sends a `claim` request, which returns either the value or
// the right to load it (a load lease).

import { CacheError } from "../../../base/errors.ts";
import { slotOfKey } from "../../../base/hashing/hash.ts";
import { sourcesNeeded } from "../../../core/cluster/cluster-view.ts";
import type { GetReply } from "../../../core/messages/replies.ts";
import {
  freshUntil,
  hasMetadata,
  isNegativeOrPlaceholder,
  loadMsOf,
} from "../../../core/shared/entry-metadata.ts";
import { unlessAborted } from "../../../io/time/abort-signals.ts";
import { clearTimeout, setTimeout } from "../../../io/time/real-timers.ts";
import type { CallContext } from "../../calls/call-context.ts";
import type { ClientStats } from "../../calls/client-stats.ts";
import { traceFailure } from "../../calls/diagnostics.ts";
import { encodeKept, type Origin } from "../../calls/encode-with-metadata.ts";
import type { CallReply, CallRequest, GetOptions } from "../../core/contract/state-machine-types.ts";
import type { Step } from "../../core/order/step.ts";
import { closedError } from "../../driver/call-errors.ts";
import type { CallLimits, ClientDriver } from "../../driver/client-driver.ts";
import type { NearHit } from "../../driver/near-layer.ts";
import { type Scheduling, SingleWaiter } from "../../driver/waiters.ts";
import type { OrderedCalls } from "../../order/ordered-calls.ts";
import type { Decode } from "../../values/value-codec.ts";
import { Loader } from "./loader.ts";
import type { Copy, Encoded, LoadedValue, LoadPlan } from "./loader-types.ts";
import { ReplicaOutages } from "./replica-outages.ts";

interface ReadLimits {
  readonly signal: AbortSignal | undefined;
  readonly get: GetOptions;
  /** The near cache's entry, if it may answer. */
  readonly near: NearHit | undefined;
}

/** The number of entries in the table of recently seen expiry times, which is used to predict misses. */
const EXPIRY_TABLE_SIZE = 4_096;

const ignore = (): void => {};
/** The end of a load goes first, because other clients wait for it. Its own caller does not. */
const URGENT: Scheduling = Object.freeze({ priority: "urgent", isPatient: true, isSubCall: true });
const SUB_CALL = Object.freeze({ isSubCall: true });
/** Error codes that mean the cache did not answer within the caller's timeout. */
const NO_ANSWER_CODES: readonly string[] = ["ERR_TIMEOUT", "ERR_UNREACHABLE"];
const NOTHING: Copy = () => undefined;

export class ReadThrough {
  readonly #driver: ClientDriver;
  readonly #order: OrderedCalls;
  readonly #loader: Loader;
  readonly #outages: ReplicaOutages;
  /** When each key's last read value expires, by key hash. Past that time, `getOrSet` skips the read. */
  #expiriesMs: Float64Array | undefined;
  readonly #stats: ClientStats;
  readonly #decode: Decode;

  constructor({ driver, stats, order }: CallContext) {
    this.#order = order;
    this.#driver = driver;
    this.#decode = driver.options.decode;
    this.#stats = stats;
    const urgent = { ...URGENT, timeoutMs: driver.options.timeoutMs };
    const limits = (): CallLimits => ({ ...URGENT, deadlineMs: driver.nowMs() + driver.options.timeoutMs });
    const closing = new AbortController();
    this.#outages = new ReplicaOutages({
      nowMs: () => driver.nowMs(),
      replicasOf: (key) => driver.core.view.preferenceList(slotOfKey(key)).join(),
      areReplicasMissing(key) {
        const { view } = driver.core;
        const replicas = view.preferenceList(slotOfKey(key));
        const alive = replicas.filter((id) => view.member(id)?.liveness === "alive").length;
        if ((driver.options.read ?? view.defaultRead) === "quorum") return 2 * alive <= replicas.length;
        return alive < (view.defaultWrite === "quorum" ? sourcesNeeded(replicas.length) : 1);
      },
      probe: async (key) => {
        const { read, timeoutMs } = driver.options;
        const askedMs = driver.nowMs();
        try {
          await driver.call(
            { kind: "get", key, want: "exists", read },
            { ...limits(), signal: closing.signal },
          );
          return false;
        } catch (error) {
          return isOutage(error) && driver.nowMs() - askedMs >= timeoutMs / 2;
        }
      },
    });
    this.#loader = new Loader({
      call: async (request, plan) => {
        const askedMs = driver.nowMs();
        const { timeoutMs, isPatient } = plan ?? urgent;
        const own = plan === undefined ? urgent : { timeoutMs, isPatient, isSubCall: true };
        const reply = await order.call(stepOf(request, plan?.tags ?? []), own).catch((error: unknown) => {
          // A node that refuses a claim at once still serves hits.
          if (request.kind === "claim" && isOutage(error) && driver.nowMs() - askedMs >= timeoutMs / 2)
            void this.#outages.suspect(request.key);
          if (request.kind === "write") traceFailure({ operation: "store", key: request.key }, error);
          throw error;
        });
        if (reply.kind === "claimed") this.#outages.answered(reply.key);
        if (reply.kind === "claimed" && reply.status === "fresh") this.#recordExpiry(reply.key, reply);
        return reply;
      },
      release: (request) => driver.call(request, limits()).then(ignore, ignore),
      isReplica(address, key) {
        const { view } = driver.core;
        return view.preferenceList(slotOfKey(key)).some((id) => view.member(id)?.address === address);
      },
      copyOf: (reply) => this.#copyOf(reply),
      encode: (loaded, origin) => this.#encode(loaded, origin),
      nowMs: () => driver.nowMs(),
      wallMs: driver.wallMs,
      after: (ms, run) => cancelling(setTimeout(run, ms)),
      later: (ms, run) => cancelling(setTimeout(run, ms).unref()),
      stats,
      inFlight: driver.inFlight,
    });
    order.onWrite = (write) => this.#loader.onWrite(write);
    driver.beforeClose(async () => {
      closing.abort(closedError());
      await driver.inFlight.drain();
      this.#loader.renewals.abort(closedError());
    });
  }

  async get(plan: LoadPlan, { signal, get, near }: ReadLimits): Promise<unknown> {
    signal?.throwIfAborted();
    const { key } = plan;
    const { options, core, inFlight } = this.#driver;
    const isQuorum = (options.read ?? core.view.defaultRead) === "quorum";
    const read = () => this.#readValue(plan, get);
    inFlight.begin();
    try {
      if (near === undefined && this.#outages.isDown(key)) {
        this.#stats.read(false);
        return await this.#loader.fetch({ ...plan, spentMs: plan.timeoutMs }, signal);
      }
      if (near === undefined && !isQuorum && this.#claimsFirst(key))
        return await this.#loader.fetch({ read, ...plan }, signal);
      const askedMs = near === undefined ? this.#driver.nowMs() : 0;
      const reply = near ?? (await unlessAborted(this.#read(plan, get), signal));
      const isFound = !(reply instanceof CacheError) && reply.found;
      this.#stats.read(isFound);
      if (!isFound) {
        const tookMs = near === undefined ? this.#driver.nowMs() - askedMs : 0;
        const spentMs = spentOn(reply, { tookMs, isInBurst: core.queued > 0 }, plan);
        const missed = { ...plan, spentMs, ...(isQuorum && { confirm: read }) };
        return await this.#loader.fetch(missed, signal);
      }
      plan.onHit?.();
      if (this.#isDueToRenew(reply)) this.#loader.renewals.start(plan);
      return near === undefined ? this.#decode(reply.format, reply.value) : near.copy(this.#decode);
    } finally {
      inFlight.end();
    }
  }

  async #readValue(plan: LoadPlan, get: GetOptions): Promise<Copy | undefined> {
    const reply = await this.#read(plan, get);
    return reply instanceof CacheError ? undefined : this.#copyOf(reply);
  }

  #copyOf({ found, format, value }: Pick<GetReply, "found" | "format" | "value">): Copy | undefined {
    if (!found) return undefined;
    return isNegativeOrPlaceholder({ format, value }) ? NOTHING : () => this.#decode(format, value);
  }

  #encode(loaded: LoadedValue, origin: Origin & { readonly key: string }): Encoded {
    const isNothing = loaded.value === undefined;
    if (isNothing && loaded.emptyMs === 0) return { copy: NOTHING, storable: undefined };
    const { hashes, core, options } = this.#driver;
    const plan = isNothing ? { ...loaded, ttlMs: loaded.emptyMs, staleMs: 0 } : loaded;
    try {
      const unlimited = { hashes, bytesMax: Number.POSITIVE_INFINITY, useRecords: options.useRecords };
      const { format, bytes, ttlMs } = encodeKept(loaded.value, plan, unlimited, { isNothing, ...origin });
      const copy = isNothing ? NOTHING : () => this.#decode(format, bytes);
      if (!loaded.isStorable) return { copy, storable: undefined };
      if (bytes.length <= core.view.valueBytesMax) return { copy, storable: { value: bytes, format, ttlMs } };
      return this.#notStored(copy, origin.key, tooLarge(bytes.length, core.view.valueBytesMax));
    } catch (error) {
      if (!(error instanceof CacheError) || error.code !== "ERR_TOO_LARGE") {
        this.#stats.loadErrorsTotal++;
        throw error;
      }
      // The value is too large to encode, so callers get a `structuredClone` of it and it is not cached.
      const copy: Copy = () => structuredClone(loaded.value);
      return loaded.isStorable ? this.#notStored(copy, origin.key, error) : { copy, storable: undefined };
    }
  }

  #notStored(copy: Copy, key: string, error: CacheError): Encoded {
    this.#stats.lostTotal++;
    traceFailure({ operation: "store", key }, error);
    return { copy, storable: undefined, refusal: error };
  }

  /** Whether to skip the read, because a miss is likely. In a burst, reads find the hits far sooner. */
  #claimsFirst(key: string): boolean {
    const endsMs = this.#expiriesMs?.[slotOfKey(key) % EXPIRY_TABLE_SIZE] ?? 0;
    return endsMs <= this.#driver.wallMs() && !this.#loader.isFetching(key) && this.#driver.core.queued === 0;
  }

  #recordExpiry(key: string, held: Pick<GetReply, "found" | "expiresAt" | "format" | "value">): void {
    this.#expiriesMs ??= new Float64Array(EXPIRY_TABLE_SIZE);
    this.#expiriesMs[slotOfKey(key) % EXPIRY_TABLE_SIZE] = held.found
      ? freshUntil(held) || Number.POSITIVE_INFINITY
      : 0;
  }

  /** Reads the key. Returns a cache error instead of throwing it, so that the caller can load the value. */
  async #read({ key, timeoutMs }: LoadPlan, get: GetOptions): Promise<GetReply | CacheError> {
    try {
      const reply = await new Promise<CallReply>((resolve, reject) => {
        const step = { kind: "get", key, get, select: undefined } as const;
        this.#order.start(step, timeoutMs, new SingleWaiter(resolve, reject, SUB_CALL));
      });
      this.#recordExpiry(key, reply as GetReply);
      this.#outages.answered(key);
      return reply as GetReply;
    } catch (error) {
      if (isOutage(error)) void this.#outages.suspect(key);
      if (error instanceof CacheError && error.code !== "ERR_FORBIDDEN") return error;
      throw error;
    }
  }

  #isDueToRenew(reply: GetReply): boolean {
    if (reply.expiresAt === 0 || !hasMetadata(reply.format, reply.value)) return false;
    const leftMs = freshUntil(reply) - this.#driver.wallMs();
    return leftMs < -Math.log(Math.random()) * loadMsOf(reply.value);
  }
}

/** A claim that waits at the node follows one that did not, and must not hold up the key's writes. */
function stepOf(request: CallRequest, tags: readonly number[]): Step {
  if (request.kind === "write") return request;
  const isOrdered = request.kind === "claim" && request.waitMs === 0;
  return isOrdered ? { kind: "claim", key: request.key, tags, request } : { kind: "unordered", request };
}

/** Whether a key's replicas have not answered. Without any reachable node, calls fail at once anyway. */
function isOutage(error: unknown): boolean {
  return error instanceof CacheError && (error.code === "ERR_TIMEOUT" || error.code === "ERR_NO_QUORUM");
}

/**
 * The part of the timeout that a read has used. One that was answered leaves half, because this process may
 * have caused its delay. A patient call does not count a wait behind other calls at all.
 */
function spentOn(
  reply: unknown,
  { tookMs, isInBurst }: { tookMs: number; isInBurst: boolean },
  plan: LoadPlan,
): number {
  const error = reply instanceof CacheError ? reply : undefined;
  const wasQueued =
    error === undefined ? isInBurst : error.code === "ERR_OVERLOADED" || "queuedMs" in error.details;
  if (plan.isPatient && wasQueued) return 0;
  if (error === undefined) return Math.min(tookMs, plan.timeoutMs / 2);
  return NO_ANSWER_CODES.includes(error.code) ? plan.timeoutMs : tookMs;
}

function tooLarge(size: number, sizeMax: number): CacheError {
  const message = `The loaded value was not stored: it has ${size} bytes, and the limit is ${sizeMax}`;
  return new CacheError("ERR_TOO_LARGE", message, { applied: "no" });
}

function cancelling(timer: NodeJS.Timeout): () => void {
  return () => clearTimeout(timer);
}
