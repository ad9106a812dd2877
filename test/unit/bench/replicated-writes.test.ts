import { expect, test } from "vitest";
import { replicatedWrites } from "../../../bench/report/calls/replicated-writes.ts";

/** A server that replies with each command's name, and fails the one that is named. */
function connect(failing: string) {
  const pipelines: string[][] = [];
  const pipeline = (commands: readonly string[][]) => {
    pipelines.push(commands.map((command) => command.join(" ")));
    return { exec: async () => commands.map(([name]) => [name === failing ? new Error(name) : null, name]) };
  };
  return { pipelines, write: replicatedWrites({ pipeline } as never) };
}

test("replicatedWrites sends the writes of each turn with one WAIT, and settles each by its reply", async () => {
  const { pipelines, write } = connect("incr");

  const first = await Promise.allSettled([write(["set", "a", 1]), write(["incr", "b"])]);
  await write(["del", "a"]);

  expect(first).toMatchObject([{ value: "set" }, { reason: { message: "incr" } }]);
  expect(pipelines).toEqual([
    ["set a 1", "incr b", "wait 1 0"],
    ["del a", "wait 1 0"],
  ]);
});

test("replicatedWrites rejects a write whose WAIT fails", async () => {
  await expect(connect("wait").write(["set", "a", 1])).rejects.toThrow("wait");
});
