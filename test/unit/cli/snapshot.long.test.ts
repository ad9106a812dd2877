// Tests `ringhold snapshot`: writing a snapshot on demand, and moving entries to another cluster.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type EmbeddedNode, startNode } from "../../../src/index.ts";
import { run } from "../../support/programs.ts";
import { ringhold } from "../../support/run-command.ts";

const folder = mkdtempSync(join(tmpdir(), "ringhold-snapshot-"));
let node: EmbeddedNode;
let other: EmbeddedNode;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0", data: join(folder, "data"), snapshotEvery: 0 });
  other = await startNode({ listen: "127.0.0.1:0" });
});

afterAll(async () => {
  await Promise.all([node.stop(), other.stop()]);
  rmSync(folder, { recursive: true, force: true });
});

/**
 * Runs `ringhold snapshot`. RINGHOLD_URL is set too, so that a wrong flag cannot reach the default address.
 */
const snapshot = (on: EmbeddedNode, ...args: string[]) =>
  ringhold(["snapshot", ...args, "--server", on.url], { env: { RINGHOLD_URL: on.url } });

describe("ringhold snapshot", () => {
  test("writes a snapshot on every node, and exits with 1 for a node without a data folder", async () => {
    const written = await snapshot(node);
    const refused = await snapshot(other, "--json");

    expect(written).toMatchObject({ code: 0, stdout: `${node.id}  written\n` });
    expect(readdirSync(join(folder, "data")).filter((name) => name.startsWith("snapshot-"))).toHaveLength(1);
    expect(refused.code).toBe(1);
    expect(refused.stdout).toContain("start it with --data");
  });

  test("import says how many entries were evicted when the file does not fit a node with a secret", async () => {
    const secret = "a secret of sixteen bytes";
    const small = await startNode({ listen: "127.0.0.1:0", memory: "16mb", secret });
    onTestFinished(() => small.stop());
    const file = join(folder, "too-large.jsonl");
    const lines = Array.from({ length: 3_000 }, (_, key) =>
      JSON.stringify({ key: `${key}`, value: "v".repeat(8_000) }),
    );
    writeFileSync(file, lines.join("\n"));

    const { code, stdout, stderr } = await ringhold(["snapshot", "import", file, "--json"], {
      env: { RINGHOLD_URL: small.url, RINGHOLD_SECRET: secret },
    });

    const { stored, evicted } = JSON.parse(stdout);
    expect([code, stored]).toEqual([0, 3_000]);
    expect(stderr).toContain("the cache is full, and evicted");
    // The store goes on freeing a few segments after the last write.
    expect((stored - evicted) / (await small.cache().size())).toBeCloseTo(1, 1);
  });

  describe("import of a collection over 8 MiB", () => {
    const MEMBERS = Array.from({ length: 2_500 }, (_, index) => `${index}`.padEnd(4_000, "m"));
    const importLines = (on: EmbeddedNode, lines: readonly object[]) => {
      const file = join(folder, "collections.jsonl");
      writeFileSync(file, lines.map((line) => JSON.stringify(line)).join("\n"));
      return snapshot(on, "import", file, "--json");
    };

    test("stores it in pieces, and keeps its order, TTL and tags", async () => {
      const target = await startNode({ listen: "127.0.0.1:0" });
      onTestFinished(() => target.stop());
      const [file, expiresAt] = [join(folder, "collections-again.jsonl"), Date.now() + 3_600_000];
      const lines = [
        { key: "list", list: [...MEMBERS, MEMBERS[0]], tags: ["large"] },
        { key: "scores", sortedSet: Object.fromEntries(MEMBERS.map((member, index) => [member, index])) },
        { database: 3, redisKey: "k".repeat(2_000), set: MEMBERS },
      ];

      await importLines(target, [{ ...lines[0], expiresAt: new Date(expiresAt) }, ...lines.slice(1)]);

      await snapshot(target, "export", file);
      const exported = readFileSync(file, "utf8")
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line));
      const nameOf = ({ key = "z" }: { key?: string }): string => key;
      exported.sort((a, b) => nameOf(a).localeCompare(nameOf(b)));
      expect(
        lines.map((line, index) =>
          isDeepStrictEqual({ ...exported[index], expiresAt: 0 }, { ...line, expiresAt: 0 }),
        ),
      ).toEqual([true, true, true]);
      expect(Math.abs(Date.parse(exported[0].expiresAt) - expiresAt)).toBeLessThan(30_000);
      // A node lists the large collections that it has stored whole.
      expect(Math.max(...target.status().largeCollections!.map(({ bytes }) => bytes))).toBeLessThan(2 ** 20);
    });

    test("stores none of it when it exceeds the node's limit", async () => {
      const small = await startNode({ listen: "127.0.0.1:0", memory: "36mb" });
      onTestFinished(() => small.stop());

      const { code, stderr } = await importLines(small, [{ key: "set", set: MEMBERS }]);

      expect([code, stderr]).toEqual([1, expect.stringContaining("allowed")]);
      expect(await small.cache().has("set")).toBe(false);
    });
  });

  test("export and import carry keys, values, times to live and tags", async () => {
    const file = join(folder, "entries.jsonl");
    const cache = node.cache();
    await cache.set("plain", { a: [1, "ü"] }, { tags: ["some"] });
    await cache.set("bytes", new Uint8Array([0, 255]), { ttl: "1h" });
    await cache.set("map", new Map([[1, 2n]]));

    const exported = await snapshot(node, "export", file);
    const again = await snapshot(node, "export", file);
    const imported = await snapshot(other, "import", file, "--json");

    expect(exported).toMatchObject({ code: 0, stderr: "3 entries written\n" });
    expect(again.stderr).toContain("already exists");
    expect(readFileSync(file, "utf8").split("\n")).toHaveLength(4);
    expect(JSON.parse(imported.stdout)).toEqual({ stored: 3, expired: 0, bad: 0 });
    const copies = other.cache();
    expect(await copies.getMany(["plain", "bytes", "map"])).toEqual([
      { a: [1, "ü"] },
      Buffer.of(0, 255),
      new Map([[1, 2n]]),
    ]);
    expect((await copies.getEntry("plain"))?.tags).toEqual(["some"]);
    expect((await copies.getEntry("bytes"))?.expiresAt).toBeGreaterThan(0);
  });

  test("bad lines are named and not fatal, in any encoding", async () => {
    const file = join(folder, "by-hand.jsonl");
    const lines = [
      '{"key":"one","value":1}',
      "nonsense",
      "",
      '{"key":"old","value":1,"expiresAt":5}',
      '{"key":"ü","value":2}',
    ];
    writeFileSync(file, `\ufeff${lines.join("\r\n")}`, "utf16le");

    const { code, stdout, stderr } = await snapshot(other, "import", file);

    expect({ code, stdout }).toEqual({
      code: 1,
      stdout: "2 entries stored, 1 had expired, 1 line left out\n",
    });
    expect(stderr).toContain("line 2 is left out");
    expect(await other.cache().getMany(["one", "ü", "old"])).toEqual([1, 2, undefined]);
  });
});

describe("ringhold snapshot export", () => {
  test("writes many entries once each, without a listener for each", async () => {
    const file = join(folder, "many.jsonl");
    await node
      .cache()
      .setMany(Array.from({ length: 2_000 }, (_, id) => [`many:${id}`, "x".repeat(100)] as const));
    const warn = vi.spyOn(process, "emitWarning");
    onTestFinished(() => warn.mockRestore());

    const { stderr } = await snapshot(node, "export", file, "--prefix", "many:");

    expect(stderr).toBe("2000 entries written\n");
    expect(new Set(readFileSync(file, "utf8").trimEnd().split("\n")).size).toBe(2_000);
    expect(warn).not.toHaveBeenCalled();
  });

  test("leaves no file when it fails", async () => {
    const empty = mkdtempSync(join(folder, "failed-"));
    const server = ["--server", node.url, "--cluster", "another"];

    const { code } = await ringhold(["snapshot", "export", join(empty, "all.jsonl"), ...server]);

    expect({ code, files: readdirSync(empty) }).toEqual({ code: 1, files: [] });
  });

  test("leaves out held locks, but not other values under such keys", async () => {
    const view = node.cache().view("held:");
    await using _lock = await view.lock("job");
    await view.set("lock:mine", "token");

    const { stdout } = await snapshot(node, "export", "-", "--prefix", "held:");

    expect(stdout).toBe('{"key":"held:lock:mine","value":"token"}\n');
  });

  test.runIf(process.platform !== "win32")("writes to a pipe, and import reads from one", async () => {
    const pipe = join(folder, "pipe");
    await run("mkfifo", [pipe]);
    await node.cache().set("piped", 1);

    const reading = readFile(pipe);
    await snapshot(node, "export", pipe, "--prefix", "piped");
    await Promise.all([writeFile(pipe, await reading), snapshot(other, "import", pipe)]);

    expect(await other.cache().get("piped")).toBe(1);
  });
});

describe("ringhold snapshot import", () => {
  const importText = (stdin: string | Uint8Array, ...flags: string[]) =>
    ringhold(["snapshot", "import", "-", "--server", other.url, ...flags], { stdin });

  test("reads an export of the first format whole, but for its lock", async () => {
    const file = fileURLToPath(new URL("../../support/fixtures/export-1.jsonl", import.meta.url));
    const cache = other.cache();

    const { code, stdout, stderr } = await snapshot(other, "import", file);

    expect({ code, stdout }).toEqual({
      code: 0,
      stdout: "5 entries stored, 0 had expired, 0 lines left out\n",
    });
    expect(stderr).toContain("1 lock of the exporting cluster was not stored");
    expect(await cache.getEntry("text")).toMatchObject({
      value: "a\u2028b\u0085ü",
      tags: ["t"],
    });
    expect(await cache.getMany(["bytes", "map", "far", "lock:mine", "app:lock:job"])).toEqual([
      ...[Buffer.of(0, 255), new Map([[1n, new Date(5)]]), { n: 1 }, { holder: "me" }, undefined],
    ]);
  });

  test("refuses the lines of a Windows-1252 file that are not ASCII", async () => {
    const lines = ["Müller", "Miller", "Möller"].map((key) => JSON.stringify({ key, value: 1 }));

    const { code, stdout, stderr } = await importText(Buffer.from(lines.join("\n"), "latin1"));

    expect({ code, stdout }).toEqual({
      code: 1,
      stdout: "1 entry stored, 0 had expired, 2 lines left out\n",
    });
    expect(stderr).toMatch(
      /^line 1 is left out: the line is not UTF-8.*\nline 3 is left out: the line is not UTF-8/,
    );
  });

  test.each(["utf8", "utf16le"] as const)("reads %s with a byte order mark from stdin", async (encoding) => {
    await importText(Buffer.from(`\ufeff{"key":"${encoding}","value":1}\n`, encoding));

    expect(await other.cache().get(encoding)).toBe(1);
  });

  test("applies a ttl in the unit given, and notes an unknown field once", async () => {
    const line = '{"key":"brief","value":1,"ttl":3600,"owner":"ada"}\n';

    const refused = await importText(line);
    const taken = await importText(line.repeat(2), "--ttl-unit", "s");

    expect(refused).toMatchObject({ code: 1, stderr: expect.stringContaining("--ttl-unit") as string });
    expect(taken).toMatchObject({ code: 0, stderr: 'note: "owner" is ignored (first on line 1)\n' });
    expect((await other.cache().getEntry("brief"))?.expiresAt).toBeGreaterThan(Date.now() + 3_000_000);
  });

  test("keeps the last of several lines with one key", async () => {
    const lines = Array.from({ length: 50 }, (_, value) => ({ key: "same", value, pinned: value < 49 }));

    await importText(lines.map((line) => JSON.stringify(line)).join("\n"));

    expect(await other.cache().get("same")).toBe(49);
  });

  test("names the exact --skip when the cluster refuses a write", async () => {
    await using small = await startNode({ listen: "127.0.0.1:0", memory: "4mb" });
    const pinned = { value: "x".repeat(50_000), pinned: true };
    const fill = async () => {
      for (let id = 0; id < 100; id++) await small.cache().set(`pin${id}`, pinned.value, { pinned: true });
    };
    await expect(fill()).rejects.toMatchObject({ code: "ERR_FULL" });
    const lines = Array.from({ length: 400 }, (_, id) => ({
      key: `k${id}`,
      ...(id === 300 ? pinned : { value: 1 }),
    }));
    const stdin = lines.map((line) => JSON.stringify(line)).join("\n");

    const { code, stderr } = await ringhold(["snapshot", "import", "-", "--server", small.url], { stdin });

    expect(code).toBe(1);
    expect(stderr).toContain("resume with --skip 300\n");
  });

  test("says that an empty file is empty", async () => {
    expect(await importText("")).toMatchObject({ code: 0, stderr: "note: the input is empty\n" });
  });

  test("says that a compressed file is one", async () => {
    expect(await importText(gzipSync("{}"))).toMatchObject({
      code: 2,
      stderr: expect.stringContaining("is compressed") as string,
    });
  });

  test("shows its progress on a terminal, and erases it", async () => {
    const file = join(folder, "progress.jsonl");
    writeFileSync(file, '{"key":"a","value":1}\n');

    const { stderr } = await ringhold(["snapshot", "import", file, "--server", other.url], {
      isTerminal: true,
    });

    expect(stderr).toBe("\r\x1b[2K100 %, line 1, 1 entry stored\r\x1b[2K");
  });
});
