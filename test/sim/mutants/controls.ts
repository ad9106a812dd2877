// Mutants: deliberately broken nodes and clients, which show that the checkers can detect bugs. Each wraps
// the real core, so the code under test needs no hooks.

import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { ClientCore } from "../../../src/client/core/client-core.ts";
import type { FollowReply } from "../../../src/core/messages/replies.ts";
import type { ClearRequest, ClientRequest, WriteRequest } from "../../../src/core/messages/requests.ts";
import type { NodeCoreOptions } from "../../../src/core/options.ts";
import { getReplyOf } from "../../../src/core/read/reads.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { isPrepared, isRecordKey } from "../../../src/core/store/entry.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { settledEntry } from "../../../src/core/store/write-intents.ts";
import type { ClientEffect, ClientInput, ClientMachine } from "../world/client-adapter.ts";
import type { NodeFactory, NodePorts } from "../world/node-process.ts";
import { createClientWith, createCoreClient, createDirectClient } from "../world/subjects.ts";
import type { ClientFactory, WorldOptions } from "../world/world.ts";
import { BUDGET_MUTANTS } from "./budget-mutants.ts";
import { COLLECTION_MUTANTS } from "./collection-mutants.ts";
import { COMPARISON_MUTANTS } from "./comparison-mutants.ts";
import { COPY_MUTANTS } from "./copy-mutants.ts";
import { HEAD_MUTANTS } from "./head-mutants.ts";
import { INVALIDATION_MUTANTS } from "./invalidation-mutants.ts";
import { JOURNAL_MUTANTS } from "./journal-mutants.ts";
import { LAYOUT_MUTANTS } from "./layout-mutants.ts";
import { LEASE_MUTANTS } from "./lease-mutants.ts";
import { PURGE_MUTANTS } from "./purge-mutants.ts";
import { RATE_LIMIT_MUTANTS } from "./rate-limit-mutants.ts";
import { RECOVERY_MUTANTS } from "./recovery-mutants.ts";
import { RETRY_MUTANTS } from "./retry-mutants.ts";
import { SETTINGS_MUTANTS } from "./settings-mutants.ts";
import { STEP_MUTANTS } from "./step-mutants.ts";
import { WATCH_MUTANTS } from "./watch-mutants.ts";
import { WrappedNode } from "./wrapped-node.ts";

export interface Control {
  readonly name: string;
  readonly title: string;
  readonly overrides: Partial<WorldOptions>;
  /** The scenario that must catch the mutant, and the invariants whose violation counts as catching it. */
  readonly scenario: string;
  readonly catches: readonly string[];
  /** @default 1 */
  readonly firstSeed?: number;
}

/** A broken node that acknowledges a set as soon as it arrives, before replicating it. */
class EarlyAcknowledger extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    const effects = super.step(input, now);
    if (input.kind !== "client" || input.request.kind !== "write" || input.request.change.type !== "set")
      return effects;
    const { client, request } = input;
    const isAnswered = effects.some(
      (effect) => effect.kind === "reply" && effect.message.kind !== "topology",
    );
    if (isAnswered) return effects;
    return [
      ...effects,
      { kind: "reply", client, message: { kind: "written", id: request.id, outcome: true } },
    ];
  }
}

/** A broken replica that always claims to be in sync, even directly after a restart. */
class HastyReplica extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input, now).map((effect): Effect => {
      if (effect.kind !== "send" || effect.path !== "peer") return effect;
      const { message } = effect;
      if (message.kind !== "readReply" && message.kind !== "replicated") return effect;
      return { ...effect, message: { ...message, isInSync: true } };
    });
  }
}

/** A broken replica that trusts its snapshot: it claims to be in sync, and copies nothing from the others. */
class StubbornReplica extends HastyReplica {
  override step(input: Input, now: Now): readonly Effect[] {
    const isCopy = input.kind === "peer" && input.message.kind === "pulledSlots";
    return super.step(isCopy ? withoutEntries(input) : input, now);
  }
}

/** A broken replica that copies no data before a ring change, and claims to be in sync directly after it. */
class UnpreparedNewcomer extends HastyReplica {
  readonly #preCopies = new Set<number>();

  override step(input: Input, now: Now): readonly Effect[] {
    const effects = super.step(this.#emptied(input), now);
    for (const effect of effects) {
      if (effect.kind !== "send" || effect.path !== "peer" || effect.message.kind !== "pull") continue;
      if (effect.message.isPreCopy) this.#preCopies.add(effect.message.id);
    }
    return effects;
  }

  #emptied(input: Input): Input {
    if (input.kind !== "peer" || input.message.kind !== "pulledSlots") return input;
    return this.#preCopies.delete(input.message.id) ? withoutEntries(input) : input;
  }
}

/**
 * A broken replica that discards the entries it copies from other replicas, but treats the copy as complete.
 */
class EmptyCopier extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(withoutEntries(input), now);
  }
}

/** Removes all entries from a reply to a slot copy request. */
function withoutEntries(input: Input): Input {
  if (input.kind !== "peer" || input.message.kind !== "pulledSlots") return input;
  const { message } = input;
  return { ...input, message: { ...message, records: new Uint8Array(0) } };
}

/** A broken Paxos acceptor that grants every ballot above its entry, and does not remember its promises. */
class PromiseBreaker extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "promise") return super.step(input, now);
    const ballot = input.message.version;
    const read = { ...input, message: { ...input.message, kind: "read" } } as const;
    return super.step(read, now).map((effect): Effect => {
      if (effect.kind !== "send" || effect.path !== "peer" || effect.message.kind !== "readReply")
        return effect;
      // Granting a lower ballot would trip the proposer's assertion before any checker saw a wrong result.
      const held = effect.message.entry?.version ?? 0;
      const refusedBy = ballot > held ? 0 : held;
      const promised = { kind: "promised", refusedBy, floor: 0, operations: [], others: [] } as const;
      const marks = { isPlain: false, wasAboveHeld: false };
      return { ...effect, message: { ...effect.message, ...promised, ...marks } };
    });
  }
}

/** A broken node that assumes that silent nodes do not exist, and founds a cluster without them. */
class HastyFounder extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "looked") return super.step(input, now);
    return super.step({ ...input, sights: input.sights.map((sight) => ({ ...sight, isWhole: true })) }, now);
  }
}

/** A broken node that keeps serving quorum operations however long it has been cut off from the cluster. */
class Tenacious extends WrappedNode {
  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    const membership = { ...options.membership, leaseMs: Number.MAX_SAFE_INTEGER };
    super({ ...options, membership }, ports, now);
  }
}

/** A longer gap between two steps means that the machine was suspended: timers fire far more often. */
const AWAKE_MS_MAX = 1_000;

/** A broken node that does not notice a suspension, because it uses only a clock that stops meanwhile. */
class Sleepwalker extends WrappedNode {
  readonly #wallOffsetMs: number;
  #lastMs: number;
  #sleptMs = 0;

  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    super(options, ports, now);
    this.#wallOffsetMs = now.wallMs - now.monoMs;
    this.#lastMs = now.monoMs;
  }

  override deadline(): number {
    // Add a little, so that rounding cannot schedule the tick just before the deadline.
    return super.deadline() + this.#sleptMs + 0.001;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    const gapMs = now.monoMs - this.#lastMs;
    this.#lastMs = now.monoMs;
    if (gapMs > AWAKE_MS_MAX) this.#sleptMs += gapMs;
    const monoMs = now.monoMs - this.#sleptMs;
    const felt: Input = input.kind === "stall" ? { kind: "tick" } : input;
    return super.step(felt, { monoMs, wallMs: monoMs + this.#wallOffsetMs });
  }
}

/** A broken replica that answers "stored" when it has rejected a write as older than its own entry. */
class YesSayer extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input, now).map((effect): Effect => {
      if (effect.kind !== "send" || effect.message.kind !== "replicated" || effect.path !== "peer")
        return effect;
      if (effect.message.status !== "newer") return effect;
      return { ...effect, message: { ...effect.message, status: "stored" } };
    });
  }
}

/** A broken coordinator that acknowledges a quorum write once it has stored it locally (a sloppy quorum). */
class SloppyCoordinator extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "client" || input.request.kind !== "write") return super.step(input, now);
    return super.step({ ...input, request: { ...input.request, write: "async" } }, now);
  }
}

/** A broken node that drops transaction commit records, so that a transaction can be decided twice. */
class Redecider extends WrappedNode {
  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    const { store } = ports;
    const merge: Store["merge"] = (slot, entry, ...rest) =>
      isRecordKey(entry.key) ? { status: "stored" } : store.merge(slot, entry, ...rest);
    const forgetful = new Proxy(store, {
      get(_, name) {
        const member: unknown = name === "merge" ? merge : Reflect.get(store, name, store);
        return typeof member === "function" ? member.bind(store) : member;
      },
    });
    super(options, { ...ports, store: forgetful }, now);
  }
}

/** A broken replica that returns prepared transaction writes as if they were committed. */
class HastyTeller extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input, now).map((effect): Effect => {
      if (effect.kind !== "send" || effect.path !== "peer" || effect.message.kind !== "readReply")
        return effect;
      const { entry } = effect.message;
      if (entry === undefined || !isPrepared(entry)) return effect;
      return { ...effect, message: { ...effect.message, entry: settledEntry(entry, "committed") } };
    });
  }
}

/** A broken node that stores a loaded value even if the key was written or deleted during the load. */
class GreedyKeeper extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind === "client") return super.step({ ...input, request: withoutVersion(input.request) }, now);
    if (input.kind !== "clientBatch") return super.step(input, now);
    return super.step({ ...input, requests: input.requests.map(withoutVersion) }, now);
  }
}

function withoutVersion(request: ClientRequest): ClientRequest {
  if (request.kind !== "write" || request.change.type !== "put") return request;
  return { ...request, change: { ...request.change, condition: "none", ifVersion: 0 } };
}

/** A broken node that applies new invalidations, but ignores those from before it joined or restarted. */
class UninformedNewcomer extends WrappedNode {
  /** The nodes that have begun an invalidation. Its first message is a query that names no tag or prefix. */
  readonly #invalidating = new Set<string>();

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "invalidateRules") return super.step(input, now);
    const { message, from } = input;
    const isQuestion = message.tags.length === 0 && message.prefixes.length === 0;
    if (isQuestion) this.#invalidating.add(from);
    if (isQuestion || this.#invalidating.delete(from)) return super.step(input, now);
    return super.step({ ...input, message: { ...message, tags: [], prefixes: [], taggedVersion: 0 } }, now);
  }
}

/** Returns a broken node that overrides these fields in its replies to near cache invalidation polls. */
const tellerOf = (said: Partial<FollowReply>) =>
  class extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      return super.step(input, now).map((effect): Effect => {
        if (effect.kind !== "reply" || effect.message.kind !== "followed") return effect;
        return { ...effect, message: { ...effect.message, ...said } };
      });
    }
  };

/** Disguises a retry as a new operation: a new sequence number, attempt 1, and no deadline. */
function withoutOperationIds<R extends WriteRequest | ClearRequest>(message: R, fresh: number): R {
  return { ...message, opSeq: fresh, attempt: 1, notAfter: 0 };
}

/** A broken client that gives each retry of one kind of operation a new ID, which defeats deduplication. */
class ForgetfulClient implements ClientMachine {
  readonly #core: ClientMachine;
  readonly #kind: "write" | "clear";
  /** Starts far above the sequence numbers that the client assigns. */
  #fresh = 1e9;

  constructor(core: ClientMachine, kind: "write" | "clear") {
    this.#core = core;
    this.#kind = kind;
  }

  deadline(): number {
    return this.#core.deadline();
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    return this.#core.step(input, now).map((effect): ClientEffect => {
      if (effect.kind !== "send" || effect.message.kind !== this.#kind) return effect;
      const { message } = effect;
      if (message.kind !== "write" && message.kind !== "clear") return effect;
      return { ...effect, message: withoutOperationIds(message, this.#fresh++) };
    });
  }
}

/** A broken client that treats a set as complete once any two replicas have it, even without the first. */
class HastyWriter implements ClientMachine {
  readonly #core: ClientMachine;
  /** By request ID: the replicas to which the write was sent, and those that have stored it. */
  readonly #sent = new Map<number, { readonly to: string[]; readonly storedBy: Set<string> }>();

  constructor(core: ClientMachine) {
    this.#core = core;
  }

  deadline(): number {
    return this.#core.deadline();
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    const effects = [...this.#core.step(input, now)];
    for (const effect of effects) {
      if (effect.kind !== "send" || effect.message.kind !== "replicate") continue;
      const { id } = effect.message;
      const sent = this.#sent.get(id) ?? { to: [], storedBy: new Set<string>() };
      sent.to.push(effect.address);
      this.#sent.set(id, sent);
    }
    if (input.kind !== "message" || input.message.kind !== "replicated") return effects;
    const { address, message } = input;
    const sent = this.#sent.get(message.id);
    if (sent === undefined || message.status !== "stored") return effects;
    if (sent.storedBy.add(address).size !== 2) return effects;
    const silent = sent.to.filter((each) => !sent.storedBy.has(each));
    const forged = silent.map((each) => this.step({ kind: "message", address: each, message }, now));
    return [...effects, ...forged.flat()];
  }
}

/** The offset between the two operation counters of {@link TwoMindedClient}. */
const AHEAD = 5;

class AlwaysNearestCore extends ClientCore {
  override step(...[input, now]: Parameters<ClientCore["step"]>): ReturnType<ClientCore["step"]> {
    this.recentWrites.includes = () => false;
    return super.step(input, now);
  }
}

/** A broken client that uses one operation counter for direct writes to replicas and another for the rest. */
class TwoMindedClient implements ClientMachine {
  readonly #core: ClientMachine;

  constructor(core: ClientMachine) {
    this.#core = core;
  }

  deadline(): number {
    return this.#core.deadline();
  }

  step(input: ClientInput, now: Now): readonly ClientEffect[] {
    return this.#core.step(input, now).map((effect): ClientEffect => {
      if (effect.kind !== "send" || effect.message.kind !== "replicate") return effect;
      const { message } = effect;
      const { entry } = message;
      return { ...effect, message: { ...message, entry: { ...entry, opSeq: entry.opSeq + AHEAD } } };
    });
  }
}

/** A broken replica that assumes that a write sent directly by a client has reached all replicas. */
class Trusting extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    const effects = super.step(input, now);
    if (input.kind !== "client" || input.request.kind !== "replicate") return effects;
    const request = {
      kind: "confirm",
      id: 0,
      upTo: Number.MAX_SAFE_INTEGER,
      lacking: [],
      namedBefore: 0,
    } as const;
    const more = super.step({ kind: "client", client: input.client, request }, now);
    return [...effects, ...more.filter((effect) => effect.kind !== "reply")];
  }
}

const createForgetful =
  (kind: "write" | "clear"): ClientFactory =>
  (spec) =>
    new ForgetfulClient(createCoreClient(spec), kind);
const createWith =
  (Variant: typeof WrappedNode): NodeFactory =>
  (options, ports, now) =>
    new Variant(options, ports, now);

/** The invariants that can fail when new replicas serve requests before they have copied their slots. */
const RING_CATCHES = [
  "acknowledged means stored",
  "no acknowledged write lost",
  "linearizable",
  "increment lost",
  "present keys are found",
  "applied once",
  "convergence",
];

/** A broken node that answers default reads with what it found at the first read of that second. */
const createCachingReader: NodeFactory = (options, ports, startedAt) =>
  new (class extends WrappedNode {
    readonly #found = new Map<string, ReturnType<typeof ports.store.get>>();

    override step(input: Input, now: Now): readonly Effect[] {
      if (input.kind !== "client" || input.request.kind !== "get" || input.request.read !== "one")
        return super.step(input, now);
      const { id, key, want } = input.request;
      const name = `${Math.floor(now.monoMs / 1_000)} ${key}`;
      const entry = this.#found.get(name) ?? ports.store.get(slotOfKey(key), key, now.wallMs);
      this.#found.set(name, entry);
      return [{ kind: "reply", client: input.client, message: getReplyOf(id, want, entry?.value && entry) }];
    }
  })(options, ports, startedAt);

export const CONTROLS: readonly Control[] = [
  {
    name: "cached-reads",
    title: "a node answers default reads with values up to a second old",
    overrides: { createNode: createCachingReader, hasDefaultReaders: true, hasNearReaders: false },
    scenario: "ring-changes",
    catches: ["default reads are current"],
  },
  {
    name: "early-ack",
    title: "a write is acknowledged before it is replicated",
    overrides: { createNode: createWith(EarlyAcknowledger) },
    scenario: "crash",
    catches: ["acknowledged means stored", "no acknowledged write lost", "linearizable", "increment lost"],
  },
  {
    name: "sloppy-quorum",
    title: "hints count towards a quorum",
    overrides: { createNode: createWith(SloppyCoordinator) },
    scenario: "partition",
    catches: [
      "acknowledged means stored",
      "a minority acknowledges nothing",
      "no acknowledged write lost",
      "linearizable",
    ],
  },
  {
    name: "hasty-replica",
    title: "a restarted node's answers count at once",
    overrides: { createNode: createWith(HastyReplica) },
    scenario: "behind",
    catches: ["acknowledged means stored", "no acknowledged write lost", "linearizable", "increment lost"],
  },
  {
    name: "hasty-copies",
    title: "what was loaded from a snapshot counts at once, whatever the others hold",
    overrides: { createNode: createWith(StubbornReplica) },
    scenario: "warm",
    // Earlier seeds detect this mutant only as replicas that never converge.
    firstSeed: 3,
    catches: ["acknowledged means stored", "no acknowledged write lost", "linearizable", "increment lost"],
  },
  {
    name: "no-operation-ids",
    title: "a retry cannot be told from a new write",
    overrides: { createClient: createForgetful("write") },
    scenario: "pause",
    catches: ["applied once", "no acknowledged write lost", "linearizable"],
  },
  {
    name: "no-clear-ids",
    title: "a repeated clear cannot be told from a new one",
    overrides: { createClient: createForgetful("clear") },
    scenario: "clearing",
    catches: ["no acknowledged write lost", "linearizable"],
  },
  {
    name: "any-two",
    title: "a client takes a write for done that the key's first replica has not got",
    overrides: {
      createClient: (spec) => new HastyWriter(createDirectClient(spec)),
      // Vary the delays. Otherwise the first replica gets the write before any read can reach it.
      network: { tailChance: 0.3 },
    },
    scenario: "calm",
    catches: ["no acknowledged write lost"],
  },
  {
    name: "unseen-own-writes",
    title: "a client reads a key from the nearest replica just after writing it",
    overrides: { createClient: createClientWith({}, AlwaysNearestCore) },
    scenario: "nearest",
    catches: ["a client reads its own writes"],
  },
  {
    name: "two-sequences",
    title: "a client numbers the writes that it coordinates itself apart from the others",
    overrides: { createClient: (spec) => new TwoMindedClient(createDirectClient(spec)) },
    scenario: "calm",
    catches: ["applied once", "increment lost", "linearizable", "no acknowledged write lost"],
  },
  {
    name: "trusting",
    title: "nobody sees to what a client has sent to some replicas before it died",
    overrides: { createNode: createWith(Trusting) },
    scenario: "deaths",
    catches: ["convergence"],
  },
  {
    name: "no-refusal",
    title: "a replica says that it stored what it refused as older",
    overrides: { createNode: createWith(YesSayer) },
    scenario: "pause",
    catches: ["acknowledged means stored", "no acknowledged write lost", "linearizable", "increment lost"],
  },
  {
    name: "no-barrier",
    title: "the ring changes before anything was copied, and newcomers count for their slots at once",
    overrides: { createNode: createWith(UnpreparedNewcomer) },
    scenario: "ring-changes",
    catches: RING_CATCHES,
  },
  {
    name: "no-promise",
    title: "a replica forgets at once what it has promised",
    overrides: { createNode: createWith(PromiseBreaker) },
    scenario: "slow-rounds",
    catches: ["changes are linearizable", "increment lost"],
  },
  {
    name: "no-lease",
    title: "a node that is cut off goes on with quorum operations for as long as it finds quorums",
    overrides: { createNode: createWith(Tenacious) },
    scenario: "evicted-pair",
    catches: ["no acknowledged write lost", "linearizable"],
  },
  {
    name: "no-waking",
    title: "a node whose machine slept takes no time for having passed",
    overrides: { createNode: createWith(Sleepwalker) },
    scenario: "asleep",
    catches: ["no acknowledged write lost", "linearizable"],
  },
  {
    name: "hasty-founder",
    title: "a node founds a cluster although somebody whom it is to join does not answer",
    overrides: { createNode: createWith(HastyFounder) },
    scenario: "formation",
    catches: ["never two clusters"],
  },
  {
    name: "greedy-keeper",
    title: "what was loaded is kept although something newer has come",
    overrides: { createNode: createWith(GreedyKeeper) },
    scenario: "loading",
    catches: ["no load over what is newer"],
  },
  {
    name: "no-news",
    title: "a node that joins or comes back is not told what was invalidated",
    overrides: { createNode: createWith(UninformedNewcomer) },
    scenario: "missed-invalidations",
    catches: ["an invalidated entry never returns"],
    firstSeed: 3,
  },
  {
    name: "silent-teller",
    title: "a node does not tell those who keep its values near that they have changed",
    overrides: { createNode: createWith(tellerOf({ changed: [] })), hasNearReaders: true },
    scenario: "one-way",
    catches: ["near values are as young as promised"],
  },
  {
    name: "sure-teller",
    title: "a node that is cut off vouches for values that others have changed",
    overrides: { createNode: createWith(tellerOf({ ageMs: 0 })), hasNearReaders: true },
    scenario: "partition",
    catches: ["near values are as young as promised"],
  },
  {
    name: "near-for-ever",
    title: "a client goes on with what it has read near when it hears nothing of the node",
    overrides: { nearStaleMs: 60_000, hasNearReaders: true },
    scenario: "partition",
    catches: ["near values are as young as promised", "near values never go back"],
  },
  {
    name: "two-decisions",
    title: "a transaction is decided more than once: nobody keeps the record of it",
    overrides: { createNode: createWith(Redecider) },
    scenario: "transfers",
    catches: ["transactions are strictly serializable"],
  },
  {
    name: "hasty-teller",
    title: "what is prepared for a transaction is read as if it were done",
    overrides: { createNode: createWith(HastyTeller) },
    scenario: "transfers",
    catches: ["transactions are strictly serializable"],
    // Earlier seeds detect this mutant only as replicas that never converge.
    firstSeed: 2,
  },
  {
    name: "wall-clock-locks",
    title: "the lease of a lock is measured with wall clocks, which somebody sets now and then",
    overrides: { lockClock: ({ wallMs }) => wallMs },
    scenario: "locks",
    // A caller whose clock was set back also accepts a grant that arrives after its lease.
    catches: ["a lock has one holder", "storage takes what the holder writes", "tokens of a lock rise"],
  },
  {
    name: "empty-copies",
    title: "newcomers count without having what they were to copy",
    overrides: { createNode: createWith(EmptyCopier) },
    scenario: "ring-changes",
    catches: RING_CATCHES,
  },
  ...BUDGET_MUTANTS,
  ...COLLECTION_MUTANTS,
  ...RATE_LIMIT_MUTANTS,
  ...COMPARISON_MUTANTS,
  ...JOURNAL_MUTANTS,
  ...COPY_MUTANTS,
  ...HEAD_MUTANTS,
  ...LAYOUT_MUTANTS,
  ...LEASE_MUTANTS,
  ...INVALIDATION_MUTANTS,
  ...PURGE_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...RETRY_MUTANTS,
  ...SETTINGS_MUTANTS,
  ...STEP_MUTANTS,
  ...WATCH_MUTANTS,
];

/** Returns the mutant with this name. @throws {Error} listing the valid names, if there is none */
export function controlNamed(name: string): Control {
  const control = CONTROLS.find((each) => each.name === name);
  if (control === undefined)
    throw new Error(`No control ${name}; there are ${CONTROLS.map((each) => each.name).join(", ")}`);
  return control;
}
