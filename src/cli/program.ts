// The `ringhold` program: the command tree, and the mapping from errors to exit codes. Commands import their
// dependencies lazily, so that help, usage errors and small commands start quickly.

import { Command, CommanderError } from "commander";
import { mistypedVariables } from "../base/text/mistyped-variables.ts";
import { redact } from "../base/text/redact.ts";
import { packageVersion } from "../local/package-folder.ts";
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
import { isJsonAsked, printMessage, printNote } from "./output/output.ts";

/** Runs the command that the arguments name, prints any error on stderr, and returns the exit code. */
export async function runProgram(args: readonly string[]): Promise<number> {
  const isJson = isJsonAsked(args);
  for (const remark of mistypedVariables(process.env)) printNote(remark);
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
    .configureOutput({ outputError: (text) => printUsageError(withSubcommands(text, command), isJson) });
  if (command.commands.length > 0) command.helpCommand("help [command]", "show the help of a command");
  for (const child of command.commands) withoutExit(child, isJson);
}

/** Suggests the commands one level down that have an unknown name: `cluster start` for `start`. */
function withSubcommands(message: string, command: Command): string {
  const [first = "", name] = /^error: unknown command '([\w-]+)'/.exec(message) ?? [];
  const meant = command.commands
    .filter((group) =>
      group
        .createHelp()
        .visibleCommands(group)
        .some((each) => each.name() === name),
    )
    .map((group) => `${group.name()} ${name}`);
  return meant.length === 0 ? message : `${first} (Did you mean ${meant.join(" or ")}?)`;
}

function printUsageError(text: string, isJson: boolean): void {
  // Commander puts its suggestion on a second line.
  const line = withoutSecrets(text)
    .trim()
    .replaceAll(/\s*\n\s*/g, " ");
  printMessage(isJson ? JSON.stringify({ error: { message: line.replace(/^error: /, "") } }) : line);
}

/** Redacts the input that Commander quotes: a value, a command, or the value in `--flag=value`. */
function withoutSecrets(message: string): string {
  return message
    .replace(/(?<=(?:argument|value) ').*(?=' (?:from env '\w+' )?is invalid)/s, redact)
    .replace(/(?<=unknown command ').*(?=')/s, redact)
    .replace(/(?<=unknown option '[^=]*=).*(?=')/s, "***");
}
