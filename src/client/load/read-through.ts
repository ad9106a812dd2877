// `getOrSet`: a read, and what follows where it finds nothing fresh.
//
// A value that is read often is renewed shortly before it ends, by one of its readers, so that nobody ever
// waits: each reader draws whether it is the one, the likelier the nearer the end is and the longer the value
// takes to load (XFetch: Vattani, Chierichetti and Lowenstein 2015).
//
// Who would read only to find that the value has ended claims it at once: the answer to a claim says the same
// as a read, and who may load besides.

import { CacheError } from "../../base/errors.ts";
import { slotOfKey } from "../../base/hash.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import { freshUntil, hasTerms, loadMsOf, standsForNothing } from "../../core/terms.ts";
import { setTimeout, sleep } from "../../io/timers.ts";
import type { CallReply } from "../client-machine.ts";
import type { ClientDriver } from "../driver.ts";
import { decodeValue } from "../values.ts";
import { SingleWaiter, type Waiter } from "../waiters.ts";
import { encodeKept } from "./encode.ts";
import { LoadStats } from "./load-stats.ts";
import { Loader, type LoadPlan } from "./loader.ts";

interface ReadLimits {
  readonly signal: AbortSignal | undefined;
  /** Whether a value of a moment ago will do. */
  readonly isNear: boolean;
}

/** Of so many slots it is remembered when the value ends that was read there last. */
const ENDS = 4_096;

const PATIENT: Waiter = { isPatient: true, settle: () => {} };

/** See the top of the file. */
export class ReadThrough {
  readonly #driver: ClientDriver;
  readonly #loader: Loader;
  /** In the cluster's wall time; `undefined` before the first call. A guess: it says what to ask first. */
  #endsMs: Float64Array | undefined;
  readonly stats = new LoadStats();

  constructor(driver: ClientDriver) {
    this.#driver = driver;
    const { stats } = this;
    // A right that waits for a moment, and a value that is kept, spare everybody loads.
    const limits = (timeoutMs = driver.options.timeoutMs) => ({
      deadlineMs: driver.nowMs() + timeoutMs,
      isPatient: true,
    });
    this.#loader = new Loader({
      call: async (request, timeoutMs) => {
        const reply = await driver.call(request, limits(timeoutMs));
        if (reply.kind === "claimed" && reply.status === "fresh") this.#noteEnd(reply.key, reply);
        return reply;
      },
      release: (request) => void driver.start(request, limits().deadlineMs, PATIENT),
      keeps(address, key) {
        const { view } = driver.core;
        return view.preferenceList(slotOfKey(key)).some((id) => view.member(id)?.address === address);
      },
      decode: ({ found, format, value }) => {
        if (!found) return undefined;
        return { value: standsForNothing({ format, value }) ? undefined : decodeValue(format, value) };
      },
      encode: (loaded, loadMs, since) => {
        const isNone = loaded.value === undefined;
        const plan = isNone ? { ...loaded, ttlMs: loaded.emptyMs, staleMs: 0 } : loaded;
        const { hashes, core } = driver;
        const cluster = { hashes, bytesMax: core.view.valueBytesMax };
        const { format, bytes, ttlMs } = encodeKept(loaded.value, plan, cluster, {
          loadMs,
          since,
          isNothing: isNone,
        });
        return { value: bytes, format, ttlMs };
      },
      nowMs: () => driver.nowMs(),
      wallMs: driver.wallMs,
      async pause(ms, signal) {
        await sleep(ms, signal);
        signal.throwIfAborted();
      },
      later: (ms, run) => void setTimeout(run, ms).unref(),
      stats,
    });
  }

  async get(plan: LoadPlan, { signal, isNear }: ReadLimits): Promise<unknown> {
    signal?.throwIfAborted();
    const { key, timeoutMs } = plan;
    const { options, core } = this.#driver;
    const isQuorum = (options.read ?? core.view.defaultRead) === "quorum";
    const near = isNear && options.read !== "quorum" ? this.#driver.near?.get(key) : undefined;
    if (near === undefined && !isQuorum && this.#hasEnded(key) && !this.#loader.isFetching(key))
      return this.#loader.fetch({ read: () => this.#readValue(plan), ...plan }, signal);
    const reply = near ?? (await this.#read(key, timeoutMs));
    this.stats.read(reply?.found === true);
    if (reply?.found !== true)
      return this.#loader.fetch(isQuorum ? { confirm: () => this.#readValue(plan), ...plan } : plan, signal);
    if (this.#isDueToRenew(reply)) this.#loader.renew(plan);
    return decodeValue(reply.format, reply.value);
  }

  async #readValue({ key, timeoutMs }: LoadPlan): Promise<{ readonly value: unknown } | undefined> {
    const reply = await this.#read(key, timeoutMs);
    return reply?.found === true ? { value: decodeValue(reply.format, reply.value) } : undefined;
  }

  #hasEnded(key: string): boolean {
    const endsMs = this.#endsMs?.[slotOfKey(key) % ENDS] ?? 0;
    return endsMs <= this.#driver.wallMs();
  }

  #noteEnd(key: string, held: Pick<GetReply, "found" | "expiresAt" | "format" | "value">): void {
    this.#endsMs ??= new Float64Array(ENDS);
    this.#endsMs[slotOfKey(key) % ENDS] = held.found ? freshUntil(held) || Number.POSITIVE_INFINITY : 0;
  }

  /** `undefined` when the cache gives no answer: then the value is loaded. */
  async #read(key: string, timeoutMs: number): Promise<GetReply | undefined> {
    const get = {
      want: "entry",
      read: this.#driver.options.read,
      readFrom: this.#driver.options.readFrom,
    } as const;
    try {
      const reply = await new Promise<CallReply>((resolve, reject) => {
        this.#driver.gather(key, get, timeoutMs, new SingleWaiter(resolve, reject));
      });
      this.#noteEnd(key, reply as GetReply);
      return reply as GetReply;
    } catch (error) {
      if (error instanceof CacheError && error.code !== "ERR_CLOSED" && error.code !== "ERR_FORBIDDEN")
        return undefined;
      throw error;
    }
  }

  #isDueToRenew(reply: GetReply): boolean {
    if (reply.expiresAt === 0 || !hasTerms(reply.format, reply.value)) return false;
    const leftMs = freshUntil(reply) - this.#driver.wallMs();
    return leftMs < -Math.log(Math.random()) * loadMsOf(reply.value);
  }
}
