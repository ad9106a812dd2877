import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";
import {
  givenV8Flags,
  hasSpareMemory,
  servingFlags,
  smallQuotaFlags,
} from "../../../../src/cli/process/v8-flags.ts";

const GIB = 2 ** 30;

test.each([
  ["v20.19.0", [], ["--no-turbo-inlining", "--interrupt-budget=400000"]],
  ["v24.0.0", [], ["--no-turbo-inlining", "--scavenger-max-new-space-capacity-mb=4"]],
  ["v26.0.0", [], ["--no-turbo-inlining"]],
  ["v20.19.0", ["--turbo_inlining", "--interrupt-budget=1"], []],
])("smallQuotaFlags on Node.js %s started with %j returns %j", (version, execArgv, flags) => {
  expect(smallQuotaFlags({ version, execArgv })).toEqual(flags);
});

test("givenV8Flags returns V8's flags, and none of Node's own", () => {
  const flags = ["--max_old_space_size=99", "--no-turbo-inlining", "--turbo-loop-peeling"];
  const execArgv = ["--inspect=0", "--env-file=.env", "--import", "jitless", ...flags];

  expect(givenV8Flags({ execArgv, execPath: process.execPath })).toEqual(flags);
});

test.each(["v20.19.0", "v24.0.0"])(
  "servingFlags on %s lets the heap grow only with spare memory",
  (version) => {
    const runtime = { version, execArgv: [] };

    expect(servingFlags(runtime, true)).toContain("--heap-growing-percent=200");
    expect(servingFlags(runtime, false).join()).not.toContain("heap");
  },
);

test("servingFlags omits only the flags that the user gave, in any spelling", () => {
  const execArgv = [
    "--interrupt_budget=1",
    "--turbo-loop-peeling",
    "--max-inlined-bytecode-size-cumulative=9",
  ];

  expect(servingFlags({ version: "v20.19.0", execArgv }, false)).toEqual(["--max-inlined-bytecode-size=60"]);
});

test.each([
  ["v22.0.0", []],
  ["v24.0.0", ["--scavenger-max-new-space-capacity-mb=4"]],
  ["v26.0.0", []],
])("servingFlags on Node.js %s returns %j", (version, flags) => {
  expect(servingFlags({ version, execArgv: [] }, false)).toEqual(flags);
});

test("the running Node.js accepts all flags that are chosen for it", () => {
  const flags = [...smallQuotaFlags(process), ...servingFlags(process, true)];

  const { status, stderr } = spawnSync(process.execPath, [...flags, "--eval", "0"], { encoding: "utf8" });

  expect({ status, stderr }).toEqual({ status: 0, stderr: "" });
});

const machine = { of: "machine", bytes: 16 * GIB, usedBytes: GIB } as const;

test.each([
  [true, "on an empty machine", [machine]],
  [false, "on a machine that others fill", [{ ...machine, usedBytes: 12 * GIB }]],
  [
    false,
    "in a container sized for the store",
    [{ of: "container", bytes: 4.2 * GIB, usedBytes: 0 }, machine],
  ],
  [false, "if the limits are unknown", []],
] as const)("hasSpareMemory for a store of 4 GiB is %s %s", (isSpare, _, limits) => {
  expect(hasSpareMemory(4 * GIB, limits)).toBe(isSpare);
});
