// A temporary application folder, and the programs that a smoke test runs in it.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const LIBRARY = import.meta.resolve("ringhold");
export const COMMAND = fileURLToPath(new URL("cli/main.js", LIBRARY));
/** A program that runs longer is killed, which fails its test. */
const PROGRAM_MS_MAX = 240_000;

export class Sandbox {
  folder = mkdtempSync(join(tmpdir(), "ringhold café "));
  #programs = [];

  /** Cleans up when the test of this `context` ends. */
  constructor(context) {
    writeFileSync(join(this.folder, "package.json"), "{}");
    context.after(async () => {
      for (const { child } of this.#programs) child.kill("SIGKILL");
      if (existsSync(join(this.folder, ".ringhold", "cluster.json"))) await this.ringhold("cluster stop");
      await rm(this.folder, { recursive: true, maxRetries: 10 });
    });
  }

  /** Writes a program that has the library's functions in scope. */
  write(name, source) {
    writeFileSync(
      join(this.folder, name),
      `import { connect, createCache, startNode } from "${LIBRARY}";\n${source}`,
    );
  }

  /** Starts Node.js. `printed` waits for output, and `succeeded` resolves to all of it after exit code 0. */
  start(args, { env, cwd = this.folder } = {}) {
    const child = spawn(process.execPath, args, {
      cwd,
      env: { ...process.env, NODE_ENV: "development", ...env },
      timeout: PROGRAM_MS_MAX,
    });
    const seen = { stdout: "", stderr: "" };
    for (const name of Object.keys(seen))
      child[name].setEncoding("utf8").on("data", (text) => {
        seen[name] += text;
      });
    const closed = once(child, "close");
    const explain = () => `${args.join(" ")} exited with ${child.exitCode}:\n${seen.stdout}${seen.stderr}`;
    const program = {
      child,
      async printed(pattern) {
        while (!pattern.test(seen.stdout))
          assert(await Promise.race([once(child.stdout, "data"), closed.then(() => false)]), explain());
        return seen.stdout.trim();
      },
      async succeeded() {
        assert.equal((await closed)[0], 0, explain());
        return seen.stdout.trim();
      },
    };
    this.#programs.push(program);
    return program;
  }

  /** Runs the command with these words and further arguments, and resolves to its output. */
  ringhold(words, ...args) {
    return this.start([COMMAND, ...words.split(" "), ...args]).succeeded();
  }
}

export async function freeAddress() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return `127.0.0.1:${port}`;
}
