// Adapts the code under test to the simulator's interfaces: NodeCore, ClientCore and the wire codec.

import { assert } from "../../../src/base/assert.ts";
import { CacheError } from "../../../src/base/errors.ts";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import { allSlots } from "../../../src/base/ids.ts";
import { ClientCore } from "../../../src/client/core/client-core.ts";
import type { CallReply, CallRequest } from "../../../src/client/core/contract/state-machine-types.ts";
import type { ClientTiming } from "../../../src/client/core/contract/timeouts-and-limits.ts";
import type { DistanceOf } from "../../../src/client/core/requests/router.ts";
import { addressOf, clientRouting } from "../../../src/client/features/bulk/scan-routing.ts";
import { answerIn, lockRequest } from "../../../src/client/features/locks/lock-requests.ts";
import { collectionKindOf } from "../../../src/core/collections/collection-format.ts";
import { type TransactionItem, VALUE_FORMAT } from "../../../src/core/messages/values.ts";
import { NodeCore } from "../../../src/core/node-core.ts";
import { ScanCursor } from "../../../src/core/read/scan-cursor.ts";
import { ScanPlanner } from "../../../src/core/read/scan-planner.ts";
import { asPinned, bareValue, tagChecksumOf, withMetadata } from "../../../src/core/shared/entry-metadata.ts";
import type { Now } from "../../../src/core/state-machine.ts";
import { decodeFrame, encodeFrame } from "../../../src/wire/codec.ts";
import { Violation } from "../checkers/violation.ts";
import type {
  ClientEffect,
  ClientInput,
  ClientMachine,
  CommitOperation,
  Operation,
  Settled,
  SpecialOperation,
} from "./client-adapter.ts";
import type { Codec } from "./codec.ts";
import type { NodeFactory } from "./node-process.ts";
import { prngFor } from "./randomness.ts";
import type { ClientFactory, ClientSpec } from "./world.ts";

/** The first call ID for the sub-requests of a scan or count. It is above all IDs that callers use. */
const PART_CALLS_FROM = 1e9;
/** The pause before a scan retries. It matches `client/features/bulk/scatter-gather.ts`. */
const ROUND_PAUSE_MS = 20;
const PAGE_KEYS = 5;
/** Every n-th get enters the client core individually, as abortable gets do. The others are batched. */
const CALLS_PER_LONE_GET = 4;

/** A scan or key count in progress. It sends one request at a time. */
interface Walking {
  readonly call: number;
  readonly walk: ScanCursor;
  readonly isScan: boolean;
  readonly deadlineMs: number;
  readonly keys: Set<string>;
  count: number;
  /** The earliest time of the next request. */
  askAtMs: number;
}

export const createCoreNode: NodeFactory = (options, ports, now) => new NodeCore(options, ports, now);

/** Scenarios are too short for the usual warm-up, which would keep them off the fast path. */
export const createClientWith =
  (timing: Partial<ClientTiming>, Core = ClientCore): ClientFactory =>
  ({ seed, name, seeds, hashes, now, pins }) => {
    const prng = prngFor(seed, `client ${name}`);
    const clientId = 1 + prng.uint32();
    // Each client ranks the nodes by a different pseudo-random distance.
    const distanceOf: DistanceOf = ({ id }) => hashes.hash32(id, clientId >>> 0) % 4;
    return new CoreClient(
      new Core({ seeds, clientId, timing: { warmUpSets: 0, ...timing } }, { hashes, prng, distanceOf }, now),
      hashes,
      pins,
    );
  };

/**
 * Creates a client that sends its sets directly to all replicas (`client/core/requests/fast-path-writes.ts`).
 */
export const createDirectClient = createClientWith({});
const createFormerClient = createClientWith({ directBytesMax: 0 });
/** Creates the default client. One in four sends all sets through a coordinator. */
export const createCoreClient: ClientFactory = (spec) =>
  (prngFor(spec.seed, `way of ${spec.name}`).below(4) === 0 ? createFormerClient : createDirectClient)(spec);

export const WIRE_CODEC: Codec = {
  encode: encodeFrame,
  decode(bytes, path, from) {
    const decoded = decodeFrame(bytes, { path, from });
    if (!decoded.ok)
      throw new Violation("codec", `a frame on ${path} from a ${from} is refused: ${decoded.reason}`);
    return decoded.messages;
  },
};

/** Translates between the simulator's operations and the inputs and effects of ClientCore. */
export class CoreClient implements ClientMachine {
  readonly #core: ClientCore;
  readonly #encoder = new TextEncoder();
  readonly #decoder = new TextDecoder();

  /** Scans and counts that await a reply, by call ID. `#resting` holds those that pause between requests. */
  readonly #asked = new Map<number, Walking>();
  readonly #resting = new Set<Walking>();
  /** The IDs of the calls that are lock requests. */
  readonly #ofLocks = new Set<number>();
  #lastPart = PART_CALLS_FROM;

  readonly #hashes: Hashes;
  readonly #pins: ClientSpec["pins"];

  constructor(core: ClientCore, hashes: Hashes, pins: ClientSpec["pins"]) {
    this.#pins = pins;
    this.#core = core;
    this.#hashes = hashes;
  }

  deadline(): number {
    let atMs = this.#core.deadline();
    for (const { askAtMs } of this.#resting) atMs = Math.min(atMs, askAtMs);
    return atMs;
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    const effects: ClientEffect[] = [];
    if (input.kind === "gets") {
      this.#gets(input, now, effects);
    } else if (input.kind !== "call") {
      this.#stepCore(input, now, effects);
    } else if (input.operation.f === "get" && isSimple(input.operation, input.call)) {
      const { call, operation, timeoutMs } = input;
      const { key, read, readFrom } = operation;
      this.#gets({ kind: "gets", call, keys: [key], read, timeoutMs }, now, effects, readFrom);
    } else if (isWalk(input.operation)) {
      const walking = {
        call: input.call,
        walk: new ScanCursor(new ScanPlanner(clientRouting(this.#core), input.operation.f)),
        isScan: input.operation.f === "scan",
        deadlineMs: now.monoMs + input.timeoutMs,
        keys: new Set<string>(),
        count: 0,
        askAtMs: now.monoMs,
      };
      this.#askNext(walking, now, effects);
    } else {
      const { call, operation, timeoutMs } = input;
      const deadlineMs = now.monoMs + timeoutMs;
      const request = this.#request(operation, now);
      if (operation.f === "lock") this.#ofLocks.add(call);
      this.#stepCore({ kind: "call", callId: call, request, deadlineMs }, now, effects);
    }
    for (const walking of [...this.#resting]) {
      if (walking.askAtMs > now.monoMs) continue;
      this.#resting.delete(walking);
      this.#askNext(walking, now, effects);
    }
    return effects;
  }

  #gets(
    { call: callId, keys, read, timeoutMs }: Extract<ClientInput, { kind: "gets" }>,
    now: Now,
    effects: ClientEffect[],
    readFrom?: "nearest" | "any",
  ): void {
    const get = { want: "value", read, readFrom } as const;
    this.#stepCore({ kind: "gets", callId, keys, get, deadlineMs: now.monoMs + timeoutMs }, now, effects);
  }

  #stepCore(input: Parameters<ClientCore["step"]>[0], now: Now, effects: ClientEffect[]): void {
    for (const effect of this.#core.step(input, now)) {
      if (effect.kind === "settle") {
        const walking = this.#asked.get(effect.callId);
        if (walking === undefined) {
          const { callId: call, result } = effect;
          const settled = this.#ofLocks.delete(call) ? this.#settledLock(result) : this.#settled(result);
          effects.push({ kind: "settle", call, settled });
        } else {
          this.#asked.delete(effect.callId);
          this.#walkOn(walking, effect.result, now, effects);
        }
      } else if (effect.kind !== "topology") {
        effects.push(effect);
      }
    }
  }

  #askNext(walking: Walking, now: Now, effects: ClientEffect[]): void {
    const { question } = walking.walk;
    if (question === undefined) {
      const settled = {
        ok: true,
        value: undefined,
        outcome: walking.count,
        keys: [...walking.keys],
      } as const;
      effects.push({ kind: "settle", call: walking.call, settled });
      return;
    }
    const { member, slots, after, isAlone } = question;
    const target = addressOf(this.#core, member);
    const request: CallRequest = walking.isScan
      ? { kind: "scan", target, slots, after, isAlone, prefix: "", limit: PAGE_KEYS }
      : { kind: "count", target, slots };
    const callId = ++this.#lastPart;
    this.#asked.set(callId, walking);
    this.#stepCore({ kind: "call", callId, request, deadlineMs: walking.deadlineMs }, now, effects);
  }

  #walkOn(walking: Walking, result: CallReply | CacheError, now: Now, effects: ClientEffect[]): void {
    const { walk } = walking;
    if (result instanceof CacheError) {
      // Only a scan retries. A count asks one replica per slot, and has no fallback in the simulator.
      const isCurable = result.code === "ERR_UNREACHABLE" || result.details.elsewhere === true;
      if (!walking.isScan || !isCurable || now.monoMs + ROUND_PAUSE_MS >= walking.deadlineMs) {
        effects.push({ kind: "settle", call: walking.call, settled: this.#settled(result) });
        return;
      }
      walk.failed();
      walking.askAtMs = now.monoMs + ROUND_PAUSE_MS;
      this.#resting.add(walking);
      return;
    }
    if (result.kind === "scanned") {
      for (const key of walk.answered(result)) {
        assert(!walking.keys.has(key), "a scan that lists each key once");
        walking.keys.add(key);
      }
    } else if (result.kind === "counted") {
      walking.count += result.count;
      walk.answered({ keys: [], slotsDone: walk.question?.slots.length ?? 0, after: "" });
    }
    this.#askNext(walking, now, effects);
  }

  #request(operation: Exclude<Operation, Walk> | SpecialOperation, now: Now): CallRequest {
    const { key } = operation;
    switch (operation.f) {
      case "get":
        return {
          kind: "get",
          key,
          want: operation.wantsVersion === true ? "entry" : "value",
          read: operation.read,
          readFrom: operation.readFrom,
          ...(operation.select && { select: operation.select }),
        };
      case "claim":
        return { kind: "claim", key, isEarly: operation.isEarly, waitMs: operation.waitMs };
      case "release": {
        const { claim, restMs } = operation;
        return { kind: "release", target: claim.address, key, version: claim.version, restMs };
      }
      case "keep": {
        const { value, claim, ttlMs } = operation;
        const metadata = { staleMs: 0, loadMs: 0, since: claim.version, tags: [this.#tagOf(key)] };
        const bytes = withMetadata(this.#encoder.encode(value), VALUE_FORMAT.text, metadata);
        const expiresAt = Math.ceil(this.#core.clusterWallMs(now.wallMs) + ttlMs);
        const { version: ifVersion } = claim;
        const put = { type: "put", value: bytes, format: VALUE_FORMAT.msgpack, expiresAt } as const;
        return { kind: "write", key, change: { ...put, condition: "version", ifVersion } };
      }
      case "write":
        return { kind: "write", key, change: operation.change, write: operation.write ?? "quorum" };
      case "lock":
        return lockRequest(key, operation.request, this.#hashes);
      case "commit":
        return { kind: "write", key, change: { type: "commit", items: this.#itemsOf(operation) } };
      case "invalidate": {
        const { version } = operation;
        const rules = { tags: [this.#tagOf(key).hash], prefixes: [] };
        return version === undefined
          ? { kind: "invalidateAll", ...rules }
          : { kind: "invalidateUpTo", ...rules, version };
      }
      case "invalidateMany": {
        const { tags, prefixes, version } = operation;
        const checksums = tags.map(({ text }) => tagChecksumOf(text));
        return { kind: "invalidateTags", tags: tags.map(({ hash }) => hash), checksums, prefixes, version };
      }
      case "delete":
        return { kind: "write", key, change: { type: "delete" }, write: operation.write };
      case "touch": {
        const change = { type: "touch", ttlMs: operation.ttlMs } as const;
        return { kind: "write", key, change, write: operation.write };
      }
      case "clear":
        return { kind: "clear", slots: allSlots() };
      case "increment":
        return {
          kind: "write",
          key,
          change: {
            type: "increment",
            by: operation.by,
            ttlMs: 0,
            ...(this.#pins(key) ? { isPinned: true } : {}),
          },
          write: operation.write,
        };
      case "set": {
        const { value, ttlMs, condition, write, ifVersion = 0 } = operation;

        return {
          kind: "write",
          key,
          change: { type: "set", ...this.#encode(key, value), ttlMs, condition, ifVersion },
          write,
        };
      }
    }
  }

  #itemsOf({ items, isWriting }: CommitOperation): readonly TransactionItem[] {
    return items.map(({ key, ifVersion, value }) => ({
      ...{ key, ifVersion, condition: ifVersion === 0 ? "absent" : "version", isRead: !isWriting },
      ...(value === undefined ? { value, format: VALUE_FORMAT.msgpack } : this.#encode(key, value)),
      expiresAt: 0,
    }));
  }

  #encode(key: string, text: string) {
    const encoded = { value: this.#encoder.encode(text), format: VALUE_FORMAT.text };
    return this.#pins(key) ? asPinned(encoded) : encoded;
  }

  #tagOf(key: string) {
    return { hash: this.#hashes.hash32(key), text: this.#encoder.encode(key) };
  }

  #settledLock(result: CallReply | CacheError): Settled {
    if (result instanceof CacheError) return this.#settled(result);
    return { ok: true, value: undefined, outcome: undefined, lock: answerIn(result) };
  }

  #settled(result: CallReply | CacheError): Settled {
    if (result instanceof CacheError) {
      const { code, message, applied } = result;
      return { ok: false, code, message, applied: applied ?? "maybe" };
    }
    if (result.kind === "got") {
      const value = result.found ? this.#decoder.decode(bareValue(result).value) : undefined;
      const bare = bareValue(result);
      const collection = collectionKindOf(bare) && { collection: Uint8Array.from(bare.value) };
      return { ok: true, value, outcome: undefined, version: result.version, ...collection };
    }
    if (result.kind === "claimed") {
      const { status, version, address } = result;
      return { ok: true, value: undefined, outcome: undefined, claim: { status, version, address } };
    }
    if (result.kind === "cleared") return { ok: true, value: undefined, outcome: true };
    if (result.kind === "written") return { ok: true, value: undefined, outcome: result.outcome };
    throw new Violation("settle", `a call ended with ${result.kind}`);
  }
}

/** Whether the get takes the usual batched path into the client core. */
function isSimple({ wantsVersion }: Extract<Operation, { f: "get" }>, call: number): boolean {
  return wantsVersion !== true && call % CALLS_PER_LONE_GET !== 0;
}

type Walk = Extract<Operation, { f: "scan" | "count" }>;

function isWalk(operation: Operation | SpecialOperation): operation is Walk {
  return operation.f === "scan" || operation.f === "count";
}
