// Runs three nodes for tests of system sleep, and prints the URL of one. SIGSTOP simulates the sleep.
//
// On Linux, CLOCK_MONOTONIC does not advance during sleep (clock_gettime(2)). This process imitates that: it
// treats a long gap between two readings as sleep, and leaves the gap out of its monotonic clock.

const AWAKE_MS_MAX = 1_000;

const clock = Object.getPrototypeOf(performance) as typeof performance;
const read = clock.now;
let lastMs = read.call(performance);
let sleptMs = 0;
clock.now = () => {
  const nowMs = read.call(performance);
  if (nowMs - lastMs > AWAKE_MS_MAX) sleptMs += nowMs - lastMs;
  lastMs = nowMs;
  return nowMs - sleptMs;
};

// Import only after the clocks are replaced, because Ringhold captures them when it is loaded.
const { startNode } = await import("../../src/embedded.ts");
const first = await startNode({ listen: "127.0.0.1:0", memory: "16mb" });
for (const _ of ["second", "third"])
  await startNode({ listen: "127.0.0.1:0", memory: "16mb", join: first.url });
process.stdout.write(`${first.url}\n`);
