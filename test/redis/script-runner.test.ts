import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { SCRIPT_MS_MAX, ScriptRunner } from "../../src/redis/scripts/script-runner.ts";

test("a script survives a stall of the node that outlasts its time limit", async () => {
  const runner = new ScriptRunner(() => performance.now());
  onTestFinished(() => runner.close());
  const job = { sha: "a".repeat(40), source: "return 1", run: undefined };
  await runner.run(job);
  // After this phase of the event loop, timers run before messages from the thread.
  await setImmediate();

  const result = runner.run(job);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, SCRIPT_MS_MAX + 50);

  expect(await result).toMatchObject({ kind: "done" });
});
