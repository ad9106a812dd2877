// Tests `ringhold cluster` as people use it: one terminal runs the cluster, and another injects faults.

import { once } from "node:events";
import { createServer } from "node:net";
import { dirname } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { findFreePorts, isPortFree } from "../../../../src/local/free-port.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { allGone, ClusterFolder } from "../../../support/cluster-command.ts";
import { ringhold } from "../../../support/run-command.ts";

let folder: ClusterFolder;

beforeEach(() => {
  folder = new ClusterFolder();
});
afterEach(() => folder.remove());

const cluster = (...args: string[]) => folder.run(...args);

describe("ringhold cluster restart", () => {
  test("names the node that it waits for after two kills, and reuses the port after all three", async () => {
    const { child } = await folder.startForeground();
    const [first] = folder.nodes();
    for (const name of ["node-1", "node-2"]) await cluster("kill", name);

    expect(await cluster("restart", "node-1")).toMatchObject({
      code: 0,
      stdout: `restarted node-1, which waits for node-2:\n  ringhold cluster restart node-2 --state ${folder.state}\n`,
    });

    for (const name of ["node-1", "node-3"]) await cluster("kill", name);
    expect((await cluster("status")).stderr).toContain("ringhold cluster restart NAME");

    expect(await cluster("restart", "node-1")).toMatchObject({ code: 0, stdout: "restarted node-1\n" });
    expect((await ringhold(["set", "a", "1", "--server", first!.address])).code).toBe(0);
    await Promise.all([once(child, "exit"), cluster("stop")]);
  });
});

test("snapshot succeeds after member remove, in a cluster that RINGHOLD_CLUSTER names", async () => {
  const here = { cwd: dirname(folder.state) };
  const named = { ...here, env: { RINGHOLD_CLUSTER: "test-1" } };
  await ringhold(["cluster", "start", "--nodes", "2", "--port", "0", "--data", "data", "--detach"], named);
  try {
    expect(await ringhold(["set", "a", "1"], named)).toMatchObject({ code: 0, stderr: "" });
    expect(await ringhold(["get", "a"], here)).toMatchObject({ code: 0, stdout: "1\n" });
    expect((await ringhold(["member", "remove", "node-2"], named)).code).toBe(0);

    expect(await ringhold(["snapshot"], named)).toMatchObject({ code: 0, stdout: "node-1  written\n" });
  } finally {
    await ringhold(["cluster", "stop"], here);
  }
});

describe("ringhold cluster start", () => {
  test("prints the url, follows what happens to the nodes, and stops all of them on Ctrl-C", async () => {
    const { child, output } = await folder.startForeground();
    expect(output()).toMatch(/^3 nodes ready in \d+\.\d s: ringhold:\/\/127\.0\.0\.1:\d+,/);
    const before = folder.nodes();

    expect(await cluster("kill", "node-2")).toMatchObject({ code: 0, stdout: "killed node-2\n" });
    await waitFor(() => output().includes("node-2 dead"), { what: "the line about the death" });
    expect(await cluster("restart", "node-2")).toMatchObject({ code: 0, stdout: "restarted node-2\n" });
    await waitFor(() => /node-2 active[^\n]*SAFE[^\n]*\n$/.test(output()), {
      what: "the line about the return",
    });

    const after = folder.nodes();
    child.kill("SIGINT");
    expect(await once(child, "exit")).toEqual([0, null]);
    await allGone([...before, ...after]);
    expect((await cluster("status")).stderr).toMatch(/^error: No local cluster in/);
  });

  test("leaves no node behind when it is killed itself, added ones included", async () => {
    const { child } = await folder.startForeground();
    expect((await cluster("add")).stdout).toMatch(/^added node-4, /);
    const before = folder.nodes();
    expect(before).toHaveLength(4);

    child.kill("SIGKILL");

    await allGone(before);
  });

  test("with --detach returns and leaves the nodes running until they are stopped", async () => {
    const started = await cluster("start", "--nodes", "2", "--port", "0", "--detach", "--json");
    expect(started.code).toBe(0);
    expect(JSON.parse(started.stdout)).toMatchObject({ url: expect.stringMatching(/^ringhold:\/\//) });
    const before = folder.nodes();
    expect(before.map((node) => node.state)).toEqual(["running", "running"]);

    const again = await cluster("start", "--nodes", "2", "--port", "0", "--detach");
    expect(again).toMatchObject({ code: 1, stdout: "" });
    expect(again.stderr).toMatch(
      /^error: A cluster is already running in .*: stop it with `ringhold cluster stop`/,
    );

    expect((await cluster("stop")).stdout).toBe("stopped node-1, node-2\n");
    await allGone(before);
  });

  test("gives two nodes that are added at once names and ports of their own", async () => {
    await cluster("start", "--nodes", "1", "--port", "0", "--detach");

    await Promise.all([folder.open().add(), folder.open().add()]);

    expect(folder.nodes().map(({ name, state }) => [name, state])).toEqual(
      ["node-1", "node-2", "node-3"].map((name) => [name, "running"]),
    );
    expect(new Set(folder.nodes().map(({ port }) => port)).size).toBe(3);
  });

  test("replaces the state of a cluster whose processes are gone, with a note", async () => {
    await cluster("start", "--nodes", "1", "--port", "0", "--detach");
    for (const node of folder.nodes()) process.kill(node.pid!, "SIGKILL");
    await waitFor(() => !isOpen(), { what: "the node to be gone" });
    expect((await cluster("kill", "node-1")).stderr).toMatch(/is not running any more: start it again with/);

    const { code, stderr } = await cluster("start", "--nodes", "1", "--port", "0", "--detach");

    expect(stderr).toMatch(/^Replacing .*: the cluster it describes is gone\n/);
    expect(code).toBe(0);
  });

  test("exits with 1, names the port and starts nothing when a port is in use", async () => {
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    const { port } = server.address() as { port: number };

    const { code, stderr } = await cluster("start", "--nodes", "1", "--port", String(port));
    server.close();

    expect(stderr).toMatch(new RegExp(`^error: Port ${port} is in use .*--port 0\n$`));
    expect(code).toBe(1);
  });
});

describe("A cluster that was stopped from another terminal", () => {
  test("leaves the state of a replacement cluster intact when it ends", async () => {
    const { child } = await folder.startForeground("--nodes", "1", "--memory", "16mb");
    // Suspend the foreground command, as Ctrl-Z does, so that it does not notice that its nodes stop.
    child.kill("SIGSTOP");
    await cluster("stop");
    await cluster("start", "--nodes", "1", "--port", "0", "--detach");
    const ended = once(child, "exit");
    child.kill("SIGCONT");

    expect(await ended).toEqual([0, null]);
    expect((await cluster("status")).code).toBe(0);
    expect(folder.nodes().map(({ state }) => state)).toEqual(["running"]);
  });
});

describe("Ports of nodes and of their Redis servers", () => {
  test("differ for a node that is added, also when the two ranges meet", async () => {
    const [port] = await freeRun(6);
    await cluster("start", "--nodes", "1", "--port", `${port}`, "--redis-port", `${port! + 1}`, "--detach");

    const added = await cluster("add");

    expect(added).toMatchObject({ code: 0, stderr: "" });
  });
});

describe("ringhold cluster pause, resume, remove, status", () => {
  test("change the node's state, which cluster status then shows", async () => {
    await cluster("start", "--nodes", "3", "--port", "0", "--detach");
    await cluster("pause", "node-3");
    expect((await cluster("status")).stdout).toMatch(/\nnode-3 +paused /);
    await cluster("resume", "node-3");
    await folder.open().untilSafe();
    // Retry, because the node that answers `status` may learn of the resumed node a little later.
    await vi.waitFor(
      async () => {
        const table = (await cluster("status")).stdout;
        expect(table).toMatch(/\nnode-3 +active /);
        expect(table.trimEnd().split("\n").at(-1)).toMatch(/^SAFE/);
      },
      { timeout: 20_000, interval: 500 },
    );

    const before = folder.nodes();
    expect(await cluster("remove", "node-3")).toMatchObject({ code: 0, stdout: "removed node-3\n" });
    await allGone(before.filter((node) => node.name === "node-3"));
    await vi.waitFor(async () => expect((await cluster("status")).stdout).not.toContain("node-3"));

    const unknown = await cluster("kill", "node-9");
    expect(unknown.stderr).toBe("error: There is no node node-9 in this cluster: it has node-1, node-2\n");
    expect(unknown.code).toBe(1);
  });
});

function isOpen(): boolean {
  try {
    folder.open();
    return true;
  } catch {
    return false;
  }
}

/** Finds `count` consecutive free ports. */
async function freeRun(count: number): Promise<number[]> {
  for (;;) {
    const [first] = await findFreePorts(1);
    const run = Array.from({ length: count }, (_, index) => first! + index);
    const isFree = await Promise.all(run.map(isPortFree));
    if (isFree.every(Boolean)) return run;
  }
}
