// How commands treat the cluster's secret: they do not send it, and read it once.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { type EmbeddedNode, startNode } from "../../../src/index.ts";
import * as textFile from "../../../src/io/os/text-file.ts";
import { ringhold } from "../../support/run-command.ts";

const SECRET = "a-secret-of-more-than-sixteen-bytes";
const folder = mkdtempSync(join(tmpdir(), "ringhold-credentials-"));
const [secretFile, entries] = [join(folder, "secret"), join(folder, "entries.jsonl")];
let node: EmbeddedNode;

beforeAll(async () => {
  writeFileSync(secretFile, SECRET);
  writeFileSync(entries, '{"key":"a","value":1}');
  node = await startNode({ listen: "127.0.0.1:0", secret: SECRET, data: join(folder, "data") });
});

afterEach(() => vi.restoreAllMocks());

afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

const run = (args: readonly string[]) =>
  ringhold([...args, "--secret-file", secretFile], { env: { RINGHOLD_URL: node.url } });

test.each([
  ["snapshot import", [entries]],
  ["snapshot export", [join(folder, "export.jsonl")]],
  ["status", []],
])("%s does not send the secret itself", async (command, args) => {
  const write = vi.spyOn(Socket.prototype, "write");

  expect((await run([...command.split(" "), ...args])).stderr).not.toContain("error");

  const sent = write.mock.calls.map(([chunk]) => Buffer.from(chunk).toString());
  expect(sent.join("")).toContain("HTTP/1.1");
  expect(sent.join("")).not.toContain(SECRET);
});

test.each([
  ["snapshot import", [entries]],
  ["snapshot", []],
])("%s reads --secret-file once, so that it can be a pipe", async (command, args) => {
  const readText = vi.spyOn(textFile, "readText");

  expect(await run([...command.split(" "), ...args])).toMatchObject({ code: 0 });

  expect(readText.mock.calls.filter(([file]) => file === secretFile)).toHaveLength(1);
});
