import type { Command } from "commander";
import { expect, onTestFinished, test, vi } from "vitest";
import { mistypedVariables, VARIABLES } from "../../../../src/base/text/mistyped-variables.ts";
import { buildProgram } from "../../../../src/cli/program.ts";
import { createCache } from "../../../../src/index.ts";
import { closedAddress } from "../../../support/closed-address.ts";
import { ringhold } from "../../../support/run-command.ts";

test.each([
  ["RINGHOLD_URI", "RINGHOLD_URL"],
  ["RINGHOLD_SECRETFILE", "RINGHOLD_SECRET_FILE"],
  ["RINGHOLD_TLS_CRT", "RINGHOLD_TLS_CERT"],
  ["RINGOLD_JOIN", "RINGHOLD_JOIN"],
  ["ringhold_url", "RINGHOLD_URL"],
])("mistypedVariables takes %s for %s, unless that is set too", (name, meant) => {
  expect(mistypedVariables({ [name]: "x" })).toEqual([
    `The variable ${name} is ignored: did you mean ${meant}?`,
  ]);
  expect(mistypedVariables({ [name]: "x", [meant]: "x" })).toEqual([]);
});

test.each([
  ...[
    "RINGHOLD_SERVICE_HOST",
    "RINGHOLD_SERVICE_PORT_REDIS",
    "RINGHOLD_NODES_PORT",
    "RINGHOLD_PORT_7400_TCP",
  ],
  ...["RINGHOLD_VERSION", "RINGHOLD_REDIS_HOST", "RINGHOLD_SECRET_NAME", "RINGHOLD_CLUSTER_ID"],
  ...["RINGHOLD_OPTIONS", "REDIS_URL", "PATH"],
])("mistypedVariables accepts %s", (name) => {
  expect(mistypedVariables({ [name]: "x" })).toEqual([]);
});

test("VARIABLES has the variable of every option of every command", () => {
  const variablesOf = ({ options, commands }: Command): string[] => [
    ...options.flatMap(({ envVar }) => envVar?.replace("RINGHOLD_", "") ?? []),
    ...commands.flatMap(variablesOf),
  ];

  expect(variablesOf(buildProgram()).filter((name) => !VARIABLES.includes(name))).toEqual([]);
});

test("createCache and the command warn of a mistyped variable", async () => {
  const emitWarning = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => void vi.unstubAllEnvs().restoreAllMocks());
  vi.stubEnv("RINGHOLD_URL", await closedAddress()).stubEnv("RINGHOLD_CLUSTR", "shop");

  await (await createCache({ lazy: true })).close();
  const { stderr } = await ringhold(["--version"], { env: { RINGHOLD_URI: "x" } });

  expect(emitWarning.mock.calls[0]?.[0]).toContain("did you mean RINGHOLD_CLUSTER?");
  expect(stderr).toContain("did you mean RINGHOLD_URL?");
});
