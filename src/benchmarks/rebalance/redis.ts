// Redis Cluster as the system under test: masters without replicas or persistence, rebalanced by
// `redis-cli --cluster` and called through ioredis. The servers and `redis-cli` use their default settings.
// Slots move key by key, or by the atomic slot migration of Valkey 9, which streams them like a replica.

import { basename } from "node:path";
import type { LoadTarget, Target } from "../load/client-interface.ts";
import { whyPackageUnavailable } from "../load/client-packages.ts";
import { openTarget } from "../load/clients.ts";
import { findRedis, NO_REDIS, requireRedis } from "../peers/find-redis-server.ts";
import {
  askRedis,
  formRedisCluster,
  redisCli,
  type Servers,
  startRedisServers,
  stopOnFailure,
  untilRedisAgrees,
  versionOf,
} from "../peers/start-servers.ts";
import { percentOf } from "../progress.ts";
import { changeOf } from "./steps.ts";
import type { Moved, Step, Subject, SubjectOptions } from "./system-under-test.ts";

const MASTERS_MIN = 3;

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
  return whyPackageUnavailable("ioredis");
}

/** Starts the Redis masters, forms a cluster from them and connects a client. */
export async function startRedis(options: RedisOptions): Promise<Subject> {
  const subject = new RedisSubject(options);
  await stopOnFailure(subject, () => subject.start());
  return subject;
}

class RedisSubject implements Subject {
  readonly name: string;
  readonly description: string;
  readonly #rebalanceFlags: readonly string[];
  readonly copies = 1;
  /** Set by {@link start}. */
  target!: LoadTarget;
  readonly #options: SubjectOptions;
  /** One server each. */
  #masters: Servers[] = [];
  #client: Target | undefined;
  #isGrowing = true;

  constructor(options: RedisOptions) {
    const { product, title, cli } = requireRedis();
    this.#options = options;
    this.#rebalanceFlags = options.isAtomic ? [ATOMIC_FLAG] : [];
    this.name = `${product} Cluster${options.isAtomic ? " (atomic)" : ""}`;
    const tool = [basename(cli), "--cluster rebalance", ...this.#rebalanceFlags].join(" ");
    this.description = `${title}, masters without replicas (1 copy), ${tool}, ioredis`;
  }

  async start(): Promise<void> {
    const { nodes, callTimeoutMs } = this.#options;
    for (let index = 0; index < nodes; index++) await this.#startMaster();
    const addresses = this.#masters.map(addressOf);
    await formRedisCluster(addresses, 0);
    this.#client = await openTarget({ client: "ioredis", addresses, timeoutMs: callTimeoutMs });
    this.target = withRingholdValues(this.#client);
  }

  async take(step: Step): Promise<Moved> {
    const { keys: all, valueBytes } = this.#options;
    const change = changeOf(step, this.#masters.length);
    const old = [...this.#masters];
    const gone = old.slice(old.length - change.gone);
    this.#isGrowing = change.added > 0;
    const beginMs = performance.now();
    for (let count = 0; count < change.added; count++) {
      await redisCli("--cluster", "add-node", addressOf(await this.#startMaster()), addressOf(old[0]!));
      await untilRedisAgrees(this.#masters.map(addressOf));
    }
    const staying = this.#masters.filter((master) => !gone.includes(master));
    const seed = addressOf(staying[0]!);
    const ids = await Promise.all(
      gone.map(async (master) => (await askRedis(addressOf(master), "cluster", "myid")).trim()),
    );
    const weights = ids.length === 0 ? [] : ["--cluster-weight", ...ids.map((id) => `${id}=0`)];
    const keysGone = await keysOf(gone);
    const sinceMs = performance.now();
    await redisCli(
      "--cluster",
      "rebalance",
      seed,
      ...weights,
      "--cluster-use-empty-masters",
      ...this.#rebalanceFlags,
    );
    await untilRedisAgrees(this.#masters.map(addressOf));
    const moveMs = performance.now() - sinceMs;
    const keys = this.#isGrowing ? await keysOf(this.#masters.slice(old.length)) : keysGone;
    // Stop the emptied masters. This is not timed: the measurement ended when their slots had migrated.
    for (const id of ids) await redisCli("--cluster", "del-node", seed, id);
    this.#masters = staying;
    for (const master of gone) await master.stop();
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

  async stop(): Promise<void> {
    await this.#client?.close();
    for (const master of this.#masters.splice(0)) await master.stop();
  }

  async #startMaster(): Promise<Servers> {
    const master = await startRedisServers(1, [], { isClustered: true });
    this.#masters.push(master);
    return master;
  }
}

/** The ledger of writes expects `undefined` for a miss, and a counter as a number. */
function withRingholdValues(client: Target): LoadTarget {
  const get = async (key: string): Promise<unknown> => {
    const text = await client.get(key);
    if (text === null) return undefined;
    return key.startsWith("counter:") ? Number(text) : text;
  };
  return { ...client, get, getMany: (keys) => Promise.all(keys.map(get)) };
}

function addressOf({ addresses }: Servers): string {
  return addresses.join();
}

async function keysOf(masters: readonly Servers[]): Promise<number> {
  const sizes = await Promise.all(masters.map((master) => askRedis(addressOf(master), "dbsize")));
  return sizes.reduce((sum, size) => sum + Number(size), 0);
}
