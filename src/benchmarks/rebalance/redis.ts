// Redis Cluster as the system under test: masters without replicas or persistence, rebalanced by
// `redis-cli --cluster` and called through ioredis. The servers and `redis-cli` use their default settings.
// Slots move key by key, or by the atomic slot migration of Valkey 9, which streams them like a replica.

import { type ChildProcess, execFile } from "node:child_process";
import { basename } from "node:path";
import { promisify } from "node:util";
import { findFreePorts } from "../../local/free-port.ts";
import { waitFor } from "../../local/wait.ts";
import { temporaryFolder } from "../leftovers.ts";
import { connectIoredis, type Ioredis, whyClientUnavailable } from "../load/clients.ts";
import { findRedis, NO_REDIS, requireRedis } from "../peers/find-redis-server.ts";
import { killAll, spawnRedisClusterNode, versionOf } from "../peers/start-servers.ts";
import type { LoadTarget } from "../traffic/load-generator.ts";
import { percentOf } from "./progress.ts";
import { changeOf } from "./steps.ts";
import type { Moved, Step, Subject, SubjectOptions } from "./system-under-test.ts";

const run = promisify(execFile);

const MASTERS_MIN = 3;
const TOOL_TIMEOUT_MS = 180_000;

/** valkey-cli has this flag from 9.1 on. */
const ATOMIC_FLAG = "--cluster-use-atomic-slot-migration";

export interface RedisOptions extends SubjectOptions {
  /** Whether to use atomic slot migration. */
  readonly isAtomic?: boolean;
}

/** Returns the reason why Redis Cluster cannot be benchmarked here, or `undefined` if it can. */
export function whyRedisUnavailable({
  nodes,
  isAtomic,
  fullBytes,
}: Pick<RedisOptions, "nodes" | "isAtomic" | "fullBytes">): string | undefined {
  if (fullBytes !== undefined) return "--full is only for Ringhold";
  if (nodes < MASTERS_MIN) return `a Redis Cluster has at least ${MASTERS_MIN} masters, --nodes is ${nodes}`;
  const program = findRedis();
  if (program === undefined) return NO_REDIS;
  if (versionOf(program.cli) === undefined) return `${program.cli} is not installed`;
  if (isAtomic && program.title.localeCompare("Valkey 9.1", "en", { numeric: true }) < 0)
    return `atomic slot migration needs Valkey 9.1 or later, found ${program.title}`;
  return whyClientUnavailable("ioredis");
}

/** Starts the Redis masters, forms a cluster from them and connects a client. */
export async function startRedis(options: RedisOptions): Promise<Subject> {
  const subject = new RedisSubject(options);
  try {
    await subject.start();
    return subject;
  } catch (error) {
    await subject.stop();
    throw error;
  }
}

interface Master {
  readonly port: number;
  readonly process: ChildProcess;
  /** The command-line client that goes with the server. */
  readonly cli: string;
}

class RedisSubject implements Subject {
  readonly #program = requireRedis();
  readonly name: string;
  readonly description: string;
  readonly #rebalanceFlags: readonly string[];
  readonly copies = 1;
  readonly target = this.#makeTarget();
  readonly #folder = temporaryFolder("redis-rebalance-");
  readonly #options: SubjectOptions;
  #masters: Master[] = [];
  #client: Ioredis | undefined;
  #isGrowing = true;

  constructor(options: RedisOptions) {
    const { product, title, cli } = this.#program;
    this.#options = options;
    this.#rebalanceFlags = options.isAtomic ? [ATOMIC_FLAG] : [];
    this.name = `${product} Cluster${options.isAtomic ? " (atomic)" : ""}`;
    const tool = [basename(cli), "--cluster rebalance", ...this.#rebalanceFlags].join(" ");
    this.description = `${title}, masters without replicas (1 copy), ${tool}, ioredis`;
  }

  async start(): Promise<void> {
    const { nodes, callTimeoutMs } = this.#options;
    for (let index = 0; index < nodes; index++) await this.#startMaster();
    await this.#tool("create", ...this.#masters.map(addressOf), "--cluster-yes");
    await this.#untilAgreed();
    const redisOptions = { commandTimeout: callTimeoutMs };
    this.#client = await connectIoredis(this.#masters.map(addressOf), { redisOptions });
  }

  can(step: Step): boolean {
    // Without replicas a killed master's keys are lost, so there is no recovery to measure.
    return step !== "kill" && step !== "restart";
  }

  async take(step: Step): Promise<Moved> {
    const { keys: all, valueBytes } = this.#options;
    const change = changeOf(step, this.#masters.length);
    const old = [...this.#masters];
    const gone = old.slice(old.length - change.gone);
    this.#isGrowing = change.added > 0;
    const beginMs = performance.now();
    for (let count = 0; count < change.added; count++) {
      await this.#tool("add-node", addressOf(await this.#startMaster()), addressOf(old[0]!));
      await this.#untilAgreed();
    }
    const staying = this.#masters.filter((master) => !gone.includes(master));
    const seed = addressOf(staying[0]!);
    const ids = await Promise.all(
      gone.map(async (master) => (await command(master, "cluster", "myid")).trim()),
    );
    const weights = ids.length === 0 ? [] : ["--cluster-weight", ...ids.map((id) => `${id}=0`)];
    const keysGone = await keysOf(gone);
    const sinceMs = performance.now();
    await this.#tool("rebalance", seed, ...weights, "--cluster-use-empty-masters", ...this.#rebalanceFlags);
    await this.#untilAgreed();
    const moveMs = performance.now() - sinceMs;
    const keys = this.#isGrowing ? await keysOf(this.#masters.slice(old.length)) : keysGone;
    // Stop the emptied masters. This is not timed: the measurement ended when their slots had migrated.
    for (const id of ids) await this.#tool("del-node", seed, id);
    this.#masters = staying;
    await killAll(gone.map(({ process }) => process));
    return {
      ...{ startMs: sinceMs - beginMs, moveMs, keysMoved: keys, keysPlanned: keys },
      bytesMoved: keys * (valueBytes + `key:${all - 1}`.length),
      keysIdeal: Math.round(all * Math.max(change.added / staying.length, change.gone / old.length)),
    };
  }

  async progress(): Promise<string> {
    // The newest master is the one that gains or loses its share of the keys.
    const held = ((await keysOf(this.#masters.slice(-1))) * this.#masters.length) / this.#options.keys;
    return `${percentOf(this.#isGrowing ? held : Math.max(0, 1 - held))} copied`;
  }

  async untilMovedKeysDropped(): Promise<void> {}

  async stop(): Promise<void> {
    this.#client?.disconnect();
    const children = this.#masters.map(({ process }) => process);
    await killAll(children, this.#folder);
    this.#masters = [];
  }

  async #startMaster(): Promise<Master> {
    const [port, busPort] = await findFreePorts(2);
    const child = spawnRedisClusterNode({ port: port!, busPort: busPort!, directory: this.#folder.path });
    const master = { port: port!, process: child, cli: this.#program.cli };
    this.#masters.push(master);
    await waitFor(() => command(master, "ping").then(isPong, () => false), {
      what: `${this.#program.product} on port ${port}`,
      intervalMs: 20,
    });
    return master;
  }

  #tool(verb: string, ...args: readonly string[]): Promise<unknown> {
    return run(this.#program.cli, ["--cluster", verb, ...args], {
      timeout: TOOL_TIMEOUT_MS,
      maxBuffer: 64 * 1024 ** 2,
    });
  }

  /** Waits until every master knows all the others and sees all slots served. */
  async #untilAgreed(): Promise<void> {
    const isAgreed = async (): Promise<boolean> => {
      const infos = await Promise.all(this.#masters.map((master) => command(master, "cluster", "info")));
      return infos.every(
        (info) =>
          info.includes("cluster_state:ok") && info.includes(`cluster_known_nodes:${this.#masters.length}\r`),
      );
    };
    await waitFor(isAgreed, { what: "the masters to agree", intervalMs: 50 });
  }

  #makeTarget(): LoadTarget {
    const client = (): Ioredis => this.#client!;
    const get = async (key: string): Promise<unknown> => {
      const text = await client().get(key);
      if (text === null) return undefined;
      return key.startsWith("counter:") ? Number(text) : text;
    };
    return {
      get,
      set: (key, value) => client().set(key, value),
      delete: (key) => client().del(key),
      increment: (key) => client().incr(key),
      // A Redis Cluster command cannot span hash slots, so send one command per key. ioredis pipelines them.
      getMany: (keys) => Promise.all(keys.map(get)),
      setMany: (entries) => Promise.all(entries.map(([key, value]) => client().set(key, value))),
    };
  }
}

function addressOf({ port }: { readonly port: number }): string {
  return `127.0.0.1:${port}`;
}

async function command({ port, cli }: Master, ...words: readonly string[]): Promise<string> {
  return (await run(cli, ["-p", `${port}`, ...words], { timeout: 10_000 })).stdout;
}

function isPong(answer: string): boolean {
  return answer.trim() === "PONG";
}

async function keysOf(masters: readonly Master[]): Promise<number> {
  const sizes = await Promise.all(masters.map((master) => command(master, "dbsize")));
  return sizes.reduce((sum, size) => sum + Number(size), 0);
}
