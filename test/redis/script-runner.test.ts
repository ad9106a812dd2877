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

test("ScriptRunner stops a script for its processor time, not for the time that it waits", async () => {
  // For the first 12 readings, which take longer than the limit, the process gets no processor time.
  let readings = Number.NEGATIVE_INFINITY;
  const runner = new ScriptRunner(
    () => performance.now(),
    () => 100 * Math.max(0, ++readings - 12),
  );
  onTestFinished(() => runner.close());
  await runner.run({ sha: "a".repeat(40), source: "return 1", run: undefined });
  readings = 0;

  const result = await runner.run({
    sha: "b".repeat(40),
    source: "return string.find(string.rep('a', 50000), string.rep('.-', 20) .. 'b')",
    run: {
      ...{ entries: new Map(), existing: new Map(), pages: new Map(), receivers: new Map() },
      ...{ keys: [], args: [], isReadOnly: true, nowMs: 0, valueBytesMax: 1, seed: 1 },
      ...{ access: undefined, protocol: 2, database: 0, isCluster: false },
    },
  });

  expect(result).toMatchObject({ kind: "failed", text: expect.stringContaining("ran for longer") });
  expect(readings).toBe(21);
});
