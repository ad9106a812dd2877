#!/usr/bin/env node
// The `ringhold` command. Everything is in program.ts; this file only ends the process with the right code.

import { EXIT, errorLine } from "./failure.ts";
import { tell } from "./output/output.ts";
import { whenNpxEnds } from "./process/npx.ts";
import { runProgram } from "./program.ts";

process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  // A reader that goes away (`ringhold keys | head`) is no error.
  if (error.code === "EPIPE") process.exit(EXIT.fine);
  // A closed terminal sends SIGHUP, which triggers a graceful shutdown.
  if (process.stdout.isTTY) return;
  tell(errorLine(new Error(`Cannot write to stdout (${error.code})`)));
  process.exit(EXIT.failed);
});
// A closed stderr must not abort the command.
process.stderr.on("error", () => {});

whenNpxEnds(() => process.kill(process.pid, "SIGTERM"));

process.exitCode = await runProgram(process.argv.slice(2));
