// Helpers for commands that contact a cluster: the connection flags, `--read`, `--write` and `--namespace`.

import { type Command, Option } from "commander";
import { READ_MODES, type ReadMode, WRITE_MODES, type WriteMode } from "../../core/messages/values.ts";
import { type ConnectionOptions, withConnectionOptions } from "../connection.ts";
import { option } from "../options.ts";
import { namedCommand } from "../parse-command-signature.ts";

/** Builds a command that has the connection flags, such as `--server` and `--timeout`. */
export function clientCommand(nameAndArguments: string, description: string): Command {
  return withConnectionOptions(namedCommand(nameAndArguments, description));
}

/** Like {@link clientCommand}, for a command that changes something, and must not guess its cluster. */
export function changingCommand(nameAndArguments: string, description: string): Command {
  return withConnectionOptions(namedCommand(nameAndArguments, description), () => "changes");
}

export function withWriteMode(command: Command): Command {
  return command.addOption(option("--write <mode>", "write consistency level", { choices: WRITE_MODES }));
}

export function withReadMode(command: Command): Command {
  return command.addOption(option("--read <mode>", "read consistency level", { choices: READ_MODES }));
}

/** The flag has no variable, which could silently decide whose entries are deleted. */
export function withNamespace(command: Command): Command {
  return command.addOption(new Option("--namespace <name>", "within cache.namespace(name)"));
}

export interface NamespaceOptions extends ConnectionOptions {
  readonly namespace?: string;
}

export interface WriteOptions extends ConnectionOptions {
  readonly write?: WriteMode;
}

export interface ReadOptions extends ConnectionOptions {
  readonly read?: ReadMode;
}
