// A node's lines reach winston whole and once: directly, or through a wrapper that takes pino's order.

import { Writable } from "node:stream";
import { startNode } from "ringhold";
import { expect, test } from "vitest";
import winston from "winston";

const LEVELS = ["error", "warn", "info", "debug"];

test.each([
  ["a logger", (root) => root],
  ["a child", (root) => root.child({})],
  [
    "a logger whose method is wrapped",
    (root) => {
      const info = root.info.bind(root);
      return Object.assign(root, { info: (text, facts) => info(text.trim(), facts) });
    },
  ],
  [
    "an object with pino's methods",
    (root) => Object.fromEntries(LEVELS.map((level) => [level, (facts, text) => root[level](text, facts)])),
  ],
])("startNode logs messages and facts through %s", async (_, derive) => {
  const lines = [];
  const stream = new Writable({ write: (line, _, done) => done(void lines.push(JSON.parse(line))) });
  const logger = derive(winston.createLogger({ transports: [new winston.transports.Stream({ stream })] }));

  const node = await startNode({ listen: "127.0.0.1:0", memory: "8mb", logger });
  await node.stop();

  expect(lines.filter(({ message }) => message === "ready")).toEqual([
    { level: "info", message: "ready", address: new URL(node.url).host },
  ]);
  for (const { message } of lines) expect(message).toMatch(/^[a-z]/i);
});
