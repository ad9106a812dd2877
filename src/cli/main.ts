#!/usr/bin/env node
// Entry point of the `ringhold` command: handles output errors and runs the program in program.ts.

import { endWithNpmScript } from "../local/parent-exit.ts";
import { EXIT, errorLine } from "./errors.ts";
import { printMessage } from "./output/output.ts";
import { whenNpxEnds } from "./process/npx-exit-watcher.ts";
import { runProgram } from "./program.ts";

process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  // A closed pipe, as in `ringhold keys | head`, is not an error.
  if (error.code === "EPIPE") process.exit(EXIT.fine);
  // Ignore write errors on a closed terminal: its SIGHUP already starts a graceful shutdown.
  if (process.stdout.isTTY) return;
  printMessage(errorLine(new Error(`Cannot write to stdout (${error.code})`)));
  process.exit(EXIT.failed);
});
// A closed stderr must not abort the command.
process.stderr.on("error", () => {});

whenNpxEnds(() => process.kill(process.pid, "SIGTERM"));
// Only in this repository: another project's script may mean to leave the command running.
if (process.env.npm_package_name === "ringhold") endWithNpmScript("start");

/** Awaited by the built `main.js`: this file becomes CommonJS, which has no top-level await. */
export const finished: Promise<void> = runProgram(process.argv.slice(2)).then((code) => {
  process.exitCode = code;
});
