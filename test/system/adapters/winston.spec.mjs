// A node's lines reach winston whole and once, however the application has wrapped the logger's methods.

import { Writable } from "node:stream";
import { startNode } from "ringhold";
import { describe, expect, test } from "vitest";
import winston from "winston";

const WRAPPERS = {
  "is winston's own": (info) => info,
  "swaps two parameters": (info) => (a, b) => info(b, a),
  "swaps a rest parameter":
    (info) =>
    (...all) =>
      info(all[1], all[0]),
  "swaps, with a default":
    (info) =>
    (a, b = "") =>
      info({ ...a, message: b }),
  "keeps the order": (info) => (a, b) => info(a, b),
  "formats the message": (info) => (a, b) => info(`${a}`, b),
  "needs a string first": (info) => (a, b) => info(a.trim(), b),
  "rewrites the message": (info) => (a, b) => info(a[0].toLowerCase() + a.slice(1).replace(" ", "_"), b),
  "appends the facts": (info) => (a, b) => info(a === "ready" ? a : `${a} ${JSON.stringify(b)}`, b),
  "swaps, and appends the facts": (info) => (a, b) =>
    info(b === "ready" ? b : `${b} ${JSON.stringify(a)}`, a),
  "is asynchronous": (info) => async (a, b) => info((await a).trim(), b),
  "passes on further arguments":
    (info) =>
    (a, ...rest) =>
      info(a, ...rest),
};

describe.each([
  ["a logger", (root) => root],
  ["a child", (root) => root.child({})],
])("startNode logs messages and facts through %s", (_, derive) => {
  test.each(Object.entries(WRAPPERS))("whose method %s", async (_, wrap) => {
    const lines = [];
    const stream = new Writable({ write: (line, _, done) => done(void lines.push(JSON.parse(line))) });
    const logger = derive(winston.createLogger({ transports: [new winston.transports.Stream({ stream })] }));
    logger.info = wrap(logger.info.bind(logger));

    const node = await startNode({ listen: "127.0.0.1:0", memory: "8mb", logger });
    await node.stop();

    expect(lines).toContainEqual({ level: "info", message: "ready", address: new URL(node.url).host });
    for (const { message } of lines) expect(message).toMatch(/^[a-z]/i);
    expect(lines[1]).not.toEqual(lines[0]);
    expect(Object.hasOwn(winston.Logger.prototype, "write")).toBe(false);
  });
});
