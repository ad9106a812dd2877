import { describe, expect, test } from "vitest";
import { type NodeFlags, nodeArguments } from "../../../../src/cli/node-options.ts";
import { coreNodes } from "../../../../src/cli/process/per-core-node-flags.ts";
import { buildProgram } from "../../../../src/cli/program.ts";

const flags = (changes: Partial<NodeFlags>) =>
  ({ logLevel: "info", listen: "a:7400", ...changes }) as NodeFlags;

describe("coreNodes", () => {
  test("numbers the ports, names and data folders", () => {
    const given = {
      listen: "0.0.0.0:7400",
      advertise: "a:8400",
      redis: "a:6379",
      name: "cache",
      data: "data",
    };

    expect(coreNodes(flags(given), 2)[1]?.joining).toMatchObject({
      ...{ listen: "0.0.0.0:7401", advertise: "a:8401", redis: "a:6380", name: "cache-2" },
      ...{ data: expect.stringMatching(/^data.node-2$/), join: ["a:8400", "a:8401"] },
    });
  });

  test("lets only the nodes on the seeds' ports found a cluster, with the seeds unchanged", () => {
    const join = ["a:7400", "b:7400", "b:7401"];

    expect(coreNodes(flags({ join }), 3).map(({ founding }) => founding?.join)).toEqual([
      join,
      join,
      undefined,
    ]);
  });

  test("gives --bootstrap to the first node only, and not when it joins", () => {
    const nodes = coreNodes(flags({ bootstrap: true }), 2);

    expect(nodes.map(({ founding }) => founding?.bootstrap)).toEqual([true, undefined]);
    expect(nodes.map(({ joining }) => joining.bootstrap)).toEqual([false, false]);
  });

  test.each<[Partial<NodeFlags>, RegExp]>([
    [{ listen: "a:65535" }, /2 consecutive ports starting at --listen 65535 do not fit/],
    [{ redis: "a:7401" }, /would share ports/],
  ])("refuses %o", (changes, message) => {
    expect(() => coreNodes(flags(changes), 2)).toThrow(message);
  });
});

test("nodeArguments passes on every flag of `ringhold node` but --cores", () => {
  const node = buildProgram().commands.find((command) => command.name() === "node")!;
  const options = node.options.filter(({ hidden }) => !hidden);
  const given = Object.fromEntries(options.map((each) => [each.attributeName(), each.isBoolean() || ["1"]]));

  const passed = nodeArguments(given as unknown as NodeFlags);

  expect(options.map(({ long }) => long!).filter((flag) => !passed.includes(flag))).toEqual(["--cores"]);
});
