// How `createCache` merges its options with the environment.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { devNull, tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { buildProgram } from "../../../src/cli/program.ts";
import { type CreateCacheOptions, resolveSettings } from "../../../src/hosting/settings.ts";

const URL = "ringhold://a";

describe("resolveSettings", () => {
  test.each([
    [{}, "local"],
    [{ RINGHOLD_URL: "", RINGHOLD_JOIN: "" }, "local"],
    [{ RINGHOLD_URL: URL, RINGHOLD_JOIN: "" }, "remote"],
    [{ RINGHOLD_JOIN: "a" }, "embedded"],
  ])("takes %j for a cache that is %s", (variables, kind) => {
    expect(resolveSettings({}, variables).kind).toBe(kind);
  });

  test.each([
    [{}, { RINGHOLD_URL: URL, RINGHOLD_JOIN: "a" }, "are both set"],
    [null, {}, "Option options must be an object"],
    [{ node: "big" }, {}, "Option node must be an object"],
    [{ node: { join: "a" } }, {}, "Option node.join is not allowed"],
    [{ memory: "1gb" }, {}, "did you mean node.memory,"],
    [{ logLevel: "info" }, { RINGHOLD_URL: URL }, "did you mean node.logLevel,"],
    [{ join: "a" }, {}, "Unknown option join: use RINGHOLD_JOIN"],
    [{ tls: true }, { RINGHOLD_JOIN: "a" }, "node.tls"],
    [{ user: "ada" }, { RINGHOLD_JOIN: "a" }, "Option user needs RINGHOLD_URL"],
    [{}, { RINGHOLD_URL: URL, RINGHOLD_SECRET_FILE: devNull }, "holds no secret"],
    [{}, { RINGHOLD_URL: URL, RINGHOLD_TLS_CA: "/dev/null/ca" }, "cannot be read"],
  ])("rejects %j with %j", (options, variables, text) => {
    expect(() => resolveSettings(options as CreateCacheOptions, variables)).toThrow(
      expect.objectContaining({ code: "ERR_INVALID_OPTION", message: expect.stringContaining(text) }),
    );
  });

  test("prefers options to variables, and reads digits as a number only where one is allowed", () => {
    const variables = {
      ...{ RINGHOLD_JOIN: "a", RINGHOLD_SECRET: "new\nold", RINGHOLD_CLUSTER: "shop", RINGHOLD_ZONE: "1" },
      ...{ RINGHOLD_MEMORY: "1gb", RINGHOLD_STOP_TIMEOUT: "5000" },
    };

    expect(resolveSettings({ node: { memory: "2gb", zone: undefined } }, variables)).toEqual({
      kind: "embedded",
      isInProcess: false,
      client: { cluster: "shop", zone: "1", unref: true },
      node: {
        join: "a",
        secret: ["new", "old"],
        cluster: "shop",
        zone: "1",
        memory: "2gb",
        stopTimeout: 5000,
      },
    });
  });

  test("reads the variable of every flag of `ringhold node` that takes a value", () => {
    const { options } = buildProgram().commands.find((command) => command.name() === "node")!;
    const names = options.flatMap(({ required, envVar }) => (required && envVar) || []);
    const isRead = (name: string) =>
      JSON.stringify(resolveSettings({}, { RINGHOLD_JOIN: "a", [name]: "marker" })).includes("marker");

    expect(names).toContain("RINGHOLD_MEMORY");
    // RINGHOLD_CORES is the exception, because the application decides how many processes it runs.
    expect(names.filter((name) => !isRead(name) && name !== "RINGHOLD_CORES")).toEqual([]);
  });

  test("gives a client the current content of the secret file", () => {
    const folder = mkdtempSync(join(tmpdir(), "ringhold-settings-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "secret");
    writeFileSync(file, "old\n");
    const variables = { RINGHOLD_URL: URL, RINGHOLD_SECRET_FILE: file, RINGHOLD_SECRET: "other" };
    const { secret } = resolveSettings({}, variables).client;

    writeFileSync(file, "new\n");

    expect((secret as () => unknown)()).toEqual(["new"]);
  });

  test("leaves out RINGHOLD_SECRET when the URL has credentials", () => {
    const variables = { RINGHOLD_URL: "ringhold://ada:secret@a", RINGHOLD_SECRET: "other" };

    expect(resolveSettings({}, variables).client).toEqual({ unref: true });
  });
});
