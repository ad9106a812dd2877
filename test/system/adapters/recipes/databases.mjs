// Starts the database servers of Debian's packages postgresql and mariadb-server-core, each on a Unix socket in
// a temporary folder.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chownSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const VERSIONS = "/usr/lib/postgresql";
const POSTGRES = (existsSync(VERSIONS) ? readdirSync(VERSIONS) : [])
  .map((version) => join(VERSIONS, version, "bin/postgres"))
  .findLast(existsSync);
const MARIADB = "/usr/sbin/mariadbd";
const SYSTEM_TABLES = ["mysql", "mariadb"].map((name) => `/usr/share/${name}/${name}_system_tables.sql`);
/** PostgreSQL refuses to run as root. */
const NOBODY = process.getuid() === 0 ? { uid: 65534, gid: 65534 } : undefined;

export const hasPostgres = POSTGRES !== undefined;
export const hasMariaDb = existsSync(MARIADB);

export async function startPostgres() {
  const host = mkdtempSync(join(tmpdir(), "ringhold-postgres-"));
  if (NOBODY) chownSync(host, NOBODY.uid, NOBODY.gid);
  const options = { ...NOBODY, cwd: host };
  const settings = ["--username=postgres", "--auth=trust", "--encoding=UTF8", "--no-locale", "--no-sync"];
  execFileSync(join(POSTGRES, "../initdb"), [...settings, host], options);
  const stop = await serve(POSTGRES, ["-D", host, "-k", host, "-h", "", "-F"], options);
  return { host, url: `postgres://postgres@/postgres?host=${host}`, stop };
}

export async function startMariaDb() {
  const cwd = mkdtempSync(join(tmpdir(), "ringhold-mariadb-"));
  const socketPath = join(cwd, "socket");
  const settings = ["--no-defaults", "--user=root", "--skip-networking", `--datadir=${cwd}`];
  // Stored functions need the system tables. The package lacks a program that mariadb-install-db calls.
  const tables = readFileSync(SYSTEM_TABLES.find(existsSync), "utf8");
  const input = `create database mysql;\nuse mysql;\n${tables}`;
  execFileSync(MARIADB, [...settings, "--bootstrap"], { input, stdio: "pipe" });
  mkdirSync(join(cwd, "shop"));
  const stop = await serve(MARIADB, [...settings, "--skip-grant-tables", `--socket=${socketPath}`], { cwd });
  return { socketPath, stop };
}

/** Waits until the server is ready, and returns a function that stops it and removes its folder. */
async function serve(program, args, options) {
  const server = spawn(program, args, { ...options, stdio: ["ignore", "ignore", "pipe"] });
  const closed = once(server, "close");
  let log = "";
  await new Promise((resolve, reject) => {
    server.stderr.on("data", (text) => {
      log += text;
      if (/ready (for|to accept) connections/.test(log)) resolve();
    });
    closed.then(() => reject(new Error(log)), reject);
  });
  return async () => {
    server.kill();
    await closed;
    rmSync(options.cwd, { recursive: true });
  };
}
