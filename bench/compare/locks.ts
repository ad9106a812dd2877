// What does a distributed lock cost, compared with Redlock and etcd?
//
// Callers acquire and release separate locks: 64 callers at once, and then one alone. Then eight callers
// compete for one lock. The systems are three Ringhold nodes, Redlock on three Redis masters (through
// ioredis), and three etcd members (through their HTTP gateway, without fsync).
//
// A system that is not installed is skipped. Run with `npm run bench -- locks [ROUNDS]`.

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { Agent, request } from "node:http";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { findRedis, requireRedis } from "../../src/benchmarks/peers/find-redis-server.ts";
import {
  startRedisServers,
  startRingholdNodes,
  versionOf,
} from "../../src/benchmarks/peers/start-servers.ts";
import { connect } from "../../src/index.ts";
import { findFreePorts } from "../../src/local/free-port.ts";
import { waitFor } from "../../src/local/wait.ts";
import { median, timeLone } from "../lib/median.ts";

const rounds = Number(process.argv[2] ?? 5);
const CALLERS = 64;
const RUN_MS = 2_000;
/** The warm-up is long enough for V8 to finish optimizing the nodes' code. */
const WARM_UP_MS = 15_000;
const LONE_CALLS = 500;
const WAITING_CALLERS = 8;
const LEASE_MS = 10_000;

interface Subject {
  readonly name: string;
  /** Whether callers can wait for a lock. */
  readonly hasQueue: boolean;
  /** Acquires the lock and releases it. */
  use(name: string): Promise<void>;
  stop(): Promise<void>;
}

async function ringhold(): Promise<Subject> {
  const servers = await startRingholdNodes(3, []);
  const cache = await connect(`ringhold://${servers.addresses.join(",")}`);
  return {
    name: "Ringhold, 3 nodes",
    hasQueue: true,
    async use(name) {
      const lock = await cache.lock(name, { lease: LEASE_MS, wait: "30s" });
      await lock.release();
    },
    async stop() {
      await cache.close();
      await servers.stop();
    },
  };
}

interface Ioredis {
  set(...words: readonly (string | number)[]): Promise<"OK" | null>;
  eval(script: string, keys: number, ...words: readonly string[]): Promise<number>;
  quit(): Promise<unknown>;
}

const FREE = 'return redis.call("get", KEYS[1]) == ARGV[1] and redis.call("del", KEYS[1]) or 0';

async function redlock(): Promise<Subject> {
  const servers = await startRedisServers(3);
  const { Redis } = createRequire(import.meta.url)("ioredis6") as { Redis: new (url: string) => Ioredis };
  const clients = servers.addresses.map((address) => new Redis(`redis://${address}`));
  return {
    name: `Redlock, 3 ${requireRedis().product} servers`,
    hasQueue: false,
    async use(name) {
      const token = randomUUID();
      const taken = await Promise.all(clients.map((client) => client.set(name, token, "PX", LEASE_MS, "NX")));
      if (taken.filter((answer) => answer === "OK").length < 2) throw new Error("The lock is not free");
      await Promise.all(clients.map((client) => client.eval(FREE, 1, name, token)));
    },
    async stop() {
      await Promise.all(clients.map((client) => client.quit()));
      await servers.stop();
    },
  };
}

async function etcd(): Promise<Subject> {
  const ports = await findFreePorts(6);
  const folder = mkdtempSync(join(tmpdir(), "etcd-bench-"));
  const members = [0, 1, 2].map((index) => ({
    name: `m${index}`,
    client: `http://127.0.0.1:${ports[index]}`,
    peer: `http://127.0.0.1:${ports[index + 3]}`,
  }));
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(",");
  const servers = members.map(({ name, client, peer }) =>
    spawn(
      "etcd",
      [
        ...["--name", name, "--data-dir", join(folder, name), "--unsafe-no-fsync"],
        ...["--listen-client-urls", client, "--advertise-client-urls", client],
        ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", cluster],
      ],
      { stdio: "ignore" },
    ),
  );
  const agent = new Agent({ keepAlive: true, maxSockets: CALLERS });
  const ask = (path: string, body: object) => postJson(`${members[0]!.client}${path}`, body, agent);
  await waitFor(
    () =>
      ask("/v3/lease/grant", { TTL: 10 }).then(
        () => true,
        () => false,
      ),
    {
      what: "etcd to elect a leader",
      timeoutMs: 30_000,
    },
  );
  // Use one etcd lease for all locks of this client, as etcd's client libraries do.
  const { ID: lease } = await ask("/v3/lease/grant", { TTL: 600 });
  return {
    name: "etcd, 3 members",
    // All callers use one etcd lease, so they would share a lock instead of waiting for each other.
    hasQueue: false,
    async use(name) {
      const { key } = await ask("/v3/lock/lock", { name: Buffer.from(name).toString("base64"), lease });
      await ask("/v3/lock/unlock", { key });
    },
    async stop() {
      agent.destroy();
      for (const server of servers) server.kill("SIGKILL");
      await sleep(200);
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

function postJson(url: string, body: object, agent: Agent): Promise<Record<string, unknown>> {
  return new Promise((resolve, reject) => {
    const call = request(url, { method: "POST", agent }, async (answer) => {
      let text = "";
      for await (const part of answer.setEncoding("utf8")) text += part;
      if (answer.statusCode === 200) resolve(JSON.parse(text) as Record<string, unknown>);
      else reject(new Error(`${url} answered ${answer.statusCode}: ${text}`));
    });
    call.on("error", reject).end(JSON.stringify(body));
  });
}

/** Returns how many locks per second the concurrent callers acquire and release in total. */
async function rateOf(
  { use }: Subject,
  callers: number,
  nameOf: (caller: number) => string,
  runMs = RUN_MS,
): Promise<number> {
  let done = 0;
  const startMs = performance.now();
  const caller = async (index: number) => {
    while (performance.now() - startMs < runMs) {
      await use(nameOf(index));
      done++;
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, index) => caller(index)));
  return (1_000 * done) / (performance.now() - startMs);
}

interface Measured {
  readonly rate: number;
  readonly loneMs: number;
  /** Acquisitions per second of one contended lock; 0 for a system in which callers cannot wait. */
  readonly handsRate: number;
}

async function measure(subject: Subject, round: number): Promise<Measured> {
  const rate = await rateOf(subject, CALLERS, (caller) => `job:${round}:${caller}`);
  const loneMs = await timeLone(LONE_CALLS, () => subject.use(`lone:${round}`));
  const handsRate = subject.hasQueue ? await rateOf(subject, WAITING_CALLERS, () => `shared:${round}`) : 0;
  return { rate, loneMs, handsRate };
}

const subjects = [await ringhold()];
if (findRedis() !== undefined) subjects.push(await redlock());
if (versionOf("etcd") !== undefined) subjects.push(await etcd());
try {
  for (const subject of subjects) await rateOf(subject, CALLERS, (caller) => `warm:${caller}`, WARM_UP_MS);
  const runs = new Map(subjects.map((subject) => [subject, [] as Measured[]]));
  for (let round = 0; round < rounds; round++)
    for (const subject of subjects) runs.get(subject)!.push(await measure(subject, round));
  for (const [{ name, hasQueue }, all] of runs) {
    const rateIn = (field: "rate" | "handsRate") =>
      Math.round(median(all.map((run) => run[field]))).toLocaleString("en");
    const loneMs = median(all.map((run) => run.loneMs)).toFixed(2);
    const own = `${CALLERS} callers: ${rateIn("rate").padStart(7)} locks/s; alone ${loneMs} ms`;
    const shared = `; ${WAITING_CALLERS} wait for one: ${rateIn("handsRate")}/s`;
    process.stdout.write(`${name.padEnd(26)} ${own}${hasQueue ? shared : ""}\n`);
  }
} finally {
  for (const subject of subjects) await subject.stop();
}
