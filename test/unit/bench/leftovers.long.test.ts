import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { expect, test, vi } from "vitest";
import { identifyProcess, processState } from "../../../src/io/os/os-process.ts";

const BENCHMARK = `
import { spawn } from "node:child_process";
import { endingWithThisProcess, temporaryFolder } from "./src/benchmarks/leftovers.ts";
const { pid } = endingWithThisProcess(spawn("sleep", ["60"], { stdio: "ignore" }));
console.log(JSON.stringify({ pid, folder: temporaryFolder("ringhold-test-").path }));`;

test("A benchmark's server and folder are gone after the benchmark was killed", {
  tags: "posix",
}, async () => {
  const benchmark = spawn(process.execPath, ["--import", "tsx", "--input-type=module", "-e", BENCHMARK]);
  const { pid, folder } = JSON.parse(String(await once(benchmark.stdout, "data")));
  const server = identifyProcess(pid)!;
  const state = () => [processState(server), existsSync(folder)];
  expect(state()).toEqual(["running", true]);

  benchmark.kill("SIGKILL");

  await vi.waitFor(() => expect(state()).toEqual(["gone", false]), 20_000);
});
