// A heavy caller slows only itself, and an overloaded cluster keeps serving. Clients pay for their calls and
// refusals, as nodes do for their messages.

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { CongestionWindow } from "../../../src/client/core/flow-control/congestion-window.ts";
import { LoadShedding } from "../../../src/client/core/flow-control/load-shedding.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { Crowd, type Mix } from "../callers/crowd.ts";

const hashes = await loadHashes();
const MIX: Mix = ["get", "set", "increment"];

function besideJobs(jobMix: Mix) {
  const crowd = new Crowd({ seed: 1, hashes, cores: 2 });
  const [application, ...workers] = ["c1", "c2", "c3", "c4"].map((name) => crowd.startClient(name));
  const light = crowd.scheduled(application!, {
    callsPerSecond: 200,
    mix: ["get", "get", "get", "get", "set"],
  });
  const jobs = workers.map((worker) => crowd.batches(worker, { calls: 1_000, mix: jobMix }));
  crowd.run(2_000);
  crowd.world.run(1_000);
  return { light, jobErrors: jobs.flatMap(({ errors }) => errors) };
}

// The simulated cores are four times as slow as real ones, and six processes share two of them.
describe("A light application beside three batch jobs", () => {
  test.each(["set", "increment"] as const)("stays quick, and no call fails, when they %s", (call) => {
    const { light, jobErrors } = besideJobs([call]);

    expect([...light.errors, ...jobErrors]).toEqual([]);
    expect(light.percentileMs(50)).toBeLessThan(20);
    expect(light.percentileMs(99)).toBeLessThan(100);
  });

  test("is slowed in a mutant whose windows stay at 1,024 calls", () => {
    const spy = vi.spyOn(CongestionWindow.prototype, "answered").mockImplementation(function (
      this: CongestionWindow,
    ) {
      this.size = 3 * 1_024;
    });
    onTestFinished(() => spy.mockRestore());

    expect(besideJobs(["increment"]).light.percentileMs(50)).toBeGreaterThan(20);
  });
});

/** Four clients with cores of their own, and the calls a second that they reach with waiting callers. */
function atCapacity() {
  const crowd = new Crowd({ seed: 1, hashes, cores: 7 });
  const clients = ["c1", "c2", "c3", "c4"].map((name) => crowd.startClient(name));
  const tallies = clients.map((client) => crowd.waiting(client, { callers: 256, mix: MIX }));
  crowd.run(1_000);
  crowd.world.run(1_000);
  expect(tallies.flatMap(({ errors }) => errors)).toEqual([]);
  return { crowd, clients, capacity: tallies[0]!.latenciesMs.length };
}

function atTwiceTheCapacity() {
  const { crowd, clients, capacity } = atCapacity();
  const [tally] = clients.map((client) =>
    crowd.scheduled(client, { callsPerSecond: 2 * capacity, mix: MIX }),
  );
  crowd.run(5_000);
  return {
    medianMs: tally!.percentileMs(50),
    served: tally!.latenciesMs.length / (5 * capacity),
    errors: new Set(tally!.errors),
  };
}

describe("An overloaded cluster", () => {
  test("serves 80 % of its capacity within 100 ms, and refuses the rest, when offered twice as much", () => {
    const { medianMs, served, errors } = atTwiceTheCapacity();

    expect(medianMs).toBeLessThan(100);
    expect(served).toBeGreaterThan(0.8);
    expect(errors).toEqual(new Set(["ERR_OVERLOADED"]));
  });

  test("answers late in a mutant whose clients shed only calls that would time out", { tags: "soak" }, () => {
    const spy = vi.spyOn(LoadShedding.prototype, "maybeShed").mockReturnValue(false);
    onTestFinished(() => spy.mockRestore());

    expect(atTwiceTheCapacity().medianMs).toBeGreaterThan(500);
  });

  test("serves 60 % of its capacity to more callers than it can answer in time, which retry at once", () => {
    const { crowd, clients, capacity } = atCapacity();

    const [tally] = clients.map((client) =>
      crowd.waiting(client, { callers: Math.round(1.3 * capacity), mix: MIX }),
    );
    crowd.run(4_000);

    expect(tally!.errors.length).toBeGreaterThan(0);
    expect(tally!.latenciesMs.length).toBeGreaterThan(0.6 * 4 * capacity);
  });
});
