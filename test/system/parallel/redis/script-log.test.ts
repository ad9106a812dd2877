import { afterAll, afterEach, expect, test } from "vitest";
import { ScriptLog } from "../../../../src/redis/scripts/script-log.ts";
import { closeDialled, dial, PATIENT_NODE, start, stopNodes } from "../../../support/redis-nodes.ts";
import { send } from "../../../support/redis-words.ts";

afterEach(closeDialled);
afterAll(stopNodes);

function recorder() {
  const lines: object[] = [];
  const info = (facts: object, text: string): void => {
    if (text === "script message") lines.push(facts);
  };
  return { lines, logger: { info, error: info, warn: info, debug: info } };
}

test("redis.log reaches the node's log once and bounded, also from a script that reruns and fails", async () => {
  const { lines, logger } = recorder();
  const redis = await dial(await start({ ...PATIENT_NODE, logger }));
  const script = `redis.log(redis.LOG_DEBUG, 'hidden')
    redis.log(redis.LOG_WARNING, 'é', 7)
    redis.call('get', 'undeclared')
    for i = 1, 20 do redis.log(redis.LOG_NOTICE, string.rep('x', 5000)) end
    error('failed')`;

  expect(await send(redis, ["eval", script, "0"])).toMatch(/^-ERR .*failed/);

  expect(lines).toHaveLength(16);
  expect(lines[0]).toMatchObject({ severity: "warning", text: "é 7", dropped: 5 });
  expect(lines[1]).toEqual({ script: expect.any(String), severity: "notice", text: "x".repeat(1_000) });
});

test("ScriptLog writes 100 lines in 10 s, and then reports how many it dropped", () => {
  const { lines, logger } = recorder();
  let nowMs = 0;
  const log = new ScriptLog(logger, () => nowMs);
  const write = () => log.write("sha", { messages: [{ severity: "notice", text: "hello" }], dropped: 0 });

  for (let count = 0; count < 130; count++) write();
  nowMs = 10_000;
  write();

  expect(lines).toHaveLength(101);
  expect(lines[100]).toMatchObject({ dropped: 30 });
});
