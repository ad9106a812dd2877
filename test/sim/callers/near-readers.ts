// Callers with a near cache (`client/features/near`). One client writes rising numbers, and two others read
// them through their near caches. Invariants, checked on virtual time: a near cache hit is within the
// staleness bound, and is never older than a value that the same client has already read.

import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { ClientCore } from "../../../src/client/core/client-core.ts";
import type {
  CallRequest,
  ClientInput as CoreInput,
} from "../../../src/client/core/contract/state-machine-types.ts";
import type { CallResult, Waiter } from "../../../src/client/driver/waiters.ts";
import { InvalidationPoller } from "../../../src/client/features/near/invalidation-poller.ts";
import { NearCache } from "../../../src/client/features/near/near-cache.ts";
import { bareValue } from "../../../src/core/shared/entry-metadata.ts";
import type { Now } from "../../../src/core/state-machine.ts";
import type { Recorded } from "../checkers/history.ts";
import { Violation } from "../checkers/violation.ts";
import type { ClientEffect, ClientInput, ClientMachine, Settled } from "../world/client-adapter.ts";
import { ClientProcess } from "../world/client-process.ts";
import { prngFor } from "../world/randomness.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

const KEYS = 3;
const READERS = 4;
/** The maximum staleness of a near cache hit. */
export const STALE_MS = 400;
const MEMORY_BYTES = 1e6;

/**
 * Whether this seed has near cache readers. A quarter do, and the other seeds' random choices are unaffected.
 */
export function drawsNearReaders(seed: number): boolean {
  return prngFor(seed, "near readers").chance(0.25);
}

const decoder = new TextDecoder();

/** A client with a near (in-process) cache. A get that hits this cache has the outcome `true`. */
class NearClient implements ClientMachine {
  readonly #core: ClientCore;
  readonly #near: NearCache;
  readonly #follower: InvalidationPoller;
  readonly #waiters = new Map<number, Waiter>();
  #calls = 0;
  #now: Now;
  #askAtMs: number;
  #effects: ClientEffect[] = [];

  constructor(core: ClientCore, hashes: Hashes, now: Now, staleMs: number) {
    const nowMs = () => this.#now.monoMs;
    const { view } = core;
    this.#core = core;
    this.#now = now;
    this.#askAtMs = now.monoMs;
    this.#follower = new InvalidationPoller(staleMs, {
      nowMs,
      ringId: () => view.ringId,
      call: (...call) => this.#start(...call),
      takeUsed: () => this.#near.takeUsed(),
      wasUsed: () => this.#near.wasUsed(),
      changed: (...changes) => this.#near.changed(...changes),
    });
    this.#near = new NearCache({ bytesMax: MEMORY_BYTES, staleMs }, hashes.hash32, nowMs, {
      changes: this.#follower.changes,
      firstOf(key) {
        const first = view.preferenceList(slotOfKey(key))[0];
        return first && view.member(first)?.address;
      },
      untilMs: (wallMs) => this.#now.monoMs + wallMs - core.clusterWallMs(this.#now.wallMs),
    });
  }

  deadline(): number {
    return Math.min(this.#core.deadline(), this.#askAtMs);
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    this.#now = now;
    this.#effects = [];
    if (input.kind === "gets") throw new Error("near clients read one key at a time");
    if (input.kind === "call") this.#read(input);
    else this.#feed(input);
    if (now.monoMs >= this.#askAtMs) {
      this.#askAtMs = now.monoMs + this.#follower.pauseMs;
      this.#follower.ask();
    }
    return this.#effects;
  }

  #read({ call, operation: { key }, timeoutMs }: Extract<ClientInput, { kind: "call" }>): void {
    const settle = (result: CallResult, isNear: boolean) => {
      const settled: Settled =
        result instanceof Error || result.kind !== "got"
          ? { ok: false, code: "ERR_TIMEOUT", message: "", applied: "no" }
          : {
              ok: true,
              value: result.found ? decoder.decode(bareValue(result).value) : undefined,
              outcome: isNear,
            };
      this.#effects.push({ kind: "settle", call, settled });
    };
    const near = this.#near.get(key);
    if (near !== undefined) {
      settle(near, true);
      return;
    }
    const request = { kind: "get", key, want: "entry", read: "quorum" } as const;
    this.#start(request, this.#now.monoMs + timeoutMs, { settle: (result) => settle(result, false) });
  }

  #start(request: CallRequest, deadlineMs: number, caller: Waiter): void {
    const callId = ++this.#calls;
    this.#waiters.set(callId, this.#near.calling(request, caller));
    this.#feed({ kind: "call", callId, request, deadlineMs });
  }

  #feed(input: CoreInput): void {
    for (const effect of this.#core.step(input, this.#now)) {
      if (effect.kind === "topology") continue;
      if (effect.kind !== "settle") {
        this.#effects.push(effect);
        continue;
      }
      const waiter = this.#waiters.get(effect.callId);
      this.#waiters.delete(effect.callId);
      waiter?.settle(effect.result, effect.address);
    }
  }
}

interface Written {
  readonly key: string;
  /** The last number that the writer sent for this key. */
  number: number;
  /** The recorded write of each number. */
  readonly writes: Map<number, Recorded>;
}

export class NearReaders extends Callers {
  readonly #keys: readonly Written[];
  readonly #readers: readonly ClientProcess[];
  /** What each client has read last, by client and key. */
  readonly #seen = new Map<string, number>();
  #late: { readonly ms: number; readonly text: string } | undefined;

  constructor(world: World, hashes: Hashes, staleMs = STALE_MS) {
    super(world, "writer", "near readers' calls");
    this.#keys = Array.from({ length: KEYS }, (_, index) => ({
      ...{ key: `near-r${index}`, number: 0 },
      writes: new Map(),
    }));
    this.#readers = ["near1", "near2"].map((name) => startNear(world, hashes, name, staleMs));
    for (let each = 0; each < READERS; each++) this.later(300, () => this.#read(this.#readers[each % 2]!));
    this.later(300, () => this.#write());
    this.#pause();
  }

  /** Pauses a random reader at random intervals. */
  #pause(): void {
    this.later(8_000, () => {
      const client = this.chance.pick(this.#readers)!;
      client.pause();
      this.world.queue.after(this.chance.below(1_500), () => client.resume());
      this.#pause();
    });
  }

  #read(client: ClientProcess): void {
    const written = this.chance.pick(this.#keys)!;
    const { key } = written;
    const id = `${client.host} ${key}`;
    this.call(client, { f: "get", key, read: "one" }, (result) => {
      this.later(100, () => this.#read(client));
      if (!result.ok || result.value === undefined) return;
      const number = Number(result.value);
      const seen = this.#seen.get(id) ?? 0;
      // If the cluster itself returns an older value, the near cache may return that value too.
      if (result.outcome !== true || number > seen) this.#seen.set(id, number);
      // A write of unknown outcome may take effect at any time.
      if (result.outcome !== true || written.writes.get(number)?.type !== "ok") return;
      this.count("near hits");
      if (number < seen) {
        const text = `${client.host} got ${number} of ${key} from near after ${seen}`;
        throw new Violation("near values never go back", text, this.world.queue.count);
      }
      this.#judgeAge(client, written, number);
    });
  }

  #judgeAge(client: ClientProcess, { key, writes }: Written, number: number): void {
    const { nowMs } = this.world;
    let replacedMs = Number.POSITIVE_INFINITY;
    for (const [later, { type, returnMs }] of writes)
      if (later > number && type === "ok") replacedMs = Math.min(replacedMs, returnMs);
    const ms = nowMs - replacedMs;
    if (ms <= Math.max(STALE_MS, this.#late?.ms ?? 0)) return;
    const text = `${client.host} got ${number} of ${key} from near ${ms.toFixed(1)} ms after it was replaced`;
    this.#late = { ms, text: `${text}, at ${nowMs.toFixed(1)} ms` };
  }

  #write(): void {
    const written = this.chance.pick(this.#keys)!;
    const { key } = written;
    const number = ++written.number;
    const client = this.clients[0]!;
    const operation = {
      f: "set",
      key,
      value: `${number}`,
      write: "quorum",
      ttlMs: 0,
      condition: "none",
    } as const;
    const { history, queue } = this.world;
    const recorded = history.begin(`${client.host} ${number} ${key}`, client.host, operation, queue.nowMs);
    written.writes.set(number, recorded);
    this.call(client, operation, (result) => {
      history.end(recorded, result, queue.nowMs);
      this.later(700, () => this.#write());
    });
  }

  get worstMs(): number {
    return this.#late?.ms ?? 0;
  }

  /** @throws {Violation} when a near cache returned a value that was staler than allowed */
  check(): void {
    if (this.#late !== undefined)
      throw new Violation("near values are as young as promised", this.#late.text);
  }
}

function startNear(world: World, hashes: Hashes, name: string, staleMs: number): ClientProcess {
  const { queue, connections } = world;
  const seeds = [...world.nodes.values()].map(({ address }) => address);
  // Not registered with the World, because other callers would send it operations that it does not support.
  return new ClientProcess(name, { queue, connections, trace: world.trace.bind(world) }, ({ now }) => {
    const prng = prngFor(world.seed, `client ${name}`);
    const clientId = 1 + prng.uint32();
    return new NearClient(new ClientCore({ seeds, clientId }, { hashes, prng }, now), hashes, now, staleMs);
  });
}
