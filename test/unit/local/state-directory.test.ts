// Tests the state file in which a local cluster is recorded.

import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { identifyProcess } from "../../../src/io/os/os-process.ts";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { type ClusterState, livingNodes, StateDirectory } from "../../../src/local/state-directory.ts";

let root: string;
const state: ClusterState = {
  format: 1,
  id: "0123456789abcdef",
  basePort: 7400,
  nodeArguments: [],
  nodes: [{ name: "node-1", port: 7400 }],
};

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "ringhold-test-"));
});
afterEach(() => {
  rmSync(root, { recursive: true, force: true });
});

describe("StateDirectory", () => {
  test("gives back what was written, and nothing after it was cleared", () => {
    const directory = new StateDirectory(join(root, "state"));
    expect(directory.read()).toBeUndefined();

    directory.write(state);
    expect(directory.read()).toEqual(state);
    directory.update((now) => ({ ...now, nodes: [] }));
    expect(directory.readOrThrow().nodes).toEqual([]);

    directory.removeAll();
    expect(existsSync(join(root, "state"))).toBe(false);
  });

  test("has Git ignore a directory named .ringhold, but no other, and removes that file with the rest", () => {
    const [own, other] = [new StateDirectory(join(root, ".ringhold")), new StateDirectory(join(root, "etc"))];

    for (const each of [own, other]) each.write(state);

    expect([own, other].map(({ path }) => existsSync(join(path, ".gitignore")))).toEqual([true, false]);
    own.removeAll();
    expect(existsSync(own.path)).toBe(false);
  });

  test("throws with advice when the state file is missing or is not a cluster's", () => {
    const directory = new StateDirectory(root);
    expect(() => directory.readOrThrow()).toThrow(
      /^No local cluster in .*: start one with `ringhold cluster start`/,
    );

    writeFileSync(join(root, "cluster.json"), "{");
    expect(() => directory.read()).toThrow(/is not the state of a local cluster: remove it, or name another/);
  });

  // The test needs /proc, where even root cannot create a directory. Only Linux has it.
  test.skipIf(!existsSync("/proc/self"))(
    "write throws with the path when the directory cannot be created",
    () => {
      const directory = new StateDirectory("/proc/ringhold/state");

      expect(() => directory.write(state)).toThrow(
        /^Cannot write to the state directory \/proc\/ringhold\/state \(ENOENT\)/,
      );
    },
  );

  test("counts as living only nodes whose very process still runs", () => {
    const self = identifyProcess(process.pid)!;
    const nodes = [
      { name: "node-1", port: 1, process: self },
      { name: "node-2", port: 2, process: { ...self, startTime: "another" } },
      { name: "node-3", port: 3 },
    ];

    expect(livingNodes({ ...state, nodes }).map((node) => node.name)).toEqual(["node-1"]);
  });
});

describe("LocalCluster", () => {
  test("open throws with advice when the processes are gone", () => {
    new StateDirectory(root).write(state);

    expect(() => LocalCluster.open(root)).toThrow(/is not running any more: start it again with/);
  });

  test("start refuses when a cluster runs in the directory already", async () => {
    const self = identifyProcess(process.pid)!;
    new StateDirectory(root).write({ ...state, nodes: [{ name: "node-1", port: 1, process: self }] });

    await expect(LocalCluster.start({ stateDirectory: root })).rejects.toThrow(
      /A cluster is already running in .* \(node-1\): stop it with `ringhold cluster stop`/,
    );
  });
});
