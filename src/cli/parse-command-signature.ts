// Declares a command by its usage line: "set <key> <value>".

import { Command } from "commander";

/** Builds a command from its name and arguments: `<required>`, `[optional]` or `<several...>`. */
export function namedCommand(usage: string, description: string): Command {
  const [name = "", ...args] = usage.split(" ");
  const command = new Command(name).description(description);
  return args.length === 0 ? command : command.arguments(args.join(" "));
}
