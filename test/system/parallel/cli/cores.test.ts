// `ringhold node --cores` as real processes, and the manual's procedure for changing the number of replicas.
//
// @module-tag soak

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import type { NodeStatus } from "../../../../src/core/status.ts";
import { connect } from "../../../../src/index.ts";
import { findFreePorts, isPortFree } from "../../../../src/local/free-port.ts";
import { LocalCluster } from "../../../../src/local/local-cluster.ts";
import { fetchNodeStatus } from "../../../../src/local/node-http.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { COMMAND } from "../../../support/ensure-built.ts";
import { ringhold, ringholdProcess } from "../../../support/run-command.ts";

const KEYS = Array.from({ length: 500 }, (_, index) => `key:${index}`);
const V8_FLAG = "--max-inlined-bytecode-size=460";

/** A running `ringhold node --cores`. */
interface Machine {
  readonly child: ChildProcess;
  /** Resolves with the exit code once the supervisor and all its nodes have closed their output. */
  readonly closed: Promise<unknown>;
  /** Returns the PIDs of the processes started so far for this address, oldest first. */
  pids(address: string): number[];
  untilReadyLines(count: number): Promise<unknown>;
  untilLogged(text: string): Promise<unknown>;
}

function startMachine(args: readonly string[], env: NodeJS.ProcessEnv = {}): Machine {
  const child = spawn(process.execPath, [V8_FLAG, COMMAND, "node", ...args], { env });
  const closed = once(child, "close").then(([code]) => code);
  onTestFinished(async () => {
    child.kill("SIGTERM");
    await closed;
  });
  let [output, log] = ["", ""];
  child.stdout.on("data", (text) => (output += text));
  child.stderr.on("data", (text) => (log += text));
  const until = (what: string, check: () => boolean) =>
    waitFor(check, { what, timeoutMs: 90_000, explain: () => output + log });
  return {
    ...{ child, closed },
    pids: (address) =>
      [...log.matchAll(new RegExp(`"${address}","nodePid":(\\d+)`, "g"))].map(([, pid]) => Number(pid)),
    untilReadyLines: (count) => until(`${count} ready lines`, () => output.split("\n").length > count),
    untilLogged: (text) => until(text, () => log.includes(text)),
  };
}

/** Returns the first of `count` consecutive free ports. */
function freeRange(count: number): Promise<number> {
  const tryOnce = async () => {
    const [first] = await findFreePorts(1);
    const areFree = await Promise.all(
      Array.from({ length: count }, (_, index) => isPortFree(first! + index)),
    );
    return areFree.every(Boolean) && first;
  };
  return waitFor(tryOnce, { what: "free ports" });
}

function untilSafe(server: string): Promise<NodeStatus> {
  const check = async () => {
    const { code, stdout } = await ringhold(["status", "--check", "--json", "--server", server]);
    return code === 0 && (JSON.parse(stdout) as NodeStatus);
  };
  return waitFor(check, { what: "the verdict SAFE", timeoutMs: 90_000, intervalMs: 200 });
}

async function writeKeys(server: string): Promise<void> {
  await using cache = await connect(`ringhold://${server}`, { timeout: 30_000 });
  await Promise.all(KEYS.map((key) => cache.set(key, key)));
}

async function readKeys(server: string): Promise<unknown[]> {
  await using cache = await connect(`ringhold://${server}`, { timeout: 30_000, read: "quorum" });
  return await cache.getMany(KEYS);
}

test("ringhold cluster start passes its V8 flags to its nodes, and to those added later", async () => {
  const state = mkdtempSync(join(tmpdir(), "ringhold-test-"));
  onTestFinished(async () => {
    await ringhold(["cluster", "stop", "--state", state]);
    rmSync(state, { recursive: true, force: true });
  });
  const start = ["cluster", "start", "--nodes", "1", "--port", "0", "--detach", "--state", state];

  await once(spawn(process.execPath, [V8_FLAG, COMMAND, ...start], { stdio: "ignore" }), "exit");
  await ringhold(["cluster", "add", "--state", state]);

  const commands = LocalCluster.open(state)
    .nodes()
    .map(({ pid }) => readFileSync(`/proc/${pid}/cmdline`, "utf8"));
  expect(commands.map((command) => command.includes(V8_FLAG))).toEqual([true, true]);
});

describe("ringhold node --cores", () => {
  test("restarts a killed node but not a removed one, and leaves none behind when it is killed", async () => {
    const port = await freeRange(3);
    const [first, second, third] = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`, `127.0.0.1:${port + 2}`];
    const env = { RINGHOLD_CORES: "3", RINGHOLD_RECOVER: "never", RINGHOLD_STOP_TIMEOUT: "10s" };
    const machine = startMachine(["--listen", first, "--name", "core"], env);
    await machine.untilReadyLines(3);
    expect(await untilSafe(first)).toMatchObject({ recover: "never", members: { length: 3 } });
    await writeKeys(first);

    process.kill(machine.pids(first)[0]!, "SIGKILL");
    await machine.untilReadyLines(4);
    await untilSafe(second);
    const removal = await ringhold(["member", "remove", "core-3", "--server", first]);
    await machine.untilLogged("is not restarted");

    expect(removal).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^removed core-3: nothing is lost/),
    });
    expect([first, second, third].map((address) => machine.pids(address).length)).toEqual([2, 1, 1]);
    expect(await readKeys(first)).toEqual(KEYS);
    expect(readFileSync(`/proc/${machine.pids(first)[1]}/cmdline`, "utf8")).toContain(V8_FLAG);
    machine.child.kill("SIGKILL");
    await machine.closed;
    expect(await Promise.all([port, port + 1].map((each) => isPortFree(each)))).toEqual([true, true]);
  });

  test("stops all nodes and exits with 1 if a port is taken", async () => {
    const port = await freeRange(2);
    const taken = createServer((socket) => socket.destroy()).listen(port + 1, "127.0.0.1");
    onTestFinished(() => void taken.close());
    await once(taken, "listening");

    const { code, stderr } = await ringholdProcess(["node", "--cores", "2", "--listen", `127.0.0.1:${port}`]);

    expect(code).toBe(1);
    expect(stderr).toContain(`127.0.0.1:${port + 1} could not start`);
    expect(await isPortFree(port)).toBe(true);
  });

  // Only Linux has more loopback addresses than 127.0.0.1 without configuration.
  test.runIf(process.platform === "linux")(
    "forms one cluster on three machines, which loses no key when one of them stops",

    async () => {
      const port = await freeRange(2);
      const seeds = [2, 3, 4].map((host) => `127.0.0.${host}:${port}`);
      const machines = seeds.map((seed) =>
        startMachine(["--cores", "2", "--listen", seed, "--join", seeds.join()]),
      );
      await Promise.all(machines.map((machine) => machine.untilReadyLines(2)));
      expect(await untilSafe(seeds[0]!)).toMatchObject({ tolerates: "machine", members: { length: 6 } });
      await writeKeys(seeds[0]!);

      machines[2]!.child.kill("SIGTERM");

      expect(await machines[2]!.closed).toBe(0);
      expect(await readKeys(seeds[0]!)).toEqual(KEYS);
    },
  );
});

test("A warm restart changes the number of replicas, and keeps every key", async () => {
  const data = mkdtempSync(join(tmpdir(), "ringhold-test-"));
  onTestFinished(() => rmSync(data, { recursive: true, force: true }));
  const server = `127.0.0.1:${await freeRange(4)}`;

  for (const [round, replicas] of [2, 3, 2].entries()) {
    const machine = startMachine([
      "--cores",
      "4",
      "--listen",
      server,
      "--data",
      data,
      "--replicas",
      `${replicas}`,
    ]);
    await machine.untilReadyLines(4);
    const { verdict, members } = await untilSafe(server);
    if (round === 0) await writeKeys(server);

    expect(verdict).toContain(`every key has ${replicas} copies`);
    expect(await readKeys(server)).toEqual(KEYS);
    const countCopies = async () => {
      const answers = await Promise.all(members.map(({ address }) => fetchNodeStatus(address)));
      return answers.reduce((sum, { store }) => sum + store.entries, 0);
    };
    await expect.poll(countCopies, { timeout: 60_000 }).toBe(replicas * KEYS.length);
    machine.child.kill("SIGTERM");
    expect(await machine.closed).toBe(0);
  }
});
