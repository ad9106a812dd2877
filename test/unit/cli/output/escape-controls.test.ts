// Control characters in stored text are escaped for a terminal, but reach other programs unchanged.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { printLine } from "../../../../src/cli/output/output.ts";
import { type EmbeddedNode, startNode } from "../../../../src/index.ts";
import { createLogger } from "../../../../src/server/observability/logger.ts";
import { ringhold, type Surroundings } from "../../../support/run-command.ts";

const KEY = "a\x1b[2J\u009b\n\u202eü";
const ESCAPED = "a\\u001b[2J\\u009b\\u000a\\u202eü";

let node: EmbeddedNode;

beforeAll(async () => {
  node = await startNode({ listen: "127.0.0.1:0" });
  await node.cache().set(KEY, "one\x1b[1m\r\n\ttwo\rthree");
});

afterAll(() => node.stop());

const command = (args: string[], around?: Surroundings) => ringhold([...args, "--server", node.url], around);

test("keys escapes control characters on a terminal only", async () => {
  expect((await command(["keys"], { isTerminal: true })).stdout).toBe(`${ESCAPED}\n`);
  expect((await command(["keys"])).stdout).toBe(`${KEY}\n`);
});

test("get escapes them on a terminal, and keeps tabs and line ends", async () => {
  const { stdout } = await command(["get", KEY], { isTerminal: true });

  expect(stdout).toBe("one\\u001b[1m\r\n\ttwo\\u000dthree\n");
});

test("JSON has none, and means the same", async () => {
  const { stdout } = await command(["keys", "--json"]);

  expect(stdout).toMatch(/^[ -~ü]+\n$/);
  expect(JSON.parse(stdout)).toBe(KEY);
});

test("a message that quotes its input has none", async () => {
  const { stderr } = await command(["snapshot", "import", "-"], { stdin: "\x1b[2J" });

  expect(stderr).toContain("\\u001b[2J");
  expect(stderr).not.toContain("\x1b");
});

test("a usage error that quotes its input has none", async () => {
  expect((await command(["get", "a", "--timeout", KEY])).stderr).toMatch(/^[ -~ü]+\n$/);
});

test("a line of a report that quotes a key has none, and keeps its colours", () => {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true);

  printLine(`\x1b[31mWRONG\x1b[39m ${JSON.stringify(KEY)}`);

  const [line] = write.mock.lastCall!;
  write.mockRestore();
  expect(line).toBe('\x1b[31mWRONG\x1b[39m "a\\u001b[2J\\u009b\\n\\u202eü"\n');
});

test("a node's log has none, and means the same", () => {
  const lines: string[] = [];

  createLogger("warn", "a", { write: (line) => void lines.push(line) }).warn({ key: KEY }, "denied");

  expect(lines.join()).toMatch(/^[ -~ü]+\n$/);
  expect(JSON.parse(lines.join()).key).toBe(KEY);
});
