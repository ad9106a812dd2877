// `ringhold cluster logs`, on log files that the tests write.

import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { LogReader } from "../../../src/local/log-reader.ts";
import { StateDirectory } from "../../../src/local/state-directory.ts";
import { ringhold } from "../../support/run-command.ts";

let state: StateDirectory;

beforeEach(() => {
  state = new StateDirectory(mkdtempSync(join(tmpdir(), "ringhold-logs-")));
  mkdirSync(join(state.path, "logs"));
});
afterEach(() => rmSync(state.path, { recursive: true }));

const logs = (...args: string[]) => ringhold(["cluster", "logs", ...args, "--state", state.path]);

function line(second: number, msg: string, facts = {}): string {
  return `${JSON.stringify({ level: 40, time: new Date(2030, 0, 2, 3, 4, second), ...facts, msg })}\n`;
}

test("cluster logs merges the nodes' lines by time, and keeps a stack trace in its place", async () => {
  writeFileSync(state.logFile("node-2"), `${line(1, "a", { why: "two words", ids: [1] })}${line(4, "c")}`);
  writeFileSync(state.logFile("node-10"), `${line(2, "b", { id: "x" })}Error: boom\n    at main`);

  expect((await logs()).stdout.split("\n")).toEqual([
    '2030-01-02 03:04:01.000 node-2  warn  a  why="two words" ids=[1]',
    "2030-01-02 03:04:02.000 node-10 warn  b  id=x",
    "2030-01-02 03:04:02.000 node-10       Error: boom",
    "2030-01-02 03:04:02.000 node-10           at main",
    "2030-01-02 03:04:04.000 node-2  warn  c",
    "",
  ]);
});

test("cluster logs NAME --json prints only that node's lines, each as JSON", async () => {
  writeFileSync(state.logFile("node-1"), line(1, "a"));
  writeFileSync(state.logFile("node-2"), `${line(2, "b")}{"level":cut short\n`);

  const { stdout } = await logs("node-2", "--json");

  expect(JSON.parse(`[${stdout.trim().replace("\n", ",")}]`)).toMatchObject([
    { node: "node-2", level: 40, msg: "b" },
    { node: "node-2", msg: '{"level":cut short' },
  ]);
});

test.each([[[]], [["--json"]]])(
  "cluster logs %j escapes control characters, also in a pipe",
  async (flags) => {
    const text = "a\x1b[31m\u009b\r\u202e";
    writeFileSync(state.logFile("node-1"), `${line(1, `${text}\n`, { [text]: text })}${text}\n`);

    expect((await logs(...flags)).stdout).toMatch(/^([ -~]+\n){2}$/);
  },
);

test("cluster logs exits 1 without logs, and names the nodes when given another name", async () => {
  expect(await logs()).toMatchObject({ code: 1, stderr: expect.stringContaining("No local cluster") });

  writeFileSync(state.logFile("node-1"), "");

  expect(await logs("../node-1")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("it has node-1"),
  });
});

test("LogReader returns each line once, waits for its end, and starts again in an emptied file", () => {
  const reader = new LogReader(state);
  const read = () => [...reader.read(["node-1"], { isLast: false })].map(({ fields }) => fields.msg);
  const many = Array.from({ length: 10_000 }, (_, index) => `ü${index}`);
  const last = line(2, "last");
  expect(read()).toEqual([]);

  writeFileSync(state.logFile("node-1"), many.map((msg) => line(1, msg)).join("") + last.slice(0, 20));
  expect(read()).toEqual(many);
  appendFileSync(state.logFile("node-1"), last.slice(20));
  expect(read()).toEqual(["last"]);
  writeFileSync(state.logFile("node-1"), line(3, "new"));
  expect(read()).toEqual(["new"]);
});
