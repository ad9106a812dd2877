// `ringhold touch KEY DURATION`: lets a key expire that much from now, or never for `none`. Prints whether it
// existed; exits 1 when not.

import type { Command } from "commander";
import { withCache } from "../connection.ts";
import { EXIT, QuietExit } from "../failure.ts";
import { lifetime } from "../options.ts";
import { printJson, printLine } from "../output/output.ts";
import { dataCommand, given, type WriteOptions, withWriteMode } from "./data.ts";

/** See the top of the file. */
export function touchCommand(): Command {
  return withWriteMode(dataCommand("touch", "let a key expire that much from now; exit 1 when it is absent"))
    .argument("<key>")
    .argument("<duration>", "30s, 5m, 2h; a bare number is milliseconds; none: it stays", (text) =>
      text === "none" ? Number.POSITIVE_INFINITY : lifetime(text),
    )
    .action((key: string, ttl: number, options: WriteOptions) =>
      withCache(options, async (cache) => {
        const isFound = await cache.touch(key, ttl, given({ write: options.write }));
        if (options.json) printJson({ key, found: isFound });
        else printLine(String(isFound));
        if (!isFound) throw new QuietExit(EXIT.failed);
      }),
    );
}
