// Tests how processes find their host on each system, with the platform injected. On Linux, the name of a
// Windows pipe is a socket file in the working directory.
// @module-tag linux

import { mkdtempSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { authenticateToHost } from "../../../src/hosting/channel/host-handshake.ts";
import { MeetingPoint } from "../../../src/hosting/channel/meeting-point.ts";
import { ApplicationLog } from "../../../src/hosting/user/application-log.ts";
import { isNodeExecutable } from "../../../src/hosting/user/background-process.ts";
import { HostAttachment } from "../../../src/hosting/user/host-attachment.ts";
import { IS_QUICK_TIER } from "../../support/budget.ts";

const PLAN = { application: "shop", topic: "shop", node: {}, isTest: true };

beforeEach(() => {
  const [before, folder] = [process.cwd(), mkdtempSync(join(tmpdir(), "rh-"))];
  vi.stubEnv("TMPDIR", folder);
  process.chdir(folder);
  onTestFinished(() => {
    process.chdir(before);
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true });
  });
});

describe.each(["linux", "darwin", "win32"] as const)("On %s", (platform) => {
  const system = {
    platform,
    versions: process.versions,
    ...(platform !== "win32" && { getuid: process.getuid! }),
  };
  const newPoint = (): MeetingPoint => new MeetingPoint(PLAN, system);

  function attach(): HostAttachment {
    const host = new HostAttachment(PLAN, {
      log: new ApplicationLog({}),
      isInProcess: true,
      system,
    });
    onTestFinished(() => host.leave());
    return host;
  }

  test("users that start together share one node, also after its files are deleted", {
    skip: IS_QUICK_TIER,
  }, async () => {
    const [first, second] = await Promise.all([attach().greeting(), attach().greeting()]);

    rmSync(dirname(newPoint().secretFile), { recursive: true });
    (await vi.waitUntil(() => newPoint().connect(), 20_000)).close();

    expect([second, await attach().greeting()]).toEqual([first, first]);
    expect(readdirSync(".").some((name) => name.startsWith("\\\\.\\pipe\\ringhold-"))).toBe(
      platform === "win32",
    );
  });

  test("waitUntil names ENOSPC when the temp folder is full", async () => {
    const { secretFile } = newPoint();
    // Reading /dev/full never ends.
    const read = vi.spyOn(MeetingPoint.prototype, "readSecret").mockReturnValue("");
    onTestFinished(() => read.mockRestore());
    for (const file of [secretFile, `${secretFile}.${process.pid}`]) symlinkSync("/dev/full", file);

    const problem = await attach().waitUntil("ready", 20_000);
    rmSync(secretFile);

    expect(String(problem)).toContain(`Cannot write to ${dirname(secretFile)} (ENOSPC)`);
  });

  test("the host answers no challenge that is longer than 4 KiB", async () => {
    await attach().greeting();
    const channel = (await newPoint().connect())!;

    channel.send({ kind: "challenge", nonce: "x".repeat(4096) });

    expect(await channel.receive()).toBeUndefined();
  });

  test("the host refuses a process with another secret, and tells it nothing", async () => {
    await attach().greeting();
    const channel = (await newPoint().connect())!;

    expect(await authenticateToHost(channel, { topic: PLAN.topic, secrets: () => ["another"] })).toBe(
      "refused",
    );

    channel.send({ kind: "describe" });
    expect(await channel.receive()).toBeUndefined();
  });
});

test.each([
  ["C:\\Program Files\\nodejs\\node.exe", true],
  ["/usr/bin/nodejs", true],
  ["C:\\node\\electron.exe", false],
  ["/opt/mynode", false],
])("isNodeExecutable of %s is %s", (path, expected) => {
  expect(isNodeExecutable(path)).toBe(expected);
});
