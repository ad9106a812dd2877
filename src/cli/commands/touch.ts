// `ringhold touch KEY DURATION`: sets a key's TTL, or removes it for `none`. Prints whether the key existed,
// and exits 1 if not.

import type { Command } from "commander";
import { withCache } from "../connection.ts";
import { EXIT, QuietExit } from "../failure.ts";
import { lifetime } from "../options.ts";
import { printJson, printLine } from "../output/output.ts";
import { dataCommand, given, type WriteOptions, withWriteMode } from "./data.ts";

/** Builds `ringhold touch`, which sets a key's TTL. */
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
