// Runs the CLI's data commands against a node in this process.

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { identifyProcess } from "../../../../src/io/os/os-process.ts";
import { localServer } from "../../../../src/local/find-local-cluster.ts";
import { type ClusterState, STATE_DIRECTORY, StateDirectory } from "../../../../src/local/state-directory.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { savedForms } from "../../../support/encodings.ts";
import { type CommandEnd, ringhold } from "../../../support/run-command.ts";

let node: EmbeddedNode;

beforeAll(async () => {
  node = await startNode({ name: "node-1", listen: "127.0.0.1:0", memory: "16mb", logLevel: "silent" });
});
afterAll(() => node.stop());

async function run(...args: string[]): Promise<CommandEnd> {
  const { code, stdout, stderr } = await runWith("", ...args);
  return { code, stdout, stderr };
}

function runWith(stdin: string | Uint8Array, ...args: string[]): ReturnType<typeof ringhold> {
  return ringhold(args, { env: { RINGHOLD_URL: node.url }, stdin });
}

describe("ringhold get and set", () => {
  test("get prints what set stored", async () => {
    expect(await run("set", "greeting", "hello world")).toEqual({ code: 0, stdout: "OK\n", stderr: "" });
    expect(await run("get", "greeting")).toEqual({ code: 0, stdout: "hello world\n", stderr: "" });
    expect(JSON.parse((await run("get", "greeting", "--json")).stdout)).toEqual({
      key: "greeting",
      found: true,
      value: "hello world",
      version: expect.any(Number),
    });
  });

  test("get of an absent key prints nothing on stdout and exits 1", async () => {
    expect(await run("get", "absent")).toEqual({ code: 1, stdout: "", stderr: "(nil)\n" });
    expect(await run("get", "absent", "--json")).toEqual({
      code: 1,
      stdout: '{"key":"absent","found":false}\n',
      stderr: "",
    });
  });

  test("set reads a value from stdin, and keeps JSON and bytes what they are", async () => {
    await runWith('{"a":[1,2]}', "set", "piped", "-", "--as", "json");
    await runWith("no newline", "set", "raw", "-", "--as", "bytes");

    expect((await run("get", "piped")).stdout).toBe('{"a":[1,2]}\n');
    expect((await run("get", "raw")).stdout).toBe("no newline");
    expect(JSON.parse((await run("get", "raw", "--json")).stdout)).toMatchObject({
      value: { base64: Buffer.from("no newline").toString("base64") },
    });
  });

  test("set keeps binary input whole, without being told that it is binary", async () => {
    const image = Uint8Array.from({ length: 1_000 }, (_, index) => (index * 7) % 256);

    expect((await runWith(image, "set", "logo", "-")).code).toBe(0);
    expect(Buffer.from(image).equals((await runWith("", "get", "logo")).bytes)).toBe(true);

    const refused = await runWith(image, "set", "logo", "-", "--as", "text");
    expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining("--as bytes") });
  });

  test("set keeps large integers whole, alone and in JSON", async () => {
    await run("set", "id", "12345678901234567890", "--as", "number");
    await run("set", "order", '{"id":12345678901234567890}', "--as", "json");

    expect((await run("get", "id")).stdout).toBe("12345678901234567890\n");
    expect((await run("get", "order")).stdout).toBe('{"id":"12345678901234567890"}\n');
    expect(await node.cache().get("order")).toEqual({ id: 12345678901234567890n });
  });

  test.each(Object.entries(savedForms('{\n  "name": "Zoë"\n}\n')))(
    "set reads JSON from a file with %s",
    async (_form, bytes) => {
      await runWith(bytes, "set", "saved", "-", "--as", "json");

      expect(await node.cache().get("saved")).toEqual({ name: "Zoë" });
    },
  );

  test("set prints a note about milliseconds for a small TTL without a unit", async () => {
    const said = "60 is 60 milliseconds: write 60s for seconds, or 60ms";

    expect(await run("set", "k", "v", "--ttl", "60")).toEqual({
      code: 0,
      stdout: "OK\n",
      stderr: `note: ${said}\n`,
    });
    expect(JSON.parse((await run("set", "k", "v", "--ttl", "60", "--json")).stderr)).toEqual({ note: said });
    expect((await run("set", "k", "v", "--ttl", "60s")).stderr).toBe("");
  });

  test("set with a condition that does not hold stores nothing and exits 1", async () => {
    await run("set", "once", "first");

    expect((await run("set", "once", "second", "--if-absent")).code).toBe(1);
    expect((await run("set", "never", "x", "--if-present")).code).toBe(1);
    expect((await run("get", "once")).stdout).toBe("first\n");
    expect((await run("get", "never")).code).toBe(1);
  });

  test("set replaces the version that get told of, and no later one", async () => {
    await run("set", "stock", "7");
    const { version } = JSON.parse((await run("get", "stock", "--json")).stdout);

    expect((await run("set", "stock", "6", "--if-version", `${version}`)).code).toBe(0);
    expect((await run("set", "stock", "5", "--if-version", `${version}`)).code).toBe(1);
    expect((await run("get", "stock")).stdout).toBe("6\n");
  });
});

describe("ringhold incr, ttl, touch, has, del, locate, keys, size, clear", () => {
  test("incr counts, by any number, and refuses what is no number", async () => {
    expect((await run("incr", "hits")).stdout).toBe("1\n");
    expect((await run("incr", "hits", "--by", "2.5")).stdout).toBe("3.5\n");
    await run("set", "word", "abc");

    const refused = await run("incr", "word");

    expect(refused.code).toBe(1);
    expect(refused.stderr).toMatch(/^error: .*\[ERR_NOT_A_NUMBER\]\n$/);
  });

  test("ttl tells how long a key lives, and touch changes it", async () => {
    await run("set", "short", "x", "--ttl", "100s");
    await run("set", "long", "x");

    const ttlMs = Number((await run("ttl", "short")).stdout);
    expect(ttlMs).toBeGreaterThan(60_000);
    expect(ttlMs).toBeLessThanOrEqual(100_000);
    expect((await run("ttl", "long")).stdout).toBe("none\n");
    expect((await run("touch", "long", "1h")).stdout).toBe("true\n");
    expect(Number((await run("ttl", "long")).stdout)).toBeGreaterThan(3_000_000);
    expect((await run("touch", "long", "none")).stdout).toBe("true\n");
    expect((await run("ttl", "long")).stdout).toBe("none\n");
    expect((await run("ttl", "absent")).code).toBe(1);
  });

  test("del prints how many keys existed, and has sees it", async () => {
    await run("set", "doomed", "x");
    expect(await run("has", "doomed")).toMatchObject({ code: 0, stdout: "true\n" });

    expect((await run("del", "doomed", "absent")).stdout).toBe("1\n");
    expect(await run("has", "doomed")).toMatchObject({ code: 1, stdout: "false\n" });
  });

  test("locate names the slot and the nodes", async () => {
    // CRC16-XMODEM("123456789") is 0x31C3, the check value of the Redis Cluster specification.
    expect((await run("locate", "123456789")).stdout).toBe("slot 12739  nodes node-1\n");
    expect(JSON.parse((await run("locate", "123456789", "--json")).stdout)).toEqual({
      key: "123456789",
      slot: 12739,
      replicas: ["node-1"],
    });
  });

  test.each([[[]], [["--yes"]]])(
    "clear --prefix with %j deletes only the keys with the prefix",
    async (flags) => {
      const keys = ["café:1", "café:2", "café"];
      for (const key of keys) await run("set", key, "x");

      expect(await run("clear", "--prefix", "café:", ...flags)).toEqual({
        code: 0,
        stdout: "OK\n",
        stderr: "",
      });
      expect(await node.cache().getMany(keys)).toEqual([undefined, undefined, "x"]);
    },
  );

  test.each([
    [["--prefix", "", "--yes"], 2, "must not be empty"],
    [["--prefix", "--yes"], 2, "must not be empty"],
    [["--prefix", "kept*"], 0, "not a pattern"],
    [[], 2, "add --yes"],
  ])("clear with %j deletes nothing and says why, whatever RINGHOLD_PREFIX is", async (flags, code, text) => {
    await run("set", "kept", "x");

    const end = await ringhold(["clear", ...flags], {
      env: { RINGHOLD_URL: node.url, RINGHOLD_PREFIX: "k" },
    });

    expect(end).toMatchObject({ code, stderr: expect.stringContaining(text) });
    expect(await node.cache().has("kept")).toBe(true);
  });

  test("keys lists, size counts, and clear --yes empties", async () => {
    await run("clear", "--yes");
    for (const key of ["a:1", "a:2", "b:1"]) await run("set", key, "x");

    const listed = (await run("keys", "--prefix", "a:")).stdout.trim().split("\n").sort();
    expect(listed).toEqual(["a:1", "a:2"]);
    expect((await run("size")).stdout).toBe("3\n");
    expect((await run("clear", "--yes")).stdout).toBe("OK\n");
    expect((await run("size")).stdout).toBe("0\n");
  });
});

describe("ringhold status", () => {
  test("shows the members table and a verdict, and the node's whole status as JSON", async () => {
    const table = (await run("status")).stdout;
    expect(table).toMatch(/^node +state +zone/);
    expect(table).toMatch(/\nnode-1 +active /);
    expect(table.trimEnd().split("\n").at(-1)).toBe("UNSAFE: every key has 1 copy, add nodes");

    expect(JSON.parse((await run("status", "--json")).stdout)).toMatchObject({ id: "node-1", isReady: true });
  });
});

describe("ringhold dashboard", () => {
  test("prints a URL that serves the dashboard", async () => {
    const { code, stdout } = await run("dashboard", "--print");

    expect([code, stdout]).toEqual([0, `${node.url.replace("ringhold:", "http:")}/\n`]);
    expect(await (await fetch(stdout.trim())).text()).toContain("<title>Ringhold</title>");
  });

  test.runIf(process.platform === "linux")("opens it as the desktop opens addresses", async () => {
    const folder = mkdtempSync(join(tmpdir(), "ringhold-test-"));
    const opened = join(folder, "opened");
    const env = { RINGHOLD_URL: node.url, PATH: `${folder}:/usr/bin:/bin` };
    const opener = `#!/bin/sh\necho "$1" > ${opened}.new && mv ${opened}.new ${opened}\n`;
    writeFileSync(join(folder, "xdg-open"), opener, { mode: 0o755 });

    const { stdout } = await ringhold(["dashboard"], { env });
    await waitFor(() => existsSync(opened), { what: "the page to be opened" });

    expect(readFileSync(opened, "utf8")).toBe(stdout);
    rmSync(folder, { recursive: true });
  });
});

describe("ringhold and a cluster of another name", () => {
  test("is refused unless it is named", async () => {
    const refused = await run("get", "k", "--cluster", "other");

    expect(refused.stderr).toContain('Cluster names differ: "ringhold" at node node-1');
    expect((await run("set", "k", "v", "--cluster", "ringhold")).code).toBe(0);
  });
});

describe("ringhold in the folder of a local cluster", () => {
  const folder = mkdtempSync(join(tmpdir(), "ringhold-here-"));
  afterAll(() => rmSync(folder, { recursive: true }));

  /** Writes a local cluster's state file that lists the test's node, so that the CLI finds the node there. */
  function remember(process: ClusterState["nodes"][number]["process"], secretFile?: string): void {
    new StateDirectory(join(folder, STATE_DIRECTORY)).write({
      format: 1,
      id: "here",
      basePort: 0,
      nodeArguments: [],
      secretFile,
      nodes: [{ name: "node-1", port: Number(new URL(node.url).port), process }],
    });
  }

  test("finds it at the ports that it was started with, unless told of another", async () => {
    remember(identifyProcess(process.pid));
    const elsewhere = await closedAddress();

    expect((await ringhold(["set", "where", "here"], { cwd: folder })).code).toBe(0);
    expect(await node.cache().get("where")).toBe("here");
    expect((await ringhold(["status"], { cwd: folder })).stdout).toContain("node-1");

    const told = await ringhold(["get", "where", "--timeout", "300ms", "--server", elsewhere], {
      cwd: folder,
    });
    expect(told.stderr).toContain(elsewhere);
  });

  test("reads the secret where the cluster has it", async () => {
    remember(identifyProcess(process.pid), join(folder, "gone"));

    const { stderr } = await ringhold(["get", "where"], { cwd: folder });

    expect(stderr).toContain(`--secret-file ${join(folder, "gone")} cannot be read`);
  });

  test("does not look for one that has ended", () => {
    const path = join(folder, STATE_DIRECTORY);
    remember(identifyProcess(process.pid));
    expect(localServer(path)?.seeds).toEqual([new URL(node.url).host]);

    remember({ pid: process.pid, startTime: "another" });

    expect(localServer(path)).toBeUndefined();
  });
});

describe("ringhold without a cluster", () => {
  test("exits 1 and names the address when nobody listens", async () => {
    const server = await closedAddress();

    for (const args of [["get", "k", "--timeout", "500ms"], ["status"]]) {
      const { code, stdout, stderr } = await ringhold([...args, "--server", server]);

      expect([code, stdout]).toEqual([1, ""]);
      expect(stderr).toContain(server);
      expect(stderr).toContain("start a cluster with `ringhold cluster start`");
      expect(stderr.trim().split("\n")).toHaveLength(1);
    }
  });
});
