// Mutants: deliberately broken nodes and clients, which show that the checkers can detect bugs. Each wraps
// the real core, so the code under test needs no hooks.

import { ClientCore } from "../../src/client/client-core.ts";
import { EXACT } from "../../src/core/capabilities.ts";
import type { FollowReply } from "../../src/core/messages/replies.ts";
import type { ClearRequest, ClientRequest, WriteRequest } from "../../src/core/messages/requests.ts";
import type { NodeCoreOptions } from "../../src/core/options.ts";
import { settledEntry } from "../../src/core/replica/write-intents.ts";
import type { Effect, Input, Now } from "../../src/core/state-machine.ts";
import { isPrepared, isRecordKey } from "../../src/core/store/entry.ts";
import type { Store } from "../../src/core/store/store.ts";
import type { ClientEffect, ClientInput, ClientMachine } from "./client-adapter.ts";
import { COLLECTION_MUTANTS } from "./collection-mutants.ts";
import type { NodeFactory, NodePorts } from "./node-process.ts";
import { PURGE_MUTANTS } from "./purge-mutants.ts";
import { RECOVERY_MUTANTS } from "./recovery-mutants.ts";
import { createClientWith, createCoreClient, createDirectClient } from "./subjects.ts";
import { WATCH_MUTANTS } from "./watch-mutants.ts";
import type { ClientFactory, WorldOptions } from "./world.ts";
import { WrappedNode } from "./wrapped-node.ts";

export interface Control {
  readonly name: string;
  readonly title: string;
  readonly overrides: Partial<WorldOptions>;
  /** The scenario in which it must be caught, and the invariants that may catch it. */
  readonly scenario: string;
  readonly catches: readonly string[];
  /** @default 1 */
  readonly firstSeed?: number;
}

/** Says `written` as soon as a set arrives, before anything was replicated. */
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

/** Claims that its answers count, whatever the core says: a restarted node is believed at once. */
class HastyReplica extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input, now).map((effect): Effect => {
      if (effect.kind !== "send" || effect.path !== "peer") return effect;
      const { message } = effect;
      if (message.kind !== "readReply" && message.kind !== "replicated") return effect;
      return { ...effect, message: { ...message, counts: true } };
    });
  }
}

/** Takes what it has loaded for the truth: it counts at once, and learns nothing from the others. */
class StubbornReplica extends HastyReplica {
  override step(input: Input, now: Now): readonly Effect[] {
    const isCopy = input.kind === "peer" && input.message.kind === "pulled";
    return super.step(isCopy ? withoutEntries(input) : input, now);
  }
}

/**
 * Copies nothing before the ring changes, and counts at once when it has: a change without rehearsal and
 * without a barrier.
 */
class UnpreparedNewcomer extends HastyReplica {
  readonly #preCopies = new Set<number>();

  override step(input: Input, now: Now): readonly Effect[] {
    const effects = super.step(this.#emptied(input), now);
    for (const effect of effects) {
      if (effect.kind !== "send" || effect.path !== "peer" || effect.message.kind !== "pull") continue;
      if (effect.message.isRehearsal) this.#preCopies.add(effect.message.id);
    }
    return effects;
  }

  #emptied(input: Input): Input {
    if (input.kind !== "peer" || input.message.kind !== "pulled") return input;
    return this.#preCopies.delete(input.message.id) ? withoutEntries(input) : input;
  }
}

/**
 * Takes a slot for copied when its source has answered, and keeps nothing of the answer: it counts with what
 * it happens to hold.
 */
class EmptyCopier extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(withoutEntries(input), now);
  }
}

/** A copy as if its source had held nothing. */
function withoutEntries(input: Input): Input {
  if (input.kind !== "peer" || input.message.kind !== "pulled") return input;
  const { message } = input;
  return { ...input, message: { ...message, entries: [] } };
}

/** Promises whatever it is asked to, and does not remember it. */
class PromiseBreaker extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "promise") return super.step(input, now);
    const read = { ...input, message: { ...input.message, kind: "read" } } as const;
    return super.step(read, now).map((effect): Effect => {
      if (effect.kind !== "send" || effect.path !== "peer" || effect.message.kind !== "readReply")
        return effect;
      const promised = { kind: "promised", refusedBy: 0, floor: 0, operations: [], others: [] } as const;
      const marks = { isPlain: false, wasAboveHeld: false };
      return { ...effect, message: { ...effect.message, ...promised, ...marks } };
    });
  }
}

/** Takes whoever does not answer for not there, and founds a cluster without them. */
class HastyFounder extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "looked") return super.step(input, now);
    return super.step({ ...input, sights: input.sights.map((sight) => ({ ...sight, isWhole: true })) }, now);
  }
}

/** Runs each retry as a new write while a peer lacks Paxos. In a cluster of current nodes it is correct. */
class NoPaxosRepeater extends WrappedNode {
  readonly #withoutPaxos = new Set<string>();

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind === "link" && input.isUp) {
      const { member, capabilities = "all" } = input;
      if (capabilities === "all" || capabilities.includes(EXACT)) this.#withoutPaxos.delete(member);
      else this.#withoutPaxos.add(member);
    }
    if (input.kind !== "client" || this.#withoutPaxos.size === 0) return super.step(input, now);
    const { request } = input;
    if (request.kind !== "write" || request.attempt === 1) return super.step(input, now);
    // Far from the numbers that the client itself gives.
    const fresh = request.attempt * 1e6 + request.opSeq;
    return super.step({ ...input, request: withoutOperationIds(request, fresh) }, now);
  }
}

/** Goes on with quorum operations however long it has been out of touch. */
class Tenacious extends WrappedNode {
  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    const membership = { ...options.membership, leaseMs: Number.MAX_SAFE_INTEGER };
    super({ ...options, membership }, ports, now);
  }
}

/** More than this between two steps is sleep: upkeep is far more frequent. */
const AWAKE_MS_MAX = 1_000;

/** Goes by clocks that stand still while its machine sleeps, and looks at no other. */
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
    // Rounding must not put it before the instant at which it has come.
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

/** Says that it stored what it refused as older: order by clocks without the rule that makes it safe. */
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

/** Acknowledges what it stored itself and keeps hints for: a sloppy quorum. */
class SloppyCoordinator extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "client" || input.request.kind !== "write") return super.step(input, now);
    return super.step({ ...input, request: { ...input.request, write: "async" } }, now);
  }
}

/** Says that it keeps the records of transactions, and does not: whoever asks decides anew. */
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

/** Tells of what is prepared as if it were done. */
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

/** Keeps what was loaded whatever has come since the load began. */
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

/** Is told what is invalidated while it is there, and takes no notice of what was before. */
class UninformedNewcomer extends WrappedNode {
  /** Who is invalidating something: they ask first how new everything is. */
  readonly #invalidating = new Set<string>();

  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "invalidate") return super.step(input, now);
    const { message, from } = input;
    const isQuestion = message.tags.length === 0 && message.prefixes.length === 0;
    if (isQuestion) this.#invalidating.add(from);
    if (isQuestion || this.#invalidating.delete(from)) return super.step(input, now);
    return super.step({ ...input, message: { ...message, tags: [], prefixes: [], taggedVersion: 0 } }, now);
  }
}

/** Always says this of the changes that it is asked about. */
const tellerOf = (said: Partial<FollowReply>) =>
  class extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      return super.step(input, now).map((effect): Effect => {
        if (effect.kind !== "reply" || effect.message.kind !== "followed") return effect;
        return { ...effect, message: { ...effect.message, ...said } };
      });
    }
  };

/** A try as an operation of its own, without the instant after which it must not start. */
function withoutOperationIds<R extends WriteRequest | ClearRequest>(message: R, fresh: number): R {
  return { ...message, opSeq: fresh, attempt: 1, notAfter: 0 };
}

/** Gives every attempt at one kind of operation a number of its own: nodes cannot recognise a retry. */
class ForgetfulClient implements ClientMachine {
  readonly #core: ClientMachine;
  readonly #kind: "write" | "clear";
  /** Far from the numbers that the client itself gives. */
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

/** Takes a set for done as soon as any two replicas have it. */
class HastyWriter implements ClientMachine {
  readonly #core: ClientMachine;
  /** By the number of the request: whom it was sent to, and who has stored it. */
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

/** How far a client that counts in two ways is ahead with one of them. */
const AHEAD = 5;

class AlwaysNearestCore extends ClientCore {
  override step(...[input, now]: Parameters<ClientCore["step"]>): ReturnType<ClientCore["step"]> {
    this.recentWrites.includes = () => false;
    return super.step(input, now);
  }
}

/** Numbers the sets that it sends to replicas itself apart from all other writes. */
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

/** Takes what a client has sent to it for known to the others. */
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

/** What a change of the ring without its barrier breaks. */
const RING_CATCHES = [
  "acknowledged means stored",
  "no acknowledged write lost",
  "linearizable",
  "increment lost",
  "present keys are found",
  "applied once",
  "convergence",
];

export const CONTROLS: readonly Control[] = [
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
    // Before, it shows only as replicas that stay different.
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
      // Where frames take about the same time, the first replica has it before anybody can ask.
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
    scenario: "changes",
    catches: ["changes are linearizable"],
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
    // What was invalidated is still there when a replica that knows of it has ended, and come back.
    overrides: { createNode: createWith(UninformedNewcomer), loadedMsMax: 60_000 },
    scenario: "loading",
    catches: ["no load over what is newer"],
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
    scenario: "one-way",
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
    // Before, it shows only as replicas that stay different.
    firstSeed: 2,
  },
  {
    name: "wall-clock-locks",
    title: "the lease of a lock is measured with wall clocks, which somebody sets now and then",
    overrides: { lockClock: ({ wallMs }) => wallMs },
    scenario: "locks",
    catches: ["a lock has one holder", "storage takes what the holder writes"],
  },
  {
    name: "empty-copies",
    title: "newcomers count without having what they were to copy",
    overrides: { createNode: createWith(EmptyCopier) },
    scenario: "ring-changes",
    catches: RING_CATCHES,
  },
  {
    name: "no-paxos-repeats",
    title: "the write engine without Paxos does not deduplicate retries",
    overrides: { createNode: createWith(NoPaxosRepeater) },
    scenario: "mixed-versions",
    catches: ["applied once", "no acknowledged write lost", "linearizable"],
  },
  ...COLLECTION_MUTANTS,
  ...PURGE_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...WATCH_MUTANTS,
];

/** @throws {Error} naming the controls there are */
export function controlNamed(name: string): Control {
  const control = CONTROLS.find((each) => each.name === name);
  if (control === undefined)
    throw new Error(`No control ${name}; there are ${CONTROLS.map((each) => each.name).join(", ")}`);
  return control;
}
