// Chooses the Redis-compatible server that benchmarks compare with: Valkey if it is installed, else Redis.

import { execFileSync } from "node:child_process";
import { unlessMissing } from "../../io/os/system-files.ts";

export interface RedisProgram {
  readonly product: "Valkey" | "Redis";
  /** The product and its version, as results should name it: "Valkey 9.1.0". */
  readonly title: string;
  /** The executables to run: the server and its command-line client. */
  readonly server: string;
  readonly cli: string;
}

export const NO_REDIS = "neither valkey-server nor redis-server is installed";

/**
 * Returns the server that the variable `VALKEY_SERVER` names, or else `valkey-server` or `redis-server` from
 * the `PATH`; `undefined` if there is none.
 *
 * @throws {Error} when the variable names a program that does not run
 */
export function findRedis(environment: NodeJS.ProcessEnv = process.env): RedisProgram | undefined {
  const named = environment.VALKEY_SERVER;
  if (!named) return probe("valkey-server", environment) ?? probe("redis-server", environment);
  const program = probe(named, environment);
  if (program !== undefined) return program;
  throw new Error(`VALKEY_SERVER must be the path of valkey-server or redis-server, received ${named}`);
}

/** Returns the installed Valkey or Redis server. @throws {Error} if neither is installed */
export function requireRedis(): RedisProgram {
  const program = findRedis();
  if (program === undefined) throw new Error(`Cannot start the server to compare with: ${NO_REDIS}`);
  return program;
}

function probe(server: string, env: NodeJS.ProcessEnv): RedisProgram | undefined {
  const text =
    unlessMissing(() => execFileSync(server, ["--version"], { encoding: "utf8", env, stdio: "pipe" })) ?? "";
  // Tell Redis from Valkey by the `--version` output, because Valkey may be installed as redis-server. Any
  // output that does not start with "Redis" counts as Valkey: Valkey 7 prints only "Server".
  const version = /\bv=(\d+\.\d+\.\d+)/.exec(text)?.[1];
  if (version === undefined) return undefined;
  const product = text.startsWith("Redis") ? "Redis" : "Valkey";
  const cli = server.endsWith("-server") ? server.replace(/server$/, "cli") : "redis-cli";
  return { product, title: `${product} ${version}`, server, cli };
}
