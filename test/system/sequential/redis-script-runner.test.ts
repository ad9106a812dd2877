// @module-tag soak

import { expect, onTestFinished, test } from "vitest";
import { VALUE_FORMAT } from "../../../src/core/messages/values.ts";
import { NOT_FOUND } from "../../../src/redis/protocol/values.ts";
import { SCRIPT_KEYS_MAX } from "../../../src/redis/scripts/limits.ts";
import { ScriptRunner } from "../../../src/redis/scripts/script-runner.ts";

const SUM = `local n = 0
for _, key in ipairs(KEYS) do n = n + redis.call('get', key) redis.call('del', key) end
return n`;

test("ScriptRunner finishes a script that reads and deletes as many keys as a script may use", async () => {
  const runner = new ScriptRunner();
  onTestFinished(() => runner.close());
  const keys = Array.from({ length: SCRIPT_KEYS_MAX }, (_, index) => `views:${index}`);
  const counter = { ...NOT_FOUND, found: true, format: VALUE_FORMAT.bytes, version: 2 ** 50 };
  const entries = new Map(keys.map((key) => [key, { ...counter, value: new TextEncoder().encode("2") }]));

  const result = await runner.run({
    sha: "a".repeat(40),
    source: SUM,
    run: {
      ...{ entries, existing: new Map(), pages: new Map(), receivers: new Map() },
      ...{ keys, args: [], isReadOnly: false, nowMs: 0, timeUs: 0, valueBytesMax: 1, seed: 1 },
      ...{ access: undefined, protocol: 2, database: 0, isCluster: false },
    },
  });

  if (result.kind !== "done") expect.fail(result.kind === "failed" ? result.text : result.kind);
  expect(Buffer.from(result.reply).toString()).toBe(`:${2 * SCRIPT_KEYS_MAX}\r\n`);
  expect(result.writeSet.size).toBe(SCRIPT_KEYS_MAX);
});
