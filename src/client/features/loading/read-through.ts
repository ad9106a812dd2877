// Read-through caching (`getOrSet` and `getOrSetMany`): a read, followed by a load on a miss.
//
// Probabilistic early refresh: one reader of a hot value reloads it shortly before it expires, so no caller
// waits. Each reader decides at random, with a probability that grows as expiry nears and with the load's
// duration (XFetch: Vattani, Chierichetti and Lowenstein 2015).
//
// A caller that expects a miss skips the read and sends a `claim` request, which returns either the value or
// the right to load it (a load lease). A list is read in one bulk call, so its hits cost what `getMany` does.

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
import { clearTimeout, nextTurn, setTimeout } from "../../../io/time/real-timers.ts";
import type { CallContext } from "../../calls/call-context.ts";
import { traceFailure } from "../../calls/diagnostics.ts";
import type { CallReply, CallRequest, GetOptions } from "../../core/contract/state-machine-types.ts";
import type { Step } from "../../core/order/step.ts";
import { closedError } from "../../driver/call-errors.ts";
import type { CallLimits, ClientDriver } from "../../driver/client-driver.ts";
import type { NearHit } from "../../driver/near-layer.ts";
import type { Scheduling } from "../../driver/waiters.ts";
import type { ChainedWaiter } from "../../order/bursts.ts";
import type { OrderedCalls } from "../../order/ordered-calls.ts";
import type { Decode } from "../../values/value-codec.ts";
import { BulkRequests, type BulkRunner } from "./bulk-requests.ts";
import { encodeLoaded, NOTHING } from "./encode-loaded.ts";
import { Loader } from "./loader.ts";
import type { CallPlan, ClaimPlan, Copy, Grace, ListPlan, LoadPlan } from "./loader-types.ts";
import { ReplicaOutages } from "./replica-outages.ts";

interface ReadLimits {
  readonly signal: AbortSignal | undefined;
  readonly get: GetOptions;
  /** The near cache's entry, if it may answer. */
  readonly near: NearHit | undefined;
  /** Set if the near cache may answer in an outage. */
  readonly grace: Grace | undefined;
}

interface ListLimits extends Omit<ReadLimits, "near"> {
  /** For each key, the entry in this process that may answer. */
  readonly local: readonly (GetReply | NearHit | undefined)[];
}

/** The keys of a list that have missed, that need a refresh, and for which the near cache stands in. */
interface ListNeeds {
  readonly spentMsOfMisses: ReadonlyMap<string, number>;
  readonly due: readonly string[];
  readonly unreachable: ReadonlySet<string>;
}

/** The result of a read; `undefined` if the key's replicas are down, so that it was not sent. */
type Read = GetReply | CacheError | undefined;

/** The number of entries in the table of recently seen expiry times, which is used to predict misses. */
const EXPIRY_TABLE_SIZE = 4_096;

const ignore = (): void => {};
/** The end of a load goes first, because other clients wait for it. Its own caller does not. */
const URGENT: Scheduling = Object.freeze({ priority: "urgent", isPatient: true, isSubCall: true });
/**
 * The part of the client's timeout that the store of a loaded value gets. Later calls on the key wait for it,
 * and need the rest if it cannot succeed. With half, a paused node would make it fail.
 */
const STORE_SHARE = 0.75;
/** Error codes that mean the cache did not answer within the caller's timeout. */
const NO_ANSWER_CODES: readonly string[] = ["ERR_TIMEOUT", "ERR_UNREACHABLE"];

export class ReadThrough {
  readonly #driver: ClientDriver;
  readonly #order: OrderedCalls;
  readonly #loader: Loader;
  readonly #outages: ReplicaOutages;
  /** When each key's last read value expires, by key hash. Past that time, `getOrSet` skips the read. */
  #expiriesMs: Float64Array | undefined;
  readonly #runner: BulkRunner;
  readonly #decode: Decode;

  constructor({ driver, order }: CallContext, runner: BulkRunner) {
    this.#order = order;
    this.#driver = driver;
    this.#decode = driver.options.decode;
    this.#runner = runner;
    const urgent = { ...URGENT, timeoutMs: driver.options.timeoutMs * STORE_SHARE };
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
        const step = stepOf(request, plan.tags ?? []);
        const sent = step.kind === "write" ? (plan.bulk ?? order).call(step, urgent) : this.#send(step, plan);
        const reply = await sent.catch((error: unknown) => {
          // A node that refuses a claim at once still serves hits.
          if (request.kind === "claim" && isOutage(error) && driver.nowMs() - askedMs >= plan.timeoutMs / 2)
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
      encode: (loaded, origin) => encodeLoaded(driver, loaded, origin),
      nowMs: () => driver.nowMs(),
      wallMs: driver.wallMs,
      after: (ms, run) => cancelling(setTimeout(run, ms)),
      later: (ms, run) => cancelling(setTimeout(run, ms).unref()),
      inFlight: driver.inFlight,
    });
    order.onWrite = (write) => this.#loader.onWrite(write);
    driver.beforeClose(async () => {
      closing.abort(closedError());
      await driver.inFlight.drain();
      this.#loader.renewals.abort(closedError());
    });
  }

  async get(plan: LoadPlan, { signal, get, near, grace }: ReadLimits): Promise<unknown> {
    signal?.throwIfAborted();
    const { key } = plan;
    const { inFlight } = this.#driver;
    inFlight.begin();
    try {
      const isDown = near === undefined && this.#outages.isDown(key);
      // Only reads fill the near cache, which a grace period depends on.
      if (near === undefined && !isDown && grace === undefined && !this.#isQuorum() && this.#claimsFirst(key))
        return (await this.#loader.fetch({ read: () => this.#readValue(plan, get), ...plan }, signal))();
      const askedMs = near === undefined ? this.#driver.nowMs() : 0;
      const read = near ?? (isDown ? undefined : await unlessAborted(this.#read(plan, get), signal));
      const standIn = isUnreachable(read) ? grace : undefined;
      const reply = this.#inGrace(standIn, key, plan) ?? read;
      plan.stats.read(isHit(reply));
      if (!isHit(reply)) {
        const spentMs = spentOn(
          reply,
          { tookMs: this.#driver.nowMs() - askedMs, isInBurst: this.#isInBurst() },
          plan,
        );
        return (await this.#fetch({ ...plan, spentMs, grace: standIn }, get, signal))();
      }
      plan.onHit?.();
      if (isDueToRenew(reply, this.#driver.wallMs)) this.#loader.renewals.start({ ...plan, grace: standIn });
      return this.#valueOf(reply);
    } finally {
      inFlight.end();
    }
  }

  async getMany(list: ListPlan, limits: ListLimits): Promise<unknown[]> {
    limits.signal?.throwIfAborted();
    const { inFlight } = this.#driver;
    inFlight.begin();
    try {
      const askedMs = this.#driver.nowMs();
      const replies = await this.#readList(list, limits);
      const unreachable = new Set<string>();
      for (let index = 0; limits.grace !== undefined && index < replies.length; index++) {
        if (!isUnreachable(replies[index])) continue;
        const key = list.keys[index]!;
        unreachable.add(key);
        replies[index] = this.#inGrace(limits.grace, key, list) ?? replies[index];
      }
      const read = { tookMs: this.#driver.nowMs() - askedMs, isInBurst: true };
      // A bulk read fails only after a whole timeout without progress, wherever it has waited.
      const isPatient = list.isPatient === true && !replies.some((reply) => reply instanceof CacheError);
      const wallMs = this.#driver.wallMs();
      const clock = (): number => wallMs;
      // With a draw for each key, rows that were loaded together would be refreshed a few at a time.
      const draw = Math.random();
      const spentMsOfMisses = new Map<string, number>();
      const due: string[] = [];
      const values = replies.map((reply, index) => {
        const key = list.keys[index]!;
        list.stats.read(isHit(reply));
        if (!isHit(reply))
          spentMsOfMisses.set(key, spentOn(reply, read, { timeoutMs: list.timeoutMs, isPatient }));
        else if (isDueToRenew(reply, clock, draw)) due.push(key);
        return isHit(reply) ? this.#valueOf(reply) : undefined;
      });
      if (spentMsOfMisses.size === 0) list.onHit?.();
      if (spentMsOfMisses.size + due.length === 0) return values;
      const copies = await this.#fetchList(list, { spentMsOfMisses, due, unreachable }, limits);
      return values.map((value, index) => (isHit(replies[index]) ? value : copies.get(list.keys[index]!)!()));
    } finally {
      inFlight.end();
    }
  }

  async #readList(list: ListPlan, { signal, get, local }: ListLimits): Promise<Read[]> {
    const { keys, timeoutMs, isPatient } = list;
    const replies: Read[] = [...local];
    const asked: number[] = [];
    for (let index = 0; index < keys.length; index++)
      if (local[index] === undefined && !this.#outages.isDown(keys[index]!)) asked.push(index);
    if (asked.length === 0) return replies;
    const steps = asked.map((index): Step => ({ kind: "get", key: keys[index]!, get, select: undefined }));
    const results = await this.#runner.run(steps, { timeoutMs, isTotalTimeout: !isPatient, signal });
    signal?.throwIfAborted();
    for (let at = 0; at < asked.length; at++)
      replies[asked[at]!] = this.#noteRead(keys[asked[at]!]!, results[at]);
    return replies;
  }

  /** Fetches the keys that missed, and starts the refresh of those that are due. One load serves both. */
  async #fetchList(
    list: ListPlan,
    { spentMsOfMisses, due, unreachable }: ListNeeds,
    { signal, get, grace }: ListLimits,
  ): Promise<ReadonlyMap<string, Copy>> {
    const [load, bulk] = [this.#loader.batchOf(list), new BulkRequests(this.#runner)];
    const {
      tags,
      timeoutMs,
      isPatient = false,
      loadTimeoutMs,
      onError,
      onNotStored,
      waitUntil,
      stats,
    } = list;
    // A literal is several times faster than a spread, and leaves out the list of keys.
    const planOf = (key: string, spentMs: number): LoadPlan => ({
      key,
      spentMs,
      load,
      bulk,
      grace: unreachable.has(key) ? grace : undefined,
      tags,
      timeoutMs,
      isPatient,
      loadTimeoutMs,
      onError,
      onNotStored,
      waitUntil,
      stats,
    });
    const ended = new AbortController();
    const keys = [...spentMsOfMisses.keys()];
    for (const key of due) this.#loader.renewals.start(planOf(key, 0));
    const fetches = keys.map((key) => this.#fetch(planOf(key, spentMsOfMisses.get(key)!), get, ended.signal));
    void this.#firstAnswers(bulk).then(() => load.run());
    try {
      const copies = await unlessAborted(Promise.all(fetches), signal);
      return new Map(keys.map((key, index) => [key, copies[index]!]));
    } catch (error) {
      ended.abort(error);
      throw error;
    }
  }

  /** Resolves when each key has acted on the answer to its claim, and to the quorum read that may follow. */
  async #firstAnswers(bulk: BulkRequests): Promise<void> {
    for (let left = this.#isQuorum() ? 2 : 1; left > 0; left--) {
      await bulk.answered;
      await nextTurn();
    }
  }

  #inGrace(grace: Grace | undefined, key: string, { stats }: CallPlan): NearHit | undefined {
    const hit = grace?.find(key);
    if (hit === undefined) return undefined;
    stats.nearHit();
    if (hit.expiresAt > 0 && freshUntil(hit) <= this.#driver.wallMs()) stats.count("stale");
    return hit;
  }

  /** Fetches a key whose read has missed. */
  #fetch(plan: LoadPlan, get: GetOptions, signal: AbortSignal | undefined): Promise<Copy> {
    const confirm = () => this.#readValue(plan, get);
    return this.#loader.fetch(this.#isQuorum() ? { ...plan, confirm } : plan, signal);
  }

  #isQuorum(): boolean {
    return (this.#driver.options.read ?? this.#driver.core.view.defaultRead) === "quorum";
  }

  #valueOf(reply: GetReply | NearHit): unknown {
    return "copy" in reply ? reply.copy(this.#decode) : this.#decode(reply.format, reply.value);
  }

  async #readValue(plan: LoadPlan, get: GetOptions): Promise<Copy | undefined> {
    const reply = await this.#read(plan, get);
    return reply instanceof CacheError ? undefined : this.#copyOf(reply);
  }

  #copyOf({ found, format, value }: Pick<GetReply, "found" | "format" | "value">): Copy | undefined {
    if (!found) return undefined;
    return isNegativeOrPlaceholder({ format, value }) ? NOTHING : () => this.#decode(format, value);
  }

  /** Whether to skip the read, because a miss is likely. In a burst, reads find the hits far sooner. */
  #claimsFirst(key: string): boolean {
    const endsMs = this.#expiriesMs?.[slotOfKey(key) % EXPIRY_TABLE_SIZE] ?? 0;
    return endsMs <= this.#driver.wallMs() && !this.#loader.isFetching(key) && !this.#isInBurst();
  }

  #isInBurst(): boolean {
    return this.#order.pacer.held > 0 || this.#driver.core.queued > 0;
  }

  #recordExpiry(key: string, held: Pick<GetReply, "found" | "expiresAt" | "format" | "value">): void {
    this.#expiriesMs ??= new Float64Array(EXPIRY_TABLE_SIZE);
    this.#expiriesMs[slotOfKey(key) % EXPIRY_TABLE_SIZE] = held.found
      ? freshUntil(held) || Number.POSITIVE_INFINITY
      : 0;
  }

  async #read(plan: LoadPlan, get: GetOptions): Promise<GetReply | CacheError> {
    const { key } = plan;
    const step = { kind: "get", key, get, select: undefined } as const;
    const reply = this.#noteRead(key, await this.#send(step, plan).catch((error: unknown) => error));
    if (!(reply instanceof CacheError)) this.#recordExpiry(key, reply);
    return reply;
  }

  /** Sends a read or a claim. */
  #send(step: Step, plan: ClaimPlan): Promise<CallReply> {
    const { timeoutMs, isPatient, bulk, chain } = plan;
    if (bulk !== undefined && step.kind !== "unordered") return bulk.call(step, plan);
    // A burst would give a whole timeout to a claim whose read has spent most of it.
    const hasDefaultTimeout =
      isPatient && step.kind !== "unordered" && 2 * timeoutMs >= this.#driver.options.timeoutMs;
    return new Promise((resolve, reject) => {
      const caller: ChainedWaiter = {
        isSubCall: true,
        isPatient: isPatient && step.kind !== "get",
        chain,
        settle: (result) => (result instanceof Error ? reject(result) : resolve(result)),
      };
      this.#order.start(step, { timeoutMs, hasDefaultTimeout }, caller);
    });
  }

  /** Returns the result of a read. Throws only an error that must not make the caller load the value. */
  #noteRead(key: string, result: unknown): GetReply | CacheError {
    if (!(result instanceof Error)) {
      this.#outages.answered(key);
      return result as GetReply;
    }
    if (isOutage(result)) void this.#outages.suspect(key);
    if (result instanceof CacheError && result.code !== "ERR_FORBIDDEN") return result;
    throw result;
  }
}

function isHit(reply: Read): reply is GetReply & { readonly found: true } {
  return reply !== undefined && !(reply instanceof CacheError) && reply.found;
}

function isDueToRenew(reply: GetReply, wallMs: () => number, draw?: number): boolean {
  if (reply.expiresAt === 0 || !hasMetadata(reply.format, reply.value)) return false;
  return freshUntil(reply) - wallMs() < -Math.log(draw ?? Math.random()) * loadMsOf(reply.value);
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

function isUnreachable(read: Read): boolean {
  return (
    read === undefined || isOutage(read) || (read instanceof CacheError && read.code === "ERR_UNREACHABLE")
  );
}

/**
 * The part of the timeout that a read has used. One that was answered leaves half, because this process may
 * have caused its delay. A patient call does not count a wait behind other calls at all.
 */
function spentOn(
  reply: Read,
  { tookMs, isInBurst }: { tookMs: number; isInBurst: boolean },
  plan: Pick<CallPlan, "timeoutMs" | "isPatient">,
): number {
  if (reply === undefined) return plan.timeoutMs;
  const error = reply instanceof CacheError ? reply : undefined;
  const wasQueued =
    error === undefined ? isInBurst : error.code === "ERR_OVERLOADED" || "queuedMs" in error.details;
  if (plan.isPatient && wasQueued) return 0;
  if (error === undefined) return Math.min(tookMs, plan.timeoutMs / 2);
  return NO_ANSWER_CODES.includes(error.code) ? plan.timeoutMs : tookMs;
}

function cancelling(timer: NodeJS.Timeout): () => void {
  return () => clearTimeout(timer);
}
