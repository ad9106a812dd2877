// `ringhold get KEY`: prints the value; as JSON with its version, which `set --if-version` asks for. A
// missing key prints `(nil)` on stderr, nothing on stdout, and exits 1.

import type { Command } from "commander";
import { withCache } from "../connection.ts";
import { EXIT, QuietExit } from "../failure.ts";
import { printJson, tell, writeValue } from "../output/output.ts";
import { dataCommand, given, type ReadOptions, withReadMode } from "./data.ts";

/** Builds `ringhold get`, which prints a key's value. */
export function getCommand(): Command {
  return withReadMode(dataCommand("get <key>", "print a value; exit 1 when the key is absent")).action(
    (key: string, options: ReadOptions) =>
      withCache(options, async (cache) => {
        const entry = await cache.getEntry(key, given({ read: options.read }));
        if (options.json) printJson({ key, found: entry !== undefined, ...entry });
        else if (entry !== undefined) writeValue(entry.value);
        else tell("(nil)");
        if (entry === undefined) throw new QuietExit(EXIT.failed);
      }),
  );
}
