// Opens each client library with the options that the manual gives for failover, and no others.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import ioredis5 from "ioredis5";
import ioredis6 from "ioredis6";
import * as redis5 from "redis5";
import * as redis6 from "redis6";
import { PYTHON } from "./redis-py.ts";

export interface Client {
  set(key: string): Promise<unknown>;
  /** Counts the matching keys on all masters that the client knows. */
  count(pattern: string): Promise<number>;
  close(): void;
}

export interface Target {
  readonly isCluster: boolean;
  /** A standalone client uses the first. */
  readonly ports: readonly number[];
  /** Source text in the library's language, without the brackets. */
  readonly options: string;
}

const host = "127.0.0.1";
const ignore = (): void => {};

export const LIBRARIES: Readonly<Record<string, (target: Target) => Client | Promise<Client>>> = {
  "ioredis 5": (target) => openIoredis(ioredis5 as unknown as typeof ioredis6, target),
  "ioredis 6": (target) => openIoredis(ioredis6, target),
  "node-redis 5": (target) => openNodeRedis(redis5 as unknown as typeof redis6, target),
  "node-redis 6": (target) => openNodeRedis(redis6, target),
  "redis-py": openRedisPy,
};

function evaluate(options: string): object {
  return new Function(`return { ${options} }`)();
}

async function countDistinct(lists: readonly Promise<readonly string[]>[]): Promise<number> {
  return new Set((await Promise.all(lists)).flat()).size;
}

function openIoredis({ Redis, Cluster }: typeof ioredis6, { isCluster, ports, options }: Target): Client {
  const client = isCluster
    ? new Cluster(
        ports.map((port) => ({ host, port })),
        evaluate(options),
      )
    : new Redis(ports[0]!, host, evaluate(options));
  client.on("error", ignore);
  const masters = () => (client instanceof Cluster ? client.nodes("master") : [client]);
  return {
    set: (key) => client.set(key, "v"),
    count: (pattern) => countDistinct(masters().map((master) => master.keys(pattern))),
    close: () => client.disconnect(),
  };
}

async function openNodeRedis(library: typeof redis6, { isCluster, ports, options }: Target): Promise<Client> {
  const rootNodes = ports.map((port) => ({ url: `redis://${host}:${port}` }));
  const client = isCluster
    ? library.createCluster({ rootNodes, ...evaluate(options) })
    : library.createClient({ ...rootNodes[0], ...evaluate(options) });
  await client.on("error", ignore).connect();
  const masters = () =>
    "masters" in client ? client.masters.map((node) => client.nodeClient(node)) : [client];
  return {
    set: (key) => client.set(key, "v"),
    count: (pattern) => countDistinct(masters().map(async (master) => (await master).keys(pattern))),
    close: () => client.destroy(),
  };
}

function openRedisPy({ isCluster, ports, options }: Target): Client {
  const program = fileURLToPath(new URL("client.py", import.meta.url));
  const words = [program, isCluster ? "cluster" : "standalone", JSON.stringify(ports), options];
  const child = spawn(PYTHON, words, { stdio: ["pipe", "pipe", "inherit"] });
  const waiting: ((error: string | null, result: number) => void)[] = [];
  createInterface(child.stdout).on("line", (line) => {
    const [number, error, result] = JSON.parse(line);
    waiting[number]!(error, result);
  });
  const call = (name: string) => (argument: string) =>
    new Promise<number>((resolve, reject) => {
      child.stdin.write(`${JSON.stringify([waiting.length, name, argument])}\n`);
      waiting.push((error, result) => (error === null ? resolve(result) : reject(new Error(error))));
    });
  return { set: call("set"), count: call("count"), close: () => void child.kill("SIGKILL") };
}
