// A search over the orders of events around one host. It runs the product's state machine in a model of the
// node, the users and a successor, and checks each effect against what the model knows to be true. From every
// state it also lets the faults end, and checks that the host comes to rest with what its users want.

import type { stepHost } from "../../../src/hosting/machine/host-machine.ts";
import {
  type Copy,
  type Ending,
  type HostEffect,
  type HostInput,
  type HostState,
  type Newcomer,
  newHostState,
} from "../../../src/hosting/machine/host-state.ts";

export const RULES = {
  lastCopy: "entries are given up only when something else holds them",
  memory: "a restart needs no memory that is not there",
  check: "options that the cluster refuses do not replace a member",
  turns: "a member restarts only in its turn, when that is safe",
  lastProcess: "the last process exits only when the node is safe to kill",
  locks: "a new node withholds the locks of a surviving process",
  progress: "every user is served or released, and its options take effect",
  driver: "the driver can perform every effect",
} as const;

/** The manual's figures, which the model does not take from the product. */
const [LINGER_MS, SAFETY_MS] = [10_000, 20_000];

/** The kinds of users, by how they differ from the first process. */
const CAST = {
  app: {},
  restarted: {},
  thread: { process: "app", isMainThread: false },
  child: { ancestors: ["app"] },
  otherService: { isOutside: true },
  survivor: {},
  release: { configuration: { version: "next" } },
  option: { configuration: { read: "quorum" } },
  refused: { configuration: { replicas: "2" } },
  redis: { configuration: { redis: "6379" } },
} satisfies Record<string, Partial<Newcomer>>;

export interface Setup {
  readonly node: "local" | "data" | "alone" | "member";
  /** Each attaches at most once. */
  readonly cast: readonly (keyof typeof CAST)[];
  readonly isFull?: boolean;
  readonly isInService?: boolean;
}

interface World {
  readonly host: HostState;
  nowMs: number;
  node: "off" | "starting" | "ready" | "stopping";
  /** What the entries would be without this host. */
  copy: Copy;
  users: ("unborn" | "waiting" | "served" | "closing" | "watching" | "exiting" | "gone")[];
  /** When a user was last connected. */
  usedMs: number;
  isSignalled: boolean;
  successor: "none" | "starting" | "waiting" | "loading" | "done";
  starter: number;
  /** The user that started the successor. If two are starting, the earlier one. */
  parent: number;
  turn: "none" | "asked" | "held";
  /** When the safety check was first asked for; `-Infinity` after a positive answer. */
  safetyMs: number | undefined;
  mayDoubleLocks: boolean;
}

type Event = readonly [name: string, run: (model: Model) => void];

class Violation extends Error {}

function check(isTrue: boolean, rule: string): void {
  if (!isTrue) throw new Violation(rule);
}

/** Tries every order of up to `depth` events. Returns the number of states, or the shortest violation. */
export function search(step: typeof stepHost, setup: Setup, depth: number): number | string {
  const seen = new Set<string>();
  let level = [{ model: new Model(step, setup), trail: "" }];
  for (let count = 0; count < depth; count++) {
    const next: typeof level = [];
    for (const before of level)
      for (const [name, run] of [...before.model.progress(), ...before.model.disturbances()]) {
        const [model, trail] = [before.model.clone(), `${before.trail}, ${name}`];
        try {
          run(model);
          if (model.isOver || seen.size === seen.add(model.key()).size) continue;
          model.clone().settle();
        } catch (error) {
          if (error instanceof Violation) return `${error.message}: ${trail.slice(2)}`;
          throw error;
        }
        next.push({ model, trail });
      }
    level = next;
  }
  return seen.size;
}

class Model {
  readonly #step: typeof stepHost;
  readonly #setup: Setup;
  readonly #world: World;

  constructor(step: typeof stepHost, setup: Setup, world?: World) {
    this.#step = step;
    this.#setup = setup;
    this.#world = world ?? {
      host: newHostState(this.#newcomer(0).configuration, 0),
      users: setup.cast.map(() => "unborn"),
      ...{ nowMs: 0, node: "off", copy: "spare", usedMs: 0, isSignalled: false, mayDoubleLocks: false },
      ...{ successor: "none", starter: -1, parent: -1, turn: "none", safetyMs: undefined },
    };
  }

  get isOver(): boolean {
    return this.#world.host.phase === "ended";
  }

  clone(): Model {
    const { host, users } = this.#world;
    const parts = {
      users: host.users.map((user) => ({ ...user })),
      change: host.change && { ...host.change },
      survived: [...host.survived],
    };
    return new Model(this.#step, this.#setup, {
      ...this.#world,
      users: [...users],
      host: { ...host, ...parts },
    });
  }

  /** Equal for states that differ only in the time at which they arose. */
  key(): string {
    const { host, nowMs, usedMs, safetyMs, ...rest } = this.#world;
    const age = (ms = Number.NaN): number => Math.min(SAFETY_MS, nowMs - ms);
    const users = host.users.map(({ id, status, isServed }) => [id, status, isServed]);
    const change = host.change && { ...host.change, dueMs: age(host.change.dueMs) };
    return JSON.stringify([
      rest,
      age(usedMs),
      age(safetyMs),
      { ...host, users, change, leftMs: age(host.leftMs) },
    ]);
  }

  /** What happens by itself if nothing fails. Time passes last. */
  progress(): Event[] {
    const { node, turn, successor, safetyMs, starter } = this.#world;
    const isRefused = this.#setup.cast[starter] === "refused";
    const saved = ({ data: "saved", member: "spare", local: "last", alone: "last" } as const)[
      this.#setup.node
    ];
    const events: (Event | false)[] = [
      node === "starting" && ["ready", (it) => it.#feed({ kind: "tick" }, { node: "ready", copy: "last" })],
      node === "stopping" && ["stopped", (it) => it.#stopped(saved, false)],
      turn === "asked" &&
        isRefused && ["refusal", (it) => it.#feed({ kind: "declined", user: starter }, { turn: "none" })],
      turn === "asked" &&
        !isRefused && ["turn", (it) => it.#feed({ kind: "turnTaken", user: starter }, { turn: "held" })],
      successor === "starting" && [
        "successor arrives",
        (it) =>
          it.#feed(
            { kind: "successorArrived", configuration: it.#newcomer(it.#world.parent).configuration },
            { successor: "waiting" },
          ),
      ],
      successor === "loading" && [
        "successor has loaded",
        (it) => it.#feed({ kind: "transferred" }, { successor: "done" }),
      ],
      Number.isFinite(safetyMs) && [
        "safe",
        (it) => it.#feed({ kind: "safe" }, { safetyMs: Number.NEGATIVE_INFINITY }),
      ],
      ["time passes", (it) => it.#wait()],
    ];
    return events.filter((event) => event !== false);
  }

  disturbances(): Event[] {
    const { node, successor, copy, users, isSignalled } = this.#world;
    const events: (Event | false)[] = [
      ...users.flatMap((_, id) => this.#eventsOf(id)),
      !isSignalled && ["SIGTERM", (it) => it.#feed({ kind: "signal" }, { isSignalled: true })],
      ["wrong secret", (it) => it.#feed({ kind: "wrongSecret" })],
      node === "starting" && ["start fails", (it) => it.#stopped(copy, true)],
      node === "stopping" && ["stopped without a snapshot or peers", (it) => it.#stopped("last", false)],
      successor === "starting" && [
        "successor never arrives",
        (it) => it.#feed({ kind: "tick" }, { successor: "none" }),
      ],
      ["waiting", "loading"].includes(successor) && [
        "successor dies",
        (it) => it.#feed({ kind: "successorLost" }, { successor: "none" }),
      ],
    ];
    return events.filter((event) => event !== false);
  }

  settle(): void {
    for (let count = 0; count < 30; count++) {
      if (this.isOver || this.#isAtRest()) return;
      this.progress()[0]![1](this);
    }
    check(false, RULES.progress);
  }

  #isAtRest(): boolean {
    const { node, users, host, isSignalled } = this.#world;
    if (node !== "ready" || users.some((each) => ["waiting", "closing", "exiting"].includes(each)))
      return false;
    const names = this.#using().map((id) => this.#setup.cast[id]);
    if (names.length === 0) return false;
    if (
      names.includes("refused") ||
      (this.#setup.isFull && this.#setup.node !== "member" && names.join() !== "option")
    )
      return true;
    const isWanted = (id: number): boolean =>
      JSON.stringify(this.#newcomer(id).configuration) === JSON.stringify(host.configuration);
    const lacksRedis = names.includes("redis") && !names.includes("option");
    return (
      (!isSignalled && !lacksRedis && this.#using().some(isWanted)) ||
      (isSignalled && this.#setup.isFull === true)
    );
  }

  #eventsOf(id: number): Event[] {
    const [name, status] = [this.#setup.cast[id], this.#world.users[id]];
    // A thread or child exists only while the first process does.
    const mayStart = !this.#dependsOnApp(id) || ["waiting", "served"].includes(this.#world.users[0]!);
    if (status === "unborn") return mayStart ? [[`${name} attaches`, (it) => it.#attach(id)]] : [];
    if (status === "gone") return [];
    const crash: Event = [`${name} is killed`, (it) => it.#disconnect(id)];
    const exit: Event = [`${name} exits`, (it) => it.#goodbye(id, name === "thread" ? "thread" : "process")];
    if (status === "closing" || status === "exiting") return [crash];
    return status === "watching"
      ? [crash, exit]
      : [crash, exit, [`${name} closes`, (it) => it.#goodbye(id, "cache")]];
  }

  #attach(id: number): void {
    if (this.#setup.cast[id] === "survivor")
      this.#feed({ kind: "survivor", clusterId: "lost" }, { mayDoubleLocks: true });
    this.#world.users[id] = "waiting";
    this.#feed({ kind: "attached", user: this.#newcomer(id) });
  }

  #goodbye(user: number, ends: Ending): void {
    this.#world.users[user] = ends === "process" ? "exiting" : "closing";
    this.#feed({ kind: "goodbye", user, ends });
  }

  #disconnect(user: number): void {
    this.#world.users[user] = "gone";
    this.#feed({ kind: "disconnected", user });
  }

  #stopped(copy: Copy, hasFailed: boolean): void {
    this.#feed({ kind: "nodeStopped", copy, hasFailed }, { node: "off", copy });
  }

  #wait(): void {
    const { host, nowMs } = this.#world;
    const deadlines = [
      host.leftMs + 2_000,
      host.leftMs + LINGER_MS,
      host.change?.dueMs ?? 0,
      nowMs + 600_000,
    ];
    this.#feed({ kind: "tick" }, { nowMs: Math.min(...deadlines.filter((ms) => ms > nowMs)) });
  }

  #feed(input: HostInput, changes: Partial<World> = {}): void {
    const world = Object.assign(this.#world, changes);
    const { node, isFull = false, isInService = false } = this.#setup;
    if (this.#using().length > 0) world.usedMs = world.nowMs;
    const effects = this.#step(world.host, input, {
      needsStop: node !== "local",
      isTest: false,
      isInService,
      owner: undefined,
      nowMs: world.nowMs,
      hasPeers: () => this.#hasPeers(),
      hasRoom: () => !isFull,
      canMoveIn: () => false,
      clusterIds: world.node === "ready" ? ["own"] : undefined,
    });
    for (const effect of effects) this.#perform(effect);
    check(world.node !== "ready" || !world.mayDoubleLocks, RULES.locks);
  }

  #perform(effect: HostEffect): void {
    const world = this.#world;
    switch (effect.kind) {
      case "startNode":
        check(world.node === "off" && world.successor !== "loading", RULES.driver);
        Object.assign(world, { node: "starting", turn: "none", safetyMs: undefined });
        break;
      case "stopNode":
        this.#checkStop();
        world.node = "stopping";
        break;
      case "greet":
        if (world.users[effect.user] === "waiting") world.users[effect.user] = "served";
        if (effect.user === world.starter) world.turn = "none";
        break;
      case "askTurn":
        Object.assign(world, { turn: "asked", starter: effect.user });
        break;
      case "startSuccessor":
        check(
          world.isSignalled || !["app", "restarted", "option"].includes(this.#setup.cast[effect.user]!),
          RULES.memory,
        );
        if (world.successor !== "starting") world.parent = effect.user;
        Object.assign(world, { successor: "starting", starter: effect.user });
        break;
      case "checkSafety":
        world.safetyMs ??= world.nowMs;
        break;
      case "dismissSuccessor":
        if (world.successor === "waiting") world.successor = "none";
        if (world.host.change?.step !== "safety") world.safetyMs = undefined;
        break;
      case "transfer":
        check(world.node === "off" && world.successor === "waiting", RULES.driver);
        check(world.copy !== "last" || (effect.hasEntries && effect.isLastCopy), RULES.lastCopy);
        check(!effect.hasEntries || !this.#setup.isFull, RULES.memory);
        world.successor = "loading";
        break;
      case "withholdLocks":
        world.mayDoubleLocks = false;
        break;
      case "keepWatching":
        world.users[effect.user] = "watching";
        break;
      case "release":
      case "reportFailure":
        if (effect.kind === "release") this.#checkRelease(effect.user);
        world.users[effect.user] = "gone";
        break;
      case "end": {
        const hasAppEnded =
          this.#using().length === 0 && (world.isSignalled || world.nowMs >= world.usedMs + LINGER_MS);
        check(world.node === "off", RULES.lastProcess);
        check(world.copy !== "last" || world.successor === "done" || hasAppEnded, RULES.lastCopy);
      }
    }
  }

  #checkStop(): void {
    const { node, turn, safetyMs, nowMs, host } = this.#world;
    check(node === "starting" || node === "ready", RULES.driver);
    if (!this.#hasPeers() || this.#using().length === 0) return;
    const starter = this.#setup.cast[host.change?.starter ?? -1];
    const parent = this.#world.successor === "waiting" && this.#setup.cast[this.#world.parent];
    check(starter !== "refused" && parent !== "refused", RULES.check);
    check(turn === "held" && nowMs >= (safetyMs ?? nowMs) + SAFETY_MS, RULES.turns);
  }

  #checkRelease(id: number): void {
    const { node, users } = this.#world;
    if (node === "off" || this.#setup.node === "local") return;
    const isExit = users[id] === "exiting";
    const endsService = isExit && this.#setup.isInService === true && !this.#newcomer(id).isOutside;
    // After a `close()` too, because the host would not hear of the exit that follows.
    const staying = this.#using().filter((each) => !(id === 0 && this.#dependsOnApp(each)));
    check(
      staying.some((each) => !endsService || !this.#newcomer(each).isOutside),
      RULES.lastProcess,
    );
  }

  #hasPeers(): boolean {
    return this.#setup.node === "member" && this.#world.node === "ready";
  }

  #using(): number[] {
    return this.#world.users.flatMap((status, id) => (status === "waiting" || status === "served" ? id : []));
  }

  #dependsOnApp(id: number): boolean {
    return this.#setup.cast[id] === "thread" || this.#setup.cast[id] === "child";
  }

  #newcomer(id: number): Newcomer {
    const name = this.#setup.cast[id]!;
    const traits: Partial<Newcomer> = CAST[name];
    const configuration = {
      version: "this",
      ...(this.#setup.node === "data" && { data: "d" }),
      ...traits.configuration,
    };
    return {
      id,
      process: name,
      ancestors: [],
      isOutside: false,
      isMainThread: true,
      ...traits,
      configuration,
    };
  }
}
