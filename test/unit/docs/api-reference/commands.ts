// Generates the page of commands from the definitions that `ringhold --help` prints.

import { type Command, Help, type Option } from "commander";
import { buildProgram } from "../../../../src/cli/program.ts";
import { table } from "./table.ts";

const help = new Help();

/** Returns the paragraphs of the page, below its title. */
export function commandsSections(): readonly string[] {
  const commands = leavesOf(buildProgram());
  const optionsIn = (name: string) => optionRows(commands.find((command) => command.name() === name)!);
  // `size` has no options of its own.
  const groups = [
    { rows: optionsIn("size"), link: "the [connection options](#connection-options)" },
    {
      rows: sharedRows(optionsIn("node"), optionsIn("start")),
      link: "most options of [`ringhold node`](#ringhold-node)",
    },
  ];
  return [
    "The [reference](../reference.md#commands) says how a command finds its cluster, and what its exit code means.",
    table(
      ["command", "does"],
      commands.map((command) => [`\`${usageOf(command)}\``, escaped(command.description())]),
    ),
    "## Connection options",
    table(["option", "meaning"], groups[0]!.rows),
    ...commands.flatMap((command) => optionsSection(command, command.name() === "node" ? [] : groups)),
  ];
}

type Row = readonly [flags: string, meaning: string];

/** Options that several commands have, and that the page lists once. */
interface Group {
  readonly rows: readonly Row[];
  readonly link: string;
}

function optionsSection(command: Command, groups: readonly Group[]): readonly string[] {
  const all = optionRows(command);
  const taken = groups.filter(({ rows }) => sharedRows(rows, all).length === rows.length);
  const own = all.filter((row) => taken.every(({ rows }) => sharedRows([row], rows).length === 0));
  return [
    `## \`${pathOf(command)}\``,
    ...taken.map(({ link }) => `Takes ${link}.`),
    ...(own.length === 0 ? [] : [table(["option", "meaning"], own)]),
  ];
}

function sharedRows(rows: readonly Row[], others: readonly Row[]): readonly Row[] {
  return rows.filter((row) => others.some((other) => other.join() === row.join()));
}

/** Returns the visible commands that have no subcommands, such as `cluster start`. */
function leavesOf(command: Command): readonly Command[] {
  if (command.commands.length === 0) return [command];
  const shown = help.visibleCommands(command);
  return command.commands.filter((child) => shown.includes(child)).flatMap(leavesOf);
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

function usageOf(command: Command): string {
  return `${pathOf(command)} ${command.usage().replace("[options]", "").trim()}`.trim();
}

function optionRows(command: Command): readonly Row[] {
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => [`\`${option.flags}\``, escaped(meaningOf(option))]);
}

/** Leaves out the variable, which an option lacks while it is set but empty in this process. */
function meaningOf(option: Option): string {
  return help.optionDescription(Object.assign(Object.create(option), { envVar: undefined }));
}

function escaped(text: string): string {
  return text.replaceAll(/[<*]/g, "\\$&").replaceAll(/\s+/g, " ");
}
