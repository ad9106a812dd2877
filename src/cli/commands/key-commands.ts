// The commands that read and write keys: get, set (in set.ts), del, incr, ttl, touch, has, keys, size, clear,
// invalidate, locate and explain (in explain.ts). A command that finds its key absent exits with code 1.

import { type Command, Option } from "commander";
import { defined } from "../../base/is-record.ts";
import { wallMs } from "../../io/time/clock.ts";
import { type ConnectionOptions, withCache, withConnectionOptions } from "../connection.ts";
import { EXIT, QuietExit, UsageError } from "../errors.ts";
import { finiteNumber, integer, lifetime, option, withOptions } from "../options.ts";
import { printJson, printKey, printLine, printMessage, printResult, writeValue } from "../output/output.ts";
import { namedCommand } from "../parse-command-signature.ts";
import {
  changingCommand,
  clientCommand,
  type NamespaceOptions,
  type ReadOptions,
  type WriteOptions,
  withNamespace,
  withReadMode,
  withWriteMode,
} from "./client-command.ts";
import { explainCommand } from "./explain.ts";
import { setCommand } from "./set.ts";

/** Returns the commands in the order in which `--help` lists them. */
export function keyCommands(): Command[] {
  return [
    withReadMode(clientCommand("get <key>", "print a value; exit 1 when the key is absent")).action(get),
    setCommand(),
    withWriteMode(changingCommand("del <key...>", "delete keys; print how many existed")).action(del),
    withOptions(withWriteMode(changingCommand("incr <key>", "add to a number; print the new one")), [
      option("--by <number>", "amount to add", { parse: finiteNumber, fallback: 1 }),
      option("--ttl <duration>", "TTL if this call creates the key; a bare number is milliseconds", {
        parse: lifetime,
      }),
    ]).action(increment),
    withReadMode(
      clientCommand(
        "ttl <key>",
        "print the milliseconds until a key expires, or none; exit 1 when it is absent",
      ),
    ).action(printTtl),
    withWriteMode(changingCommand("touch <key>", "set a key's TTL; exit 1 when the key is absent"))
      .argument("<duration>", "30s, 5m, 2h; a bare number is milliseconds; none removes the TTL", (text) =>
        text === "none" ? Number.POSITIVE_INFINITY : lifetime(text),
      )
      .action(touch),
    withReadMode(clientCommand("has <key>", "print whether a key exists; exit 1 when it does not")).action(
      has,
    ),
    withOptions(clientCommand("keys", "print the keys, one per line"), [
      option("--prefix <text>", "only keys with this prefix"),
      option("--limit <count>", "maximum number of keys", { parse: integer(1, Number.MAX_SAFE_INTEGER) }),
    ]).action(listKeys),
    clientCommand("size", "print the approximate number of keys").action(size),
    clearCommand(),
    invalidateCommand(),
    clientCommand("locate <key>", "print a key's slot and the nodes that keep it, owner first").action(
      locate,
    ),
    explainCommand(),
  ];
}

/** Prints the key's value. The JSON output includes the entry's version, for `set --if-version`. */
function get(key: string, options: ReadOptions): Promise<void> {
  return withCache(options, async (cache) => {
    const entry = await cache.getEntry(key, defined({ read: options.read }));
    if (options.json) printJson({ key, found: entry !== undefined, ...entry });
    else if (entry !== undefined) writeValue(entry.value);
    else printMessage("(nil)");
    if (entry === undefined) throw new QuietExit(EXIT.failed);
  });
}

function del(keys: string[], options: WriteOptions): Promise<void> {
  return withCache(options, async (cache) => {
    const deleted = await cache.deleteMany(keys, defined({ write: options.write }));
    printResult(options, { keys, deleted }, String(deleted));
  });
}

function increment(key: string, options: WriteOptions & { by: number; ttl?: number }): Promise<void> {
  return withCache(options, async (cache) => {
    const { by, ttl, write } = options;
    const value = await cache.increment(key, by, defined({ ttl, write }));
    printResult(options, { key, value }, String(value));
  });
}

function printTtl(key: string, options: ReadOptions): Promise<void> {
  return withCache(options, async (cache) => {
    const entry = await cache.getEntry(key, defined({ read: options.read }));
    const isFound = entry !== undefined;
    const ttlMs = entry?.expiresAt === undefined ? null : Math.max(0, entry.expiresAt - wallMs());
    if (options.json) printJson({ key, found: isFound, ...(isFound ? { ttlMs } : {}) });
    else if (isFound) printLine(ttlMs === null ? "none" : String(Math.round(ttlMs)));
    else printMessage("(nil)");
    if (!isFound) throw new QuietExit(EXIT.failed);
  });
}

function touch(key: string, ttl: number, options: WriteOptions): Promise<void> {
  return withCache(options, async (cache) =>
    reportFound(key, await cache.touch(key, ttl, defined({ write: options.write })), options),
  );
}

function has(key: string, options: ReadOptions): Promise<void> {
  return withCache(options, async (cache) =>
    reportFound(key, await cache.has(key, defined({ read: options.read })), options),
  );
}

function reportFound(key: string, isFound: boolean, options: ConnectionOptions): void {
  printResult(options, { key, found: isFound }, String(isFound));
  if (!isFound) throw new QuietExit(EXIT.failed);
}

/** Prints one key per line, in no particular order. With `--json`, each line is a JSON string. */
function listKeys(options: ConnectionOptions & { prefix?: string; limit?: number }): Promise<void> {
  return withCache(options, async (cache) => {
    let left = options.limit ?? Number.POSITIVE_INFINITY;
    for await (const key of cache.keys(defined({ prefix: options.prefix }))) {
      if (options.json) printJson(key);
      else printKey(key);
      if (--left <= 0) break;
    }
  });
}

function size(options: ConnectionOptions): Promise<void> {
  return withCache(options, async (cache) => {
    const keys = await cache.size();
    printResult(options, { keys }, String(keys));
  });
}

interface ClearOptions extends ConnectionOptions {
  readonly yes?: boolean;
  readonly prefix?: string;
}

function clearCommand(): Command {
  const command = namedCommand("clear", "delete every key of the cluster, or those with a prefix");
  // Hooks run in order, and a usage error needs no word on which cache was chosen.
  command.hook("preAction", () => checkClear(command.opts<ClearOptions>()));
  return withOptions(
    withConnectionOptions(command, () => "clears"),
    [
      // No variable: a RINGHOLD_PREFIX that is meant for `keys` must not decide what is deleted.
      new Option("--prefix <text>", "only keys that begin with this text"),
      option("--yes", "confirm the deletion of every key"),
    ],
  ).action(clear);
}

function checkClear({ prefix, yes }: ClearOptions): void {
  // Without quotes, an empty shell variable leaves the next flag in its place.
  if (prefix === "" || prefix?.startsWith("--"))
    throw new UsageError("--prefix must not be empty or a flag: to delete every key, use only --yes");
  if (prefix?.endsWith("*")) printMessage("note: --prefix is not a pattern, so * matches only itself");
  if (prefix === undefined && !yes)
    throw new UsageError("clear deletes every key of the cluster: add --yes to confirm");
}

function clear(options: ClearOptions): Promise<void> {
  const { prefix } = options;
  return withCache(options, async (cache) => {
    await (prefix === undefined ? cache : cache.view(prefix)).clear();
    printResult(options, defined({ cleared: true, prefix }), "OK");
  });
}

/** A tag can cover as many entries as a prefix, so this chooses its cluster as strictly as `clear`. */
function invalidateCommand(): Command {
  const command = namedCommand("invalidate <tag...>", "delete the entries that have any of these tags");
  return withNamespace(withConnectionOptions(command, () => "clears")).action(invalidate);
}

function invalidate(tags: string[], options: NamespaceOptions): Promise<void> {
  const { namespace } = options;
  return withCache(options, async (cache) => {
    await (namespace === undefined ? cache : cache.namespace(namespace)).invalidateTags(tags);
    printResult(options, { invalidated: true, tags, namespace }, "OK");
  });
}

function locate(key: string, options: ConnectionOptions): Promise<void> {
  return withCache(options, async (cache) => {
    const { slot, replicas } = await cache.locate(key);
    printResult(options, { key, slot, replicas }, `slot ${slot}  nodes ${replicas.join(", ")}`);
  });
}
