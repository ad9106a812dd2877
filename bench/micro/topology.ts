// What does a member's join cost a node that has 1,000 clients, in a cluster of 100?
//
// The node and its client connections are real. The other members are simulated inside the node's process:
// they answer at once, and send the gossip updates of a real join.
//
// Baselines: the same node without a join, a join with 50 clients, and a join in which clients get the whole
// topology at each change instead of a delta. Goals: 1,000 clients cost less than 10 % of a core during the
// join, and no request is rejected.
//
// Run with `npm run bench -- topology [MEMBERS] [CLIENTS]`.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { MemberId, RingId } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { cpuMicrosOf } from "../../src/benchmarks/load/cpu-time.ts";
import type { GossipMessage, MemberRecord } from "../../src/core/messages/members.ts";
import type { PeerMessage } from "../../src/core/messages/message.ts";
import { NodeCore } from "../../src/core/node-core.ts";
import { computeRingId, ringParameters } from "../../src/core/ring/ring.ts";
import type { Effect, Input, Now } from "../../src/core/state-machine.ts";
import { SegmentStore } from "../../src/core/store/segment-store.ts";
import { readNow } from "../../src/io/clock.ts";
import { loadHashes } from "../../src/io/hashes.ts";
import { clientIdentity, type Link } from "../../src/io/link.ts";
import { dialLink } from "../../src/io/link-dial.ts";
import { startServer } from "../../src/server/node.ts";
import { keepTo } from "../lib/cores.ts";

const REPLICAS = 3;
/** This ID sorts after those of the simulated members, so the real node never leads a ring change. */
const NODE_ID = "the-real-one" as MemberId;
/** How many clients connect at once. */
const TOGETHER = 50;
/** The duration of each phase of the simulated join: preparing the new ring, and syncing data after it. */
const PHASE_MS = 2_000;
const JOIN_MS = 2 * PHASE_MS + 1_000;
/** The number of batches in which the simulated members' gossip updates arrive in each join phase. */
const STEPS = 20;
const FEW_CLIENTS = 50;

type Part =
  | { readonly part: "node"; readonly members: number; readonly isWhole: boolean }
  | { readonly part: "clients"; readonly address: string; readonly count: number };

/** Counts of the messages that the clients received. */
interface Heard {
  readonly answers: number;
  readonly refusals: number;
  readonly topologies: number;
}

/** One measurement period: the node's CPU use in percent of a core, and the messages to its clients. */
interface Stretch extends Heard {
  readonly cpuPercent: number;
}

/** Measurements of the node without a join (`rest`) and during one. */
export interface JoinFigures {
  readonly clients: number;
  readonly rest: Stretch;
  readonly join: Stretch;
}

// ---- simulated cluster members

interface Due {
  readonly atMs: number;
  readonly records: readonly MemberRecord[];
}

const hashes = await loadHashes();

/** A node's state machine, extended to simulate the messages of all other cluster members. */
class NodeAmongOthers extends NodeCore {
  readonly #isWhole: boolean;
  readonly #records = new Map<MemberId, MemberRecord>();
  #due: Due[] = [];

  constructor(
    options: ConstructorParameters<typeof NodeCore>[0],
    now: Now,
    { members, isWhole }: Extract<Part, { part: "node" }>,
  ) {
    const store = new SegmentStore({ bytesMax: 64 * 1024 * 1024 }, hashes);
    super(options, { store, hashes, prng: new Prng(1) }, now);
    this.#isWhole = isWhole;
    for (let index = 1; index < members; index++) this.#remember(recordOf(index));
    const ringId = this.#ringWith([]);
    const records = [...this.#records.values()].map((record) => ({ ...record, settledRingId: ringId }));
    this.#due.push({ atMs: now.monoMs + 500, records });
  }

  #remember(record: MemberRecord): void {
    this.#records.set(record.id, record);
  }

  #ringWith(more: readonly MemberRecord[]): RingId {
    const ids = [NODE_ID, ...this.#records.keys(), ...more.map(({ id }) => id)];
    const members = ids.map((id) => ({ id, weight: 1, zone: "" }));
    return computeRingId(members, ringParameters(REPLICAS), hashes);
  }

  /** Schedules the gossip updates of a new member's join, starting at `nowMs`. */
  join(nowMs: number): void {
    const before = [...this.#records.values()];
    const newcomer: MemberRecord = { ...recordOf(before.length + 1), ringState: "joining" };
    const ringId = this.#ringWith([newcomer]);
    const later = (record: MemberRecord, more: Partial<MemberRecord>): MemberRecord => {
      const next = { ...(this.#records.get(record.id) ?? record), ...more };
      this.#remember({ ...next, ringSeq: next.ringSeq + 1 });
      return this.#records.get(record.id)!;
    };
    const phase = (fromMs: number, members: readonly MemberRecord[], more: Partial<MemberRecord>) => {
      const size = Math.ceil(members.length / STEPS);
      for (let step = 0; step < STEPS; step++) {
        const records = members.slice(step * size, (step + 1) * size).map((each) => later(each, more));
        this.#due.push({ atMs: fromMs + (step * PHASE_MS) / STEPS, records });
      }
    };
    this.#due.push({ atMs: nowMs, records: [newcomer] });
    phase(nowMs + 100, [...before, newcomer], { preparedRingId: ringId });
    const enteredMs = nowMs + 100 + PHASE_MS;
    this.#due.push({ atMs: enteredMs, records: [later(newcomer, { ringState: "warming" })] });
    phase(enteredMs + 100, [...before, newcomer], { settledRingId: ringId });
    const settledMs = enteredMs + 200 + PHASE_MS;
    this.#due.push({ atMs: settledMs, records: [later(newcomer, { ringState: "active" })] });
  }

  override deadline(): number {
    return Math.min(super.deadline(), this.#due[0]?.atMs ?? Number.POSITIVE_INFINITY);
  }

  override step(input: Input, now: Now): readonly Effect[] {
    const effects: Effect[] = [];
    const inputs = [input];
    while ((this.#due[0]?.atMs ?? Number.POSITIVE_INFINITY) <= now.monoMs) {
      const { records } = this.#due.shift()!;
      for (const { id, address } of records)
        inputs.push({ kind: "link", member: id, path: "peer", isUp: true, address });
      inputs.push(gossip({ kind: "gossip", updates: records.map((record) => ({ record, accuser: "" })) }));
    }
    for (let next = inputs.shift(); next !== undefined; next = inputs.shift()) {
      for (const effect of super.step(next, now)) {
        if (effect.kind === "publish")
          effects.push(this.#isWhole ? { ...effect, news: effect.topology } : effect);
        else if (effect.kind !== "send") effects.push(effect);
        else if (effect.path === "gossip") inputs.push(...this.#answerGossip(effect.message));
        else inputs.push(...answerPeer(effect.to, effect.message, now));
      }
    }
    return effects;
  }

  #answerGossip(message: GossipMessage): readonly Input[] {
    if (message.kind === "probe")
      return [gossip({ kind: "ack", seq: message.seq, updates: [] }, message.target)];
    if (message.kind !== "sync" || !message.wantsReply) return [];
    return [gossip({ kind: "sync", wantsReply: false, records: [] })];
  }
}

function gossip(message: GossipMessage, from: MemberId = recordOf(1).id): Input {
  return { kind: "gossip", from, fromAddress: "127.0.0.1:1", message };
}

/** Returns the reply of a simulated member that stores no data. */
function answerPeer(from: MemberId, message: PeerMessage, now: Now): readonly Input[] {
  const say = (reply: PeerMessage): readonly Input[] => [{ kind: "peer", from, message: reply }];
  switch (message.kind) {
    case "ping":
      return say({ kind: "pong", sentMs: message.sentMs, ...now });
    case "catchUp":
      return say({ kind: "catchUpReply", id: message.id, isDrained: true, slots: [] });
    case "read": {
      const nothing = { entry: undefined, clearedVersion: 0, known: undefined, isNewcomer: false };
      return say({ kind: "readReply", id: message.id, status: "ok", counts: true, ...nothing });
    }
    case "invalidate":
      return say({ kind: "invalidated", id: message.id, newest: 0 });
    case "pull": {
      const each = <T>(value: T) => message.slots.map(() => value);
      const done = {
        slotsDone: message.slots.length,
        floors: each(0),
        cleared: each(0),
        entitled: each(true),
      };
      const rest = { entries: [], isSame: each(true), after: "", isBusy: false } as const;
      return say({ kind: "pulled", id: message.id, status: "ok", ...done, ...rest });
    }
    default:
      return [];
  }
}

function recordOf(index: number): MemberRecord {
  const none = {
    placeSeq: 0,
    wanted: undefined,
    incarnation: 0,
    settledRingId: "",
    preparedRingId: "",
  } as const;
  return {
    ...none,
    id: `played-${index}` as MemberId,
    address: `127.0.0.1:${index}`,
    zone: "",
    weight: 1,
    generation: 1,
    liveness: "alive",
    ringSeq: 1,
    ringState: "active",
  };
}

// ---- processes

async function runNode(part: Extract<Part, { part: "node" }>): Promise<void> {
  let core: NodeAmongOthers | undefined;
  const options = {
    listen: "127.0.0.1:0",
    name: NODE_ID,
    connectionsMax: 5_000,
    connectionsPerAddressMax: 5_000,
  };
  const node = await startServer(options, (coreOptions, now) => {
    core = new NodeAmongOthers(coreOptions, now, part);
    return core;
  });
  process.on("message", (message) => {
    if (message === "join") core!.join(readNow().monoMs);
    const { members } = node.status();
    process.send!(members.filter(({ ringState }) => ringState === "active").length);
  });
  process.send!(node.url.replace(/^.*\/\//, ""));
}

/** Runs the clients. Each sends a get every second and a heartbeat every five, as in a large cluster. */
async function runClients({ address, count }: Extract<Part, { part: "clients" }>): Promise<void> {
  const links: Link[] = [];
  let heard: Heard = { answers: 0, refusals: 0, topologies: 0 };
  const connectOne = async (clientId: number) => {
    const options = {
      address,
      path: "client",
      identity: clientIdentity({ clientId }),
      timeoutMs: 10_000,
    } as const;
    const onLink = () => ({
      onMessages(messages: readonly { readonly kind: string }[]) {
        let { answers, refusals, topologies } = heard;
        for (const { kind } of messages) {
          if (kind === "got") answers++;
          else if (kind === "overloaded" || kind === "failed") refusals++;
          else if (kind === "topology" || kind === "topologyUpdate") topologies++;
        }
        heard = { answers, refusals, topologies };
      },
      onClose() {},
    });
    links.push(await dialLink({ ...options, onLink }));
  };
  for (let from = 1; from <= count; from += TOGETHER)
    await Promise.all(
      Array.from({ length: Math.min(TOGETHER, count + 1 - from) }, (_, i) => connectOne(from + i)),
    );
  let turn = 0;
  // Spread the load evenly: every 20 ms, a different fiftieth of the clients sends.
  setInterval(() => {
    turn++;
    for (let index = turn % 50; index < links.length; index += 50) {
      const get = { kind: "get", id: turn, key: "k", read: "any", want: "value", notAfter: 0 } as const;
      links[index]!.send(get);
      if (turn % 250 < 50) links[index]!.send({ kind: "ping", sentMs: 1 });
    }
  }, 20);
  process.on("message", () => {
    process.send!(heard);
    heard = { answers: 0, refusals: 0, topologies: 0 };
  });
  process.send!("connected");
}

function start(part: Part): ChildProcess {
  const file = fileURLToPath(import.meta.url);
  return fork(file, [JSON.stringify(part)], { execArgv: file.endsWith(".ts") ? ["--import", "tsx"] : [] });
}

async function ask<T>(child: ChildProcess, question?: string): Promise<T> {
  const answer = once(child, "message");
  if (question !== undefined) child.send(question);
  return ((await answer) as [T])[0];
}

/** Measures a node with `count` clients while a member joins its cluster of `members` nodes. */
export async function measureJoin(members: number, count: number, isWhole: boolean): Promise<JoinFigures> {
  const node = start({ part: "node", members, isWhole });
  const children = [node];
  try {
    const address = await ask<string>(node);
    const clients = start({ part: "clients", address, count });
    children.push(clients);
    await ask(clients);
    const watch = async (what?: "join"): Promise<Stretch> => {
      await ask(clients, "begin");
      const before = cpuMicrosOf([node.pid!]);
      if (what !== undefined) await ask(node, what);
      await sleep(JOIN_MS);
      const cpuPercent = (cpuMicrosOf([node.pid!]) - before) / (JOIN_MS * 10);
      return { cpuPercent, ...(await ask<Heard>(clients, "end")) };
    };
    // The first join only warms up the JIT compiler.
    await watch("join");
    const rest = await watch();
    const join = await watch("join");
    const active = await ask<number>(node, "status");
    if (active !== members + 2) throw new Error(`${active} of ${members + 2} members are active`);
    return { clients: count, rest, join };
  } finally {
    for (const child of children) child.kill("SIGKILL");
  }
}

async function main(members: number, clients: number): Promise<void> {
  const rows = [
    ["news", await measureJoin(members, FEW_CLIENTS, false)],
    ["news", await measureJoin(members, clients, false)],
    ["whole topologies", await measureJoin(members, clients, true)],
  ] as const;
  console.log(`A join among ${members} members, for ${JOIN_MS / 1_000} s:`);
  const describe = ({ cpuPercent, answers, refusals }: Stretch) =>
    `${cpuPercent.toFixed(1)} % of a core, ${answers} answers, ${refusals} refusals`;
  for (const [told, { clients: count, rest, join }] of rows) {
    console.log(`${count} clients that take ${told}: ${describe(rest)} at rest;`);
    console.log(
      `  ${describe(join)} during the join, each told ${(join.topologies / count).toFixed(1)} times`,
    );
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [first, second] = process.argv.slice(2);
  if (first?.startsWith("{") === true) {
    const part = JSON.parse(first) as Part;
    keepTo(part.part === "node" ? "first" : "second");
    await (part.part === "node" ? runNode(part) : runClients(part));
  } else await main(Number(first ?? 100), Number(second ?? 1_000));
}
