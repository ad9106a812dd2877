// Runs the commands of docs/security.md as printed, and checks that a secret never leaks from its file.

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { CacheError, connect } from "../../../../src/index.ts";
import { findFreePorts } from "../../../../src/local/free-port.ts";
import { httpGet } from "../../../../src/local/node-http.ts";
import { waitFor } from "../../../../src/local/wait.ts";
import { COMMAND, ROOT } from "../../../support/ensure-built.ts";
import { examplesOf, readPage } from "../../../support/pages.ts";
import { RawRedis } from "../../../support/raw-redis.ts";

const RUNNER = join(ROOT, "node_modules", ".bin", "tsx");

const children: ChildProcess[] = [];
let folder = "";

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "ringhold-security-"));
});
afterEach(() => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
  rmSync(folder, { recursive: true });
});

/** Returns the console commands and programs of the page, in order. */
function commandsOfPage(): string[] {
  return examplesOf(readPage("docs/security.md")).flatMap(({ language, text, line }) => {
    if (language === "ts") return [`"${RUNNER}" program-${line}.ts`];
    return text
      .split("\n")
      .filter((command) => command.startsWith("$ "))
      .map((command) => command.slice(2));
  });
}

describe("The page on security", { tags: "soak" }, () => {
  test("sets up secrets, users and TLS, and rotates the secret, when its commands are run as printed", async () => {
    const [first, second] = await findFreePorts(2);
    const here = (text: string) => text.replaceAll("7400", String(first)).replaceAll("7401", String(second));
    const commands = commandsOfPage().map((line) =>
      here(line).replaceAll("npx ringhold", `"${process.execPath}" "${COMMAND}"`),
    );
    mkdirSync(join(folder, "node_modules"));
    symlinkSync(ROOT, join(folder, "node_modules", "ringhold"));
    writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
    for (const { language, text, line } of examplesOf(readPage("docs/security.md")))
      if (language === "ts") writeFileSync(join(folder, `program-${line}.ts`), here(text));

    const script = [
      "set -e",
      "trap 'kill $(jobs -p) 2>/dev/null; wait' EXIT",
      ...commands,
      "echo the end",
    ].join("\n");

    const { status, stdout, stderr } = spawnSync("bash", ["-c", script], {
      cwd: folder,
      encoding: "utf8",
      timeout: 100_000,
    });

    expect(commands.length).toBeGreaterThan(12);
    expect({ status, stderr: status === 0 ? "" : stderr }).toEqual({ status: 0, stderr: "" });
    expect(stdout.split("hello\n")).toHaveLength(3);
    expect(stdout).toContain("SAFE");
    expect(stdout.trim().endsWith("the end")).toBe(true);
  });
});

describe("A secret", () => {
  const CANARY = "canary-0123456789-canary";
  const USER_CANARY = "user-canary-0123456789-canary";

  test("is found in no log, page, error, argument or crash report", async () => {
    const secretFile = join(folder, "secret");
    const usersFile = join(folder, "users.json");
    const userSecret = join(folder, "user");
    writeFileSync(secretFile, `${CANARY}\n`);
    writeFileSync(userSecret, `${USER_CANARY}\n`);
    const run = (...args: string[]) => {
      const { stdout, stderr, status } = spawnSync(process.execPath, [COMMAND, ...args], {
        encoding: "utf8",
        timeout: 20_000,
      });
      return { text: stdout + stderr, status };
    };
    const made = run(
      "user",
      "set",
      "api",
      "--allow",
      "read,admin",
      "--prefix",
      "",
      "--users-file",
      usersFile,
      "--secret-file",
      userSecret,
    );
    expect(made).toEqual({ text: "", status: 0 });
    const reports = [
      "--report-uncaught-exception",
      "--report-on-signal",
      "--report-signal=SIGUSR2",
      `--report-directory=${folder}`,
    ];
    const [port, redisPort] = await findFreePorts(2);
    const files = ["--secret-file", secretFile, "--users-file", usersFile];
    const child = spawn(
      process.execPath,
      [
        ...reports,
        COMMAND,
        "node",
        "--listen",
        `127.0.0.1:${port}`,
        "--redis",
        `127.0.0.1:${redisPort}`,
        ...files,
        "--log-level",
        "debug",
      ],
      { stdio: ["ignore", "pipe", "pipe"] },
    );
    children.push(child);
    let seen = made.text;
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => (seen += text));
    await waitFor(() => seen.includes("ready ") || undefined, { what: "the ready line" });
    const address = `127.0.0.1:${port}`;

    for (const login of [{ secret: CANARY }, { user: "api", secret: USER_CANARY }]) {
      for (const path of ["/status", "/metrics", "/healthz"]) {
        const { status, body } = await httpGet(address, path, login);
        expect(status).toBe(200);
        seen += body;
      }
      // Failed logins that contain the real secret must not leak it in their errors.
      for (const wrong of [{ ...login, user: "nobody" }, { secret: `${login.secret}!` }]) {
        const error: unknown = await connect(`ringhold://${address}`, wrong).catch(
          (caught: unknown) => caught,
        );
        expect(error).toBeInstanceOf(CacheError);
        seen += `${JSON.stringify(error)} ${(error as Error).stack} ${JSON.stringify((error as CacheError).details)}`;
      }
      const redis = await RawRedis.open(`127.0.0.1:${redisPort}`);
      seen += await redis.ask(`auth nobody ${login.secret}`);
    }
    const redis = await RawRedis.open(`127.0.0.1:${redisPort}`);
    await redis.ask(`auth ${CANARY}`);
    for (const line of ["info", "client list", "config get *", "command", "nosuch"])
      seen += await redis.ask(line);
    seen += run("status", "--json", "--server", address, "--secret-file", secretFile).text;
    seen += run("get", "k", "--server", address, "--secret-file", secretFile, "--user", "nobody").text;
    seen += run("get", "k", "--server", `ringhold://api:${USER_CANARY.slice(0, 4)}@${address}`).text;
    // Also collect the errors about invalid credential files, and what /proc shows of the process.
    writeFileSync(secretFile, `${CANARY}\n${CANARY}\n`);
    writeFileSync(usersFile, `{ "users": [ ${USER_CANARY}`);
    await waitFor(() => (seen.match(/credentials cannot be used/g) ?? []).length >= 2 || undefined, {
      what: "two complaints",
    });
    for (const name of ["cmdline", "environ", "status"])
      seen += readFileSync(`/proc/${child.pid}/${name}`, "utf8");
    child.kill("SIGUSR2");
    const report = await waitFor(() => reportIn(folder), { what: "a diagnostic report" });
    // The secret is necessarily in the process's memory, but must not be in its diagnostic report.
    seen += report;

    expect(seen.length).toBeGreaterThan(10_000);
    for (const canary of [CANARY, USER_CANARY]) expect(seen).not.toContain(canary);
  });

  test("is refused as an argument, without being shown", () => {
    const { status, stderr } = spawnSync(
      process.execPath,
      [COMMAND, "get", "k", "--server", `ringhold://api:${USER_CANARY}@127.0.0.1:1`],
      {
        encoding: "utf8",
      },
    );

    expect(status).toBe(2);
    expect(stderr).toMatch(/^error: --server must not contain a secret/);
    expect(stderr).not.toContain(USER_CANARY);
  });
});

function reportIn(directory: string): string | undefined {
  const name = spawnSync("ls", [directory], { encoding: "utf8" })
    .stdout.split("\n")
    .find((file) => /^report\..*json$/.test(file));
  if (name === undefined || !existsSync(join(directory, name))) return undefined;
  const text = readFileSync(join(directory, name), "utf8");
  return text.trim().endsWith("}") ? text : undefined;
}
