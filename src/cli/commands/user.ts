// `ringhold user`: edits a users file. A new user's secret is printed once, on stdout; the file stores only
// keys derived from it. Nodes reload the file within two seconds. The cluster's secret grants full access, so
// it is refused as a user's secret.

import { existsSync } from "node:fs";
import { Command, Option } from "commander";
import { COMMAND_CLASSES, type CommandClass } from "../../base/connection/acl-grants.ts";
import { messageOf } from "../../base/errors.ts";
import { SECRET_BYTES_MIN } from "../../base/text/redact.ts";
import { readText } from "../../io/os/text-file.ts";
import { newSecret, secretLines, secretsInVariable } from "../../server/security/secret.ts";
import { isUserName, parseUsers, readUsersFile, userEntry } from "../../server/security/users.ts";
import { readFile, readSecrets } from "../connection.ts";
import { UsageError } from "../errors.ts";
import { option, withOptions } from "../options.ts";
import { printJson, printLine, printResult } from "../output/output.ts";
import { namedCommand } from "../parse-command-signature.ts";
import { replaceFile } from "../write-secret-file.ts";

interface FileFlags {
  readonly usersFile?: string;
  readonly json?: boolean;
}

interface UserFlags extends FileFlags {
  readonly allow: readonly CommandClass[];
  readonly prefix: readonly string[];
  readonly secretFile?: string;
}

/** A user's record in the users file. */
interface Entry {
  readonly name: string;
  readonly keys: readonly string[];
}

export function userCommand(): Command {
  const setCommand = withOptions(
    subcommand("set <name>", "add or replace a user; prints the secret if one is generated"),
    [
      option(
        "--allow <classes>",
        `the user's permissions, separated by commas: ${COMMAND_CLASSES.join(", ")}`,
        {
          parse: classes,
        },
      ).makeOptionMandatory(),
      option(
        "--prefix <prefixes...>",
        'key prefixes that the user may access; "" for all',
      ).makeOptionMandatory(),
      // This flag has no environment variable: RINGHOLD_SECRET_FILE already means the cluster's secret.
      new Option("--secret-file <file>", "file with the user's secret, instead of generating one"),
    ],
  );
  return new Command("user")
    .description("edit a users file")
    .addCommand(setCommand.action(set))
    .addCommand(
      subcommand("rotate <name>", "add and print a new secret; the old one stays valid").action(rotate),
    )
    .addCommand(subcommand("retire <name>", "accept only the newest secret").action(retire))
    .addCommand(subcommand("remove <name>", "remove a user").action(remove))
    .addCommand(subcommand("list", "print the users and what they may do").action(list));
}

function subcommand(usage: string, description: string): Command {
  return namedCommand(usage, description)
    .addOption(option("--users-file <file>", "the users file to edit"))
    .addOption(option("--json", "print JSON"));
}

function fileIn({ usersFile }: FileFlags): string {
  if (usersFile === undefined)
    throw new UsageError("no users file given: set --users-file or RINGHOLD_USERS_FILE");
  return usersFile;
}

function classes(text: string): readonly CommandClass[] {
  const given = text.split(",").map((part) => part.trim());
  const unknown = given.find((name) => !COMMAND_CLASSES.includes(name as CommandClass));
  if (unknown !== undefined)
    throw new UsageError(`--allow takes ${COMMAND_CLASSES.join(", ")}, separated by commas`);
  return COMMAND_CLASSES.filter((name) => given.includes(name));
}

function set(name: string, { allow, prefix, secretFile, ...flags }: UserFlags): void {
  if (!isUserName(name))
    throw new UsageError("a user's name must have 1 to 64 characters of A-Z a-z 0-9 . _ -");
  const given = secretFile === undefined ? undefined : readSecrets(secretFile);
  if (given !== undefined) checkSecrets(`--secret-file ${secretFile}`, given);
  const secrets = given ?? [newSecret()];
  const entry = userEntry(name, secrets, { classes: allow, prefixes: prefix }) as Entry;
  const others = entriesIn(fileIn(flags)).filter((other) => other.name !== name);
  write(fileIn(flags), [...others, entry]);
  if (flags.json) printJson({ name, ...(given === undefined ? { secret: secrets[0]! } : {}) });
  else if (given === undefined) printLine(secrets[0]!);
}

/** @throws {UsageError} for a secret that is too short or is the cluster's secret */
function checkSecrets(source: string, secrets: readonly string[]): void {
  const ofCluster = clusterSecrets();
  for (const secret of secrets) {
    if (Buffer.byteLength(secret) < SECRET_BYTES_MIN)
      throw new UsageError(`${source}: a secret must be at least ${SECRET_BYTES_MIN} bytes long`);
    if (ofCluster.includes(secret))
      throw new UsageError(
        `${source} holds the cluster's secret, which allows everything: a user needs its own`,
      );
  }
}

/** Returns the cluster secrets from RINGHOLD_SECRET and RINGHOLD_SECRET_FILE; empty if neither is set. */
function clusterSecrets(): readonly string[] {
  const { RINGHOLD_SECRET: text = "", RINGHOLD_SECRET_FILE: file = "" } = process.env;
  return [
    ...(secretsInVariable(text) ?? []),
    ...(file === "" ? [] : secretLines(readFile("RINGHOLD_SECRET_FILE", file))),
  ];
}

function rotate(name: string, flags: FileFlags): void {
  const secret = newSecret();
  change(flags, name, (entry) => {
    const { grants } = parseUsers(JSON.stringify({ users: [entry] })).get(name)!;
    const fresh = userEntry(name, [secret], grants) as Entry;
    return { ...entry, keys: [...fresh.keys, entry.keys[0]!] };
  });
  printResult(flags, { name, secret }, secret);
}

function retire(name: string, flags: FileFlags): void {
  change(flags, name, (entry) => ({ ...entry, keys: entry.keys.slice(0, 1) }));
  printResult(flags, { retired: name });
}

function remove(name: string, flags: FileFlags): void {
  change(flags, name, () => undefined);
  printResult(flags, { removed: name });
}

function list(flags: FileFlags): void {
  for (const { name, grants, keys } of readUsersFile(fileIn(flags)).values())
    printJson({ name, ...grants, secrets: keys.length });
}

function change(flags: FileFlags, name: string, edit: (entry: Entry) => Entry | undefined): void {
  const file = fileIn(flags);
  const entries = entriesIn(file);
  if (!entries.some((entry) => entry.name === name)) throw new UsageError(`${file} has no user ${name}`);
  write(
    file,
    entries.flatMap((entry) => (entry.name === name ? (edit(entry) ?? []) : entry)),
  );
}

/** Validates the file and returns its raw entries. */
function entriesIn(file: string): readonly Entry[] {
  if (!existsSync(file)) return [];
  readUsersFile(file);
  return (JSON.parse(readText(file)) as { users: readonly Entry[] }).users;
}

/** Validates the users before writing, so that nodes can always read the file. */
function write(file: string, users: readonly Entry[]): void {
  const text = `${JSON.stringify({ users }, undefined, 2)}\n`;
  try {
    parseUsers(text);
  } catch (error) {
    throw new UsageError(messageOf(error));
  }
  replaceFile(file, text);
}
