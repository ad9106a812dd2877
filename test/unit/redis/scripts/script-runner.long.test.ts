import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { SCRIPT_MS_MAX, ScriptRunner } from "../../../../src/redis/scripts/script-runner.ts";
import type { ScriptJob } from "../../../../src/redis/scripts/worker-messages.ts";

const BACKTRACKING = "return string.find(string.rep('a', 50000), string.rep('.-', 20) .. 'b')";

function jobOf(name: string, source: string): Omit<ScriptJob, "id"> {
  const run = {
    ...{ entries: new Map(), existing: new Map(), pages: new Map(), receivers: new Map() },
    ...{ keys: [], args: [], isReadOnly: true, nowMs: 0, timeUs: 0, valueBytesMax: 1, seed: 1 },
    ...{ access: undefined, protocol: 2 as const, database: 0, isCluster: false },
  };
  return { sha: name.repeat(40), source, run };
}

test("ScriptRunner stops only the slow script of a batch, and answers those before and behind it", async () => {
  // With a third of a core, the others wait for three seconds.
  const runner = new ScriptRunner(() => performance.now() / 3);
  onTestFinished(() => runner.close());
  await runner.run(jobOf("a", "return 1"));

  const jobs = [jobOf("a", "return 1"), jobOf("b", BACKTRACKING), jobOf("c", "return 3")];
  const results = await Promise.all(jobs.map((job) => runner.run(job)));

  expect(
    results.map((result) => (result.kind === "done" ? Buffer.from(result.reply).toString() : result.kind)),
  ).toEqual([":1\r\n", "failed", ":3\r\n"]);
});

test("ScriptRunner fails a queued script with BUSY when the third script before it is terminated", async () => {
  const runner = new ScriptRunner();
  onTestFinished(() => runner.close());
  await runner.run(jobOf("a", "return 1"));
  const results = [..."bcde"].map((name) => runner.run(jobOf(name, BACKTRACKING)));
  await setImmediate();

  for (const _ of "bcd") runner.kill();

  expect(await Promise.all(results)).toMatchObject(
    [/killed/, /killed/, /killed/, /^BUSY/].map((text) => ({ text: expect.stringMatching(text) })),
  );
});

test("a script survives a stall of the node that outlasts its time limit", async () => {
  const runner = new ScriptRunner();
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
  const runner = new ScriptRunner(() => 100 * Math.max(0, ++readings - 12));
  onTestFinished(() => runner.close());
  await runner.run({ sha: "a".repeat(40), source: "return 1", run: undefined });
  readings = 0;

  const result = await runner.run(jobOf("b", BACKTRACKING));

  expect(result).toMatchObject({ kind: "failed", text: expect.stringContaining("limit of 1000 ms") });
  expect(readings).toBe(21);
});

test.each([
  ["encode_number_precision(3)", "failed"],
  ["encode_sparse_array(true, 1)", "failed"],
  ["encode_sparse_array(true, 2, 1)", "failed"],
  ["encode_number_precision(14)", "done"],
  ["encode_number_precision()", "done"],
  ["encode_sparse_array(true)", "done"],
  ["encode_sparse_array(true, 2, 10)", "done"],
  ["encode_max_depth(5)", "done"],
])("a script that calls cjson.%s ends as %s", async (call, kind) => {
  const runner = new ScriptRunner();
  onTestFinished(() => runner.close());

  const result = await runner.run(jobOf("a", `cjson.${call} return 1`));

  expect(result.kind).toBe(kind);
});
