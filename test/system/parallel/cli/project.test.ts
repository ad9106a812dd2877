// A local cluster in a project's folder, used from its subfolders and beside Git.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { startNode } from "../../../../src/index.ts";
import type { LocalNode } from "../../../../src/local/cluster-record.ts";
import { allGone } from "../../../support/cluster-command.ts";
import { COMMAND } from "../../../support/ensure-built.ts";
import { run } from "../../../support/programs.ts";
import { ringhold } from "../../../support/run-command.ts";

let root: string;
const git = (line: string) => run("git", ["-C", root, ...line.split(" ")]);
const inSubfolder = (line: string) => ringhold(line.split(" "), { cwd: join(root, "src") });

beforeEach(async () => {
  root = realpathSync(mkdtempSync(join(tmpdir(), "ringhold my shop-")));
  mkdirSync(join(root, "src"));
  await git("init --quiet");
});
afterEach(async () => {
  await ringhold(["cluster", "stop"], { cwd: root });
  rmSync(root, { recursive: true });
});

async function start(count: number): Promise<LocalNode[]> {
  const flags = `cluster start --nodes ${count} --port 0 --memory 16mb --detach --json`;
  return JSON.parse((await ringhold(flags.split(" "), { cwd: root })).stdout).nodes;
}

test("cluster stop finds the cluster from a subfolder, and Git ignores its state", async () => {
  const nodes = await start(1);
  expect(await git("status --porcelain")).toBe("");

  expect(await inSubfolder("cluster stop")).toMatchObject({ code: 0, stdout: "stopped node-1\n" });

  await allGone(nodes);
});

test("after git clean, commands still reach the nodes, and cluster stop ends them", {
  tags: "linux",
}, async () => {
  const nodes = await start(2);
  const flag = `--state '${join(root, ".ringhold")}'`;
  await git("clean -fdx");
  mkdirSync(join(root, "src"));

  expect((await inSubfolder("dashboard --print")).stdout).toBe(`http://${nodes[0]!.address}/\n`);
  expect((await inSubfolder("cluster add")).stderr).toContain("its nodes still run (node-1, node-2)");
  expect((await inSubfolder("cluster stop --state other")).stderr).toContain("name a running one: --state");
  expect((await inSubfolder(`cluster start --nodes 1 --port ${nodes[1]!.port}`)).stderr).toContain(
    `by node-2 of a local Ringhold cluster, which \`ringhold cluster stop ${flag}\` stops`,
  );
  expect(await inSubfolder("cluster stop")).toMatchObject({ code: 0, stdout: "stopped node-1, node-2\n" });
  await allGone(nodes);
});

test.each([
  [{ name: "mine" }, "the Ringhold node mine"],
  [{ secret: "a secret of sixteen bytes" }, "a Ringhold node"],
])("cluster start says that a node with %j has its port", async (options, owner) => {
  await using node = await startNode({ listen: "127.0.0.1:0", ...options });

  const { code, stderr } = await inSubfolder(`cluster start --nodes 1 --port ${new URL(node.url).port}`);

  expect([code, stderr]).toEqual([1, expect.stringContaining(`in use by ${owner},`)]);
});

test("cluster add and restart say what will be discarded, right after two of three nodes were killed", async () => {
  await start(3);
  for (const name of ["node-1", "node-2"]) await inSubfolder(`cluster kill ${name}`);

  const added = await inSubfolder("cluster add --dry-run");
  const restarted = await inSubfolder("cluster restart node-1");

  expect(added.stderr).toMatch(
    /^note: .* node-1, node-2, all entries will be discarded.*cluster restart NAME/,
  );
  expect(restarted.stderr).toMatch(/^note: unless .* all entries will be discarded/);
});

test.each(["Ctrl-C", "a closed pipe"])(
  "cluster logs --follow prints a new node's lines, and ends quietly at %s",
  { tags: "posix" },
  async (cause) => {
    const log = (name: string) => appendFileSync(join(root, ".ringhold", "logs", `${name}.log`), "hello\n");
    mkdirSync(join(root, ".ringhold", "logs"), { recursive: true });
    log("node-1");
    const child = spawn(process.execPath, [COMMAND, "cluster", "logs", "--follow"], {
      cwd: join(root, "src"),
    });
    onTestFinished(() => void child.kill("SIGKILL"));
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
    await vi.waitFor(() => expect(output).toContain("node-1"));
    log("node-2");
    await vi.waitFor(() => expect(output).toContain("node-2"));

    if (cause === "Ctrl-C") child.kill("SIGINT");
    else child.stdout.destroy().once("close", () => log("node-1"));

    expect(await once(child, "close")).toEqual([0, null]);
    expect(output).toMatch(/^( +node-\d +hello\n){2}$/);
  },
);
