// The `ringhold` program: the command tree, and the mapping from errors to exit codes. Commands import their
// dependencies lazily, so that help, usage errors and small commands start quickly.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Command, CommanderError } from "commander";
import { packageFolder } from "../local/package-folder.ts";
import { benchCommand } from "./commands/bench.ts";
import { clusterCommand } from "./commands/cluster.ts";
import { dashboardCommand } from "./commands/dashboard.ts";
import { doctorCommand } from "./commands/doctor.ts";
import { keyCommands } from "./commands/key-commands.ts";
import { lockCommand } from "./commands/lock.ts";
import { memberCommand } from "./commands/member.ts";
import { nodeCommand } from "./commands/node.ts";
import { planCommand } from "./commands/plan.ts";
import { ringCommand } from "./commands/ring.ts";
import { secretCommand } from "./commands/secret.ts";
import { snapshotCommand } from "./commands/snapshot.ts";
import { statusCommand } from "./commands/status.ts";
import { userCommand } from "./commands/user.ts";
import { describeError, EXIT, errorLine, exitCodeOf, QuietExit } from "./errors.ts";
import { isJsonAsked, printMessage } from "./output/output.ts";

/** Runs the command that the arguments name, prints any error on stderr, and returns the exit code. */
export async function runProgram(args: readonly string[]): Promise<number> {
  const isJson = isJsonAsked(args);
  try {
    await buildProgram(isJson).parseAsync([...args], { from: "user" });
    return Number(process.exitCode ?? EXIT.fine);
  } catch (error) {
    // Commander has already printed the message. Help and version also arrive here, with exit code 0.
    if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT.fine : EXIT.usage;
    if (!(error instanceof QuietExit)) {
      printMessage(isJson ? JSON.stringify({ error: describeError(error) }) : errorLine(error));
    }
    return exitCodeOf(error);
  }
}

/** Builds the command tree. With `isJson`, usage errors are printed as JSON. */
export function buildProgram(isJson = false): Command {
  const program = new Command("ringhold")
    .description("a replicated, self-healing cache for Node.js")
    .version(packageVersion(), "-V, --version", "print the version")
    .addHelpText("after", HELP_END);
  for (const command of [
    nodeCommand(),
    clusterCommand(),
    statusCommand(),
    dashboardCommand(),
    doctorCommand(),
    ringCommand(),
    planCommand(),
    memberCommand(),
    ...keyCommands(),
    lockCommand(),
    secretCommand(),
    userCommand(),
    snapshotCommand(),
    benchCommand(),
  ]) {
    program.addCommand(command);
  }
  withoutExit(program, isJson);
  return program;
}

const HELP_END = `
Options can also be given as environment variables: --secret-file as RINGHOLD_SECRET_FILE, --server as RINGHOLD_URL. The exceptions,
such as benchmark options and the --secret-file of "user set", show no variable in their help.
Data goes to stdout, messages to stderr. Exit code 0: done, 1: failed (or absent), 2: usage error.

Start with:  ringhold cluster start`;

/** Makes Commander throw instead of calling `process.exit`, in this command and all its subcommands. */
function withoutExit(command: Command, isJson: boolean): void {
  command
    .exitOverride()
    .helpOption("-h, --help", "show help")
    .configureOutput({ outputError: (text, write) => write(isJson ? asJson(text) : asOneLine(text)) });
  if (command.commands.length > 0) command.helpCommand("help [command]", "show the help of a command");
  for (const child of command.commands) withoutExit(child, isJson);
}

/** Joins the message into one line: commander puts its suggestion on a second line. */
function asOneLine(text: string): string {
  return `${text.trim().replaceAll(/\s*\n\s*/g, " ")}\n`;
}

function asJson(text: string): string {
  const message = asOneLine(text)
    .trim()
    .replace(/^error: /, "");
  return `${JSON.stringify({ error: { message } })}\n`;
}

function packageVersion(): string {
  const text = readFileSync(join(packageFolder(), "package.json"), "utf8");
  return (JSON.parse(text) as { version: string }).version;
}
