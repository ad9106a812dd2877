// Runs the manual's `ts` and `console` examples, as printed, against a small real cluster. Examples that need
// the reader's own hosts or files are marked `sh`, and are not run.
//
// The `ts` examples of a page are joined into one program. An example that declares or imports a name again
// starts a new program. In a console example, each line after `$` is run, and must print the lines below it.
// @module-tag posix

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LocalCluster } from "../../../src/local/local-cluster.ts";
import { COMMAND, ROOT } from "../../support/ensure-built.ts";
import { allPages, examplesOf, type Page, readPage } from "../../support/pages.ts";
import { hasProgram } from "../../support/programs.ts";

// Pages that are tested elsewhere. test/system/parallel/cli/security.test.ts runs the security page, which
// starts its own nodes. test/system/adapters runs the adapter examples, which need third-party libraries.
const ELSEWHERE = ["docs/security.md", "docs/adapters.md", "docs/recipes.md"];
const pages = allPages().filter(({ path }) => !ELSEWHERE.includes(path));

/** A long timeout: each command starts a process, which can take a second on a busy machine. */
const PATIENCE_MS = 180_000;

const hasRedisCli = await hasProgram("redis-cli", ["--version"]);

let folder: string;
let cluster: LocalCluster;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "ringhold-manual-"));
  mkdirSync(join(folder, "node_modules"));
  for (const [name, target] of [
    ["ringhold", ROOT],
    ["ioredis", join(ROOT, "node_modules", "ioredis6")],
    ["@types", join(ROOT, "node_modules", "@types")],
  ]) {
    symlinkSync(target!, join(folder, "node_modules", name!));
  }
  cluster = await LocalCluster.start({
    stateDirectory: join(folder, "state"),
    nodes: 3,
    basePort: 0,
    redisBasePort: 0,
  });
});

afterAll(async () => {
  await cluster?.destroy();
  rmSync(folder, { recursive: true });
});

/** Runs a program in the examples' folder, with an environment that points `ringhold` at the test cluster. */
async function run(command: string, ...args: string[]): Promise<{ stdout: string; failure: string }> {
  // With RINGHOLD_URL, `createCache` starts no background process. An example's web server takes a free port.
  const env = {
    ...process.env,
    RINGHOLD_URL: cluster.url(),
    RINGHOLD_STATE: join(folder, "state"),
    PORT: "0",
  };
  return promisify(execFile)(command, args, { cwd: folder, env, timeout: 60_000 }).then(
    ({ stdout }) => ({ stdout, failure: "" }),
    ({ stdout, stderr }: { stdout: string; stderr: string }) => ({ stdout, failure: `${stdout}${stderr}` }),
  );
}

/** Rewrites an example to use the test cluster's addresses, and free ports for the nodes that it starts. */
function here(text: string): string {
  const nodes = cluster.nodes();
  return text
    .replaceAll(/127\.0\.0\.1:(74\d\d|6379)/g, (_, port: string) => {
      if (port === "6379") return nodes[0]!.redisAddress!;
      return nodes[Number(port) - 7400]?.address ?? "127.0.0.1:0";
    })
    .replaceAll("redis-cli", `redis-cli -p ${nodes[0]!.redisAddress!.split(":")[1]}`);
}

/** Returns the names that a program imports or declares at its top level. */
function namesIn(text: string): readonly string[] {
  const imported = [...text.matchAll(/^import \{([^}]*)\}/gm)].flatMap(([, names]) => names!.split(","));
  const declared = [...text.matchAll(/^(?:async )?(?:const|let|function|class) (\w+)/gm)];
  return [...imported, ...declared.map(([, name]) => name!)].map((name) => name.trim());
}

/** Returns the page's programs as pairs of file name and source text. */
function programsOf(page: Page): readonly (readonly [name: string, text: string])[] {
  const programs: string[] = [];
  for (const { language, text, line } of examplesOf(page)) {
    if (language !== "ts") continue;
    const part = `// ${page.path}:${line}\n${here(text)}`;
    const before = programs.at(-1) ?? "";
    const known = namesIn(before);
    if (before === "" || namesIn(text).some((name) => known.includes(name))) programs.push(part);
    else programs[programs.length - 1] = before + part;
  }
  const name = page.path.replaceAll(/\W/g, "-");
  return programs.map((text, index) => [`${name}-${index + 1}.ts`, `${text}export {};\n`]);
}

describe("The manual's commands", () => {
  /** Commands such as `npm run` are not run here. test/unit/docs/links.test.ts checks that they exist. */
  const LOOKED_UP = /^(npm|npx (tsx|vitest)) /;
  const RUN = /^(npx ringhold|ringhold|redis-cli|curl) /;

  interface Step {
    readonly command: string;
    readonly expected: string;
  }

  function stepsOf(page: Page): readonly Step[] {
    return examplesOf(page)
      .filter(({ language }) => language === "console")
      .flatMap(({ text }) => text.split(/^\$ /m).slice(1))
      .map((part) => {
        const [line = "", ...output] = part.split("\n");
        return { command: line.replace(/\s+# .*$/, ""), expected: output.join("\n").trim() };
      })
      .filter(({ command }) => !LOOKED_UP.test(command));
  }

  const runnable = pages.filter((page) => {
    const commands = stepsOf(page).map(({ command }) => command);
    return (
      commands.length > 0 && (hasRedisCli || !commands.some((command) => command.startsWith("redis-cli")))
    );
  });

  test.each(runnable.map((page) => [page.path, page] as const))(
    "in %s print the output that the page shows",
    async (_, page) => {
      for (const { command, expected } of stepsOf(page)) {
        expect(command).toMatch(RUN);
        const line = here(command).replace(/^(npx )?ringhold/, `"${process.execPath}" "${COMMAND}"`);
        const { failure, stdout } = await run("bash", "-c", line);
        expect({ command, failure }).toEqual({ command, failure: "" });
        if (expected !== "")
          expect({ command, printed: stdout.trim() }).toEqual({ command, printed: expected });
      }
    },
    PATIENCE_MS,
  );
});

test("The README's first program runs under its file name, without a compiler", async () => {
  const readme = readPage("README.md");
  const { text, line } = examplesOf(readme).find(({ language }) => language === "ts")!;
  const above = readme.text.split("\n").slice(0, line).join("\n");
  const [, file = ""] = /run `node (\S+)`/.exec(above) ?? [];
  writeFileSync(join(folder, file), text);
  // What `npm init -y` declares.
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "commonjs" }));

  expect(await run(process.execPath, file)).toEqual({ stdout: "5\n6\n", failure: "" });
});

test(
  "The README's test passes with node --test",
  async () => {
    const { text } = examplesOf(readPage("README.md")).find(({ language }) => language === "js")!;
    writeFileSync(join(folder, "kill.test.mjs"), text);

    const { failure, stdout } = await run(process.execPath, "--test", "kill.test.mjs");

    expect(failure).toBe("");
    expect(stdout).toMatch(/pass 1\b/);
  },
  PATIENCE_MS,
);

// These run after the console commands: some programs add nodes, whose exit degrades the cluster for a while.
describe("The manual's programs", () => {
  test(
    "compile and run",
    async () => {
      const programs = pages.flatMap(programsOf);
      for (const [name, text] of programs) writeFileSync(join(folder, name), text);
      const runAll = programs.map(([name]) => `console.log("${name}"); await import("./${name}");`);
      // The examples leave caches open.
      writeFileSync(join(folder, "all.mts"), `${runAll.join("\n")}\nprocess.exit(0);\n`);
      const config = {
        extends: join(ROOT, "tsconfig.json"),
        compilerOptions: { rootDir: "/", noUnusedLocals: false, noUnusedParameters: false },
        include: [join(folder, "*.ts")],
      };
      writeFileSync(join(folder, "tsconfig.json"), JSON.stringify(config));
      writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));

      const [compiler, runner] = ["tsc", "tsx"].map((name) => join(ROOT, "node_modules", ".bin", name));
      expect(programs.length).toBeGreaterThan(4);
      expect((await run(compiler!, "-p", ".", "--noEmit")).failure).toBe("");
      expect((await run(runner!, "all.mts")).failure).toBe("");
    },
    PATIENCE_MS,
  );
});
