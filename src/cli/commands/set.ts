// `ringhold set KEY VALUE`: stores a value. VALUE is text unless `--as` says otherwise. `-` reads the value
// from stdin, and stores it as bytes if it is not UTF-8. If an `--if-*` condition fails, the exit code is 1.

import { isUtf8 } from "node:buffer";
import { buffer } from "node:stream/consumers";
import type { Command } from "commander";
import { defined } from "../../base/is-record.ts";
import { decodeText } from "../../io/os/text-file.ts";
import { withCache } from "../connection.ts";
import { EXIT, QuietExit, UsageError } from "../errors.ts";
import { integer, lifetime, option, withOptions } from "../options.ts";
import { printJson, printLine, printMessage } from "../output/output.ts";
import { parseJson, parseNumber } from "../parse-value.ts";
import { changingCommand, type WriteOptions, withWriteMode } from "./client-command.ts";

interface SetOptions extends WriteOptions {
  readonly ttl?: number;
  readonly pinned?: boolean;
  readonly ifAbsent?: boolean;
  readonly ifPresent?: boolean;
  readonly ifVersion?: number;
  readonly as?: "text" | "json" | "number" | "bytes";
}

export function setCommand(): Command {
  return withOptions(
    withWriteMode(changingCommand("set <key> <value>", "store a value; use - to read it from stdin")),
    [
      option("--ttl <duration>", "TTL: 30s, 5m, 2h; a bare number is milliseconds", {
        parse: lifetime,
      }),
      option("--pinned", "never evict the entry"),
      option("--if-absent", "only when the key is absent"),
      option("--if-present", "only when the key is present"),
      option("--if-version <version>", "only when the entry has this version", {
        parse: integer(1, Number.MAX_SAFE_INTEGER),
      }),
      option("--as <type>", "what VALUE is (default text, or bytes if stdin is not UTF-8)", {
        choices: ["text", "json", "number", "bytes"],
      }),
    ],
  ).action(set);
}

async function set(key: string, text: string, options: SetOptions): Promise<void> {
  const value = await readValue(text, options.as);
  await withCache(options, async (cache) => {
    const { ttl, pinned, ifAbsent, ifPresent, ifVersion, write } = options;
    const isStored = await cache.set(
      key,
      value,
      defined({ ttl, pinned, ifAbsent, ifPresent, ifVersion, write }),
    );
    if (options.json) printJson({ key, stored: isStored });
    else if (isStored) printLine("OK");
    else printMessage("not stored: the condition does not hold");
    if (!isStored) throw new QuietExit(EXIT.failed);
  });
}

async function readValue(text: string, type: SetOptions["as"]): Promise<unknown> {
  const bytes = text === "-" ? await buffer(process.stdin) : Buffer.from(text);
  const isText = isUtf8(bytes);
  if (type === "bytes" || (type === undefined && !isText)) return new Uint8Array(bytes);
  if (type === undefined || type === "text") {
    if (isText) return bytes.toString("utf8");
    throw new UsageError("VALUE is not UTF-8 text: use --as bytes to store it unchanged");
  }
  const decoded = decodeText(bytes);
  return type === "number" ? parseNumber(decoded) : parseJson(decoded);
}
