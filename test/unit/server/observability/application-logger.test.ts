import { expect, onTestFinished, test, vi } from "vitest";
import { startNode } from "../../../../src/index.ts";
import { adaptLogger, wantsDebugLines } from "../../../../src/server/observability/application-logger.ts";

const methods = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() });
const err = new Error("a full disk");
const plain = { message: "a full disk", stack: err.stack };

test.each([
  ["pino", { level: "info" }, [{ err }, "failed"]],
  ["bunyan", { level: () => 30 }, [{ err: plain }, "failed"]],
  ["winston", { level: "info", transports: [] }, ["failed", { err: plain }]],
])("adaptLogger passes the message and an error as %s takes them", (_, members, expected) => {
  const logger = { ...methods(), ...members };

  adaptLogger(logger).error({ err }, "failed");

  expect(logger.error.mock.calls).toStrictEqual([expected]);
  expect(logger.error.mock.contexts[0]).toBe(logger);
});

test("adaptLogger passes the message first to console", () => {
  const warn = vi.spyOn(console, "warn").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());

  adaptLogger(console).warn({ ms: 1 }, "stalled");

  expect(warn.mock.calls).toEqual([["stalled", { ms: 1 }]]);
});

test.each([
  [true, undefined],
  [true, "silly"],
  [false, "info"],
  [true, () => 20],
  [false, () => 30],
])("wantsDebugLines returns %s for the level %s", (expected, level) => {
  expect(wantsDebugLines({ ...methods(), level })).toBe(expected);
});

test("startNode passes its messages first to winston", async () => {
  const logger = { ...methods(), transports: [] };

  await using node = await startNode({ listen: "127.0.0.1:0", memory: "8mb", logger });

  expect(logger.info).toHaveBeenCalledWith("ready", { address: new URL(node.url).host });
});
