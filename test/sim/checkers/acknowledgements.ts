// Durability checker: at the moment a node acknowledges a quorum write, enough of the key's replicas must
// hold that write or a newer one. This finds a lost write at its cause, long before a read would.
//
// The checker skips writes that it cannot assess: those during which the ring changed (even if only on the
// node that assigned the version) or a replica of the key crashed, those that every replica has already
// replaced, and values with a ttl once a replica's clock has been wrong.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import type { RingId } from "../../../src/base/ids.ts";
import type { Decide } from "../../../src/core/messages/replicas.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ClientRequest, WriteRequest } from "../../../src/core/messages/requests.ts";
import type { Entry, WriteMode } from "../../../src/core/messages/values.ts";
import type { ClientHandle } from "../../../src/core/state-machine.ts";
import type { EntryVersion } from "../../../src/core/store/entry.ts";
import type { NodeProcess } from "../world/node-process.ts";
import type { RingRegistry } from "./rings.ts";
import { Violation } from "./violation.ts";

/** Requests remembered per run; more means that requests are never answered. */
const REQUESTS_MAX = 100_000;

interface Watched {
  readonly request: WriteRequest;
  readonly ringId: RingId | "";
  /** When the first attempt reached a node. A retry may be answered with the result of that attempt. */
  readonly sinceMs: number;
}

/** The parts of the simulation that this checker reads. */
export interface AuditedWorld {
  excuses(name: string, applies: boolean): boolean;
  readonly nodes: ReadonlyMap<string, NodeProcess>;
  readonly rings: RingRegistry;
  readonly nowMs: number;
}

export class AcknowledgementAuditor {
  readonly #world: AuditedWorld;
  readonly #watched = new Map<string, Watched>();
  readonly #sinceMs = new Map<string, number>();
  /**
   * For each operation, a version that the replicas' entries may not reveal: the write was part of a batch,
   * or was later stored again under a new version.
   */
  readonly #unseen = new Map<string, EntryVersion>();
  /** The number of acknowledgements that were checked. */
  judgedTotal = 0;

  constructor(world: AuditedWorld) {
    this.#world = world;
  }

  request(node: NodeProcess, client: ClientHandle, request: ClientRequest): void {
    if (request.kind !== "write" || request.write === "async") return;
    if (this.#watched.size >= REQUESTS_MAX) this.#watched.clear();
    if (this.#sinceMs.size >= REQUESTS_MAX) this.#sinceMs.clear();
    const key = `${node.id} ${node.epoch} ${client} ${request.id}`;
    const operation = operationOf(request);
    const sinceMs = this.#sinceMs.get(operation) ?? this.#world.nowMs;
    this.#sinceMs.set(operation, sinceMs);
    this.#watched.set(key, { request, ringId: this.#ringOf(node), sinceMs });
  }

  decided({ entry, operations, basis, baseVersion, baseOrigin }: Decide): void {
    for (const operation of operations) this.#note(operationOf(operation), entry);
    if (basis === "again") this.#note(operationOf(entry), { version: baseVersion, origin: baseOrigin });
  }

  /** Records the operation's version, unless one is already recorded. */
  #note(operation: string, version: EntryVersion): void {
    if (this.#unseen.size >= REQUESTS_MAX) this.#unseen.clear();
    if (!this.#unseen.has(operation)) this.#unseen.set(operation, version);
  }

  reply(node: NodeProcess, client: ClientHandle, message: ClientReply): void {
    if (message.kind !== "written" && message.kind !== "failed") return;
    const key = `${node.id} ${node.epoch} ${client} ${message.id}`;
    const watched = this.#watched.get(key);
    this.#watched.delete(key);
    if (watched === undefined || message.kind === "failed") return;
    // A failed condition, or a delete of a missing key, need not have written anything.
    if (message.outcome !== false) this.#judge(node, watched);
  }

  #judge(node: NodeProcess, { request, ringId, sinceMs }: Watched): void {
    const world = this.#world;
    const replicas = world.rings.replicasOf(ringId, request.key).map((id) => world.nodes.get(id));
    if (replicas.length === 0 || this.#ringOf(node) !== ringId) return;
    const isDisturbed = replicas.some(
      (replica) => replica?.store === undefined || replica.startedAtMs >= sinceMs,
    );
    if (world.excuses("acknowledgement unchecked, replica down", isDisturbed)) return;
    // On a replica with a wrong clock, a value with a TTL may expire as soon as it is stored.
    const wasClockOff = replicas.some((replica) => replica!.loop.clock.wasOff);
    const mayHaveExpired = "ttlMs" in request.change && request.change.ttlMs > 0 && wasClockOff;
    const held = replicas.map((replica) => this.#heldBy(replica!, request.key));
    // If one write has several versions, the oldest is the acknowledged one. The others are abandoned or
    // later copies of it.
    const versions = held.filter((entry) => entry !== undefined && isWrittenBy(entry, request));
    const [own, ...others] = versions.filter((entry) => entry !== undefined);
    if (own === undefined || this.#hasOtherRing(own.origin, ringId)) return;
    const unseen = this.#unseen.get(operationOf(request)) ?? own;
    const oldest = [own, ...others].reduce(
      (least, entry) => (isAtLeast(entry, least) ? least : entry),
      unseen,
    );
    this.judgedTotal++;
    const isCleared = (node: NodeProcess) =>
      (node.store?.clearedVersion(slotOfKey(request.key)) ?? 0) >= oldest.version;
    const holders = held.filter(
      (entry, index) => (entry !== undefined && isAtLeast(entry, oldest)) || isCleared(replicas[index]!),
    ).length;
    const needed = copiesNeeded(request.write, replicas.length);
    // Beyond the quorum, a replica without a value needs no tombstone of a deleted or expired one. The next
    // write may already have replaced the tombstone on others.
    const isGone =
      holders >= copiesNeeded("quorum", held.length) &&
      held.every(
        (entry) => entry?.value === undefined || (isAtLeast(entry, oldest) && !isWrittenBy(entry, request)),
      );
    if (holders >= needed || world.excuses("too few tombstones, no value left", isGone)) return;
    if (!world.excuses("too few copies, wrong clock", mayHaveExpired)) {
      const where = replicas.map((replica, index) => `${replica!.id}:${held[index]?.version ?? "-"}`);
      throw new Violation(
        "acknowledged means stored",
        `${node.id} acknowledged ${request.change.type} of ${request.key} (op ${operationOf(request)}, attempt ${request.attempt}) held by ${holders} of ${needed} needed: ${where.join(" ")}`,
      );
    }
  }

  /** Returns the node's entry for the key. If two processes share the node's ID, returns the newer entry. */
  #heldBy(node: NodeProcess, key: string): Entry | undefined {
    const slot = slotOfKey(key);
    const entry = node.store?.peek(slot, key);
    const older = this.#world.nodes.get(`${node.id}-old`)?.store?.peek(slot, key);
    return older !== undefined && (entry === undefined || isAtLeast(older, entry)) ? older : entry;
  }

  /**
   * Whether the node that assigned the version has a different ring. The write may have been forwarded to it.
   */
  #hasOtherRing(origin: number, ringId: RingId | ""): boolean {
    const giver = [...this.#world.nodes.values()].find((node) => node.origin === origin);
    return giver !== undefined && this.#ringOf(giver) !== ringId;
  }

  #ringOf(node: NodeProcess): RingId | "" {
    return node.ringId;
  }
}

function operationOf({ opClient, opSeq }: Pick<WriteRequest, "opClient" | "opSeq">): string {
  return `${opClient}/${opSeq}`;
}

function copiesNeeded(write: WriteMode, replicas: number): number {
  return write === "all" ? replicas : write === "quorum" ? Math.floor(replicas / 2) + 1 : 1;
}

function isWrittenBy(entry: Entry | undefined, { opClient, opSeq }: WriteRequest): boolean {
  return entry !== undefined && entry.opClient === opClient && entry.opSeq === opSeq;
}

function isAtLeast(entry: EntryVersion, other: EntryVersion): boolean {
  return entry.version > other.version || (entry.version === other.version && entry.origin >= other.origin);
}
