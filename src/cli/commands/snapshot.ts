// `ringhold snapshot`: every node writes a snapshot now. `export` and `import` carry a cluster's entries out
// and in, as lines of JSON: to look at them, to edit them, or to move them to another cluster.

import { once } from "node:events";
import { createReadStream, createWriteStream, openSync, readSync } from "node:fs";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { TextDecoderStream } from "node:stream/web";
import { Command } from "commander";
import type { Cache } from "../../index.ts";
import { wallMs } from "../../io/clock.ts";
import { encodingOf } from "../../io/text-file.ts";
import { collectView } from "../cluster-view.ts";
import {
  type ConnectionOptions,
  commandOptions,
  httpOptions,
  withCache,
  withConnectionOptions,
} from "../connection.ts";
import { lineOf, parseLine } from "../entry-lines.ts";
import { EXIT, UsageError } from "../failure.ts";
import { namedCommand } from "../named-command.ts";
import { integer, option } from "../options.ts";
import { printJson, printLine, tell } from "../output.ts";

/** Writing gigabytes to a slow disk takes minutes. */
const WRITE_MS_MAX = 600_000;
/** Calls under way at a time. */
const CALLS_MAX = 256;
/** Bad lines that are named; further ones are counted. */
const BAD_LINES_NAMED = 20;
const EACH_CALL_MS = 30_000;

interface ExportOptions extends ConnectionOptions {
  readonly prefix?: string;
}

/** See the top of the file. */
export function snapshotCommand(): Command {
  const write = new Command("write").description("write a snapshot on every node now; may be left out");
  return new Command("snapshot")
    .description("write a snapshot on every node now, or carry entries out and in")
    .addCommand(withConnectionOptions(write).action(writeAll), { isDefault: true })
    .addCommand(
      withConnectionOptions(namedCommand("export <file>", "write all entries as lines of JSON; - is stdout"))
        .addOption(option("--prefix <text>", "only those whose keys begin so"))
        .action(exportTo),
    )
    .addCommand(
      withConnectionOptions(namedCommand("import <file>", "store the entries of such lines; - is stdin"))
        .addOption(
          option("--skip <count>", "leave out so many lines, to go on where it was interrupted", {
            parse: integer(0, Number.MAX_SAFE_INTEGER),
            fallback: 0,
          }),
        )
        .action(importFrom),
    );
}

async function writeAll(options: ConnectionOptions): Promise<void> {
  const view = await collectView(options.server.seeds, httpOptions(options));
  const { sendCommand } = await import("../../local/node-command.ts");
  const members = view.asked.members.filter(({ liveness }) => liveness === "alive");
  const answers = await Promise.all(
    members.map(async ({ id, address }) => {
      const command = { ...commandOptions(options), command: "snapshot", answerMs: WRITE_MS_MAX } as const;
      const error = await sendCommand(address, command).then(
        () => undefined,
        ({ message }: Error) => message,
      );
      return { node: id as string, isWritten: error === undefined, error };
    }),
  );
  if (answers.some(({ isWritten }) => !isWritten)) process.exitCode = EXIT.failed;
  if (options.json) printJson(answers);
  else for (const { node, error } of answers) printLine(`${node}  ${error ?? "written"}`);
}

async function exportTo(file: string, options: ExportOptions): Promise<void> {
  const out = file === "-" ? process.stdout : createWriteStream(file, { flags: "wx", mode: 0o600 });
  let failure: Error | undefined;
  out.on("error", (error) => {
    failure ??= error;
  });
  let count = 0;
  const write = async (line: string): Promise<void> => {
    if (failure !== undefined) throw unwritable(file, failure);
    if (!out.write(`${line}\n`)) await Promise.race([once(out, "drain"), once(out, "close")]);
    count++;
  };
  await withCache(options, async (cache) => {
    const seen = new Set<string>();
    await inParallel(
      cache.keys(options.prefix === undefined ? {} : { prefix: options.prefix }),
      async (key) => {
        // While nodes are missing a key may come twice.
        if (seen.has(key)) return;
        seen.add(key);
        const entry = await cache.getEntry(key, { timeout: EACH_CALL_MS });
        if (entry !== undefined) await write(lineOf({ key, ...entry }));
      },
    );
  });
  if (file !== "-") await new Promise<void>((resolve) => out.end(resolve));
  if (failure !== undefined) throw unwritable(file, failure);
  tell(`${count} entries written`);
}

function unwritable(file: string, error: NodeJS.ErrnoException): UsageError {
  const why =
    error.code === "EEXIST" ? "is there already: name another file" : `cannot be written (${error.code})`;
  return new UsageError(`${file} ${why}`);
}

async function importFrom(
  file: string,
  options: ConnectionOptions & { readonly skip: number },
): Promise<void> {
  const text = openText(file);
  const counts = { stored: 0, expired: 0, bad: 0 };
  let number = 0;
  await withCache(options, (cache) =>
    inParallel(linesOf(text), async (line) => {
      const at = ++number;
      if (at <= options.skip || line.trim() === "") return;
      try {
        counts[await store(cache, line)]++;
      } catch (error) {
        if (!isOfLine(error)) throw error;
        if (++counts.bad <= BAD_LINES_NAMED) tell(`line ${at} is left out: ${error.message}`);
      }
    }).catch((error: unknown) => {
      tell(`stopped near line ${number}: go on with --skip ${Math.max(0, number - CALLS_MAX)}`);
      throw error;
    }),
  );
  if (counts.bad > 0) process.exitCode = EXIT.failed;
  const { stored, expired, bad } = counts;
  if (options.json) printJson(counts);
  else printLine(`${stored} entries stored, ${expired} had expired, ${bad} lines left out`);
}

async function store(cache: Cache, line: string): Promise<"stored" | "expired"> {
  const { key, value, expiresAt, tags, pinned } = parseLine(line);
  const ttl = expiresAt === undefined ? undefined : Math.ceil(expiresAt - wallMs());
  if (ttl !== undefined && ttl <= 0) return "expired";
  await cache.set(key, value, {
    timeout: EACH_CALL_MS,
    ...(ttl === undefined ? {} : { ttl }),
    ...(tags === undefined ? {} : { tags }),
    pinned,
  });
  return "stored";
}

/** Whether the line is to blame, and not the cluster. */
function isOfLine(error: unknown): error is Error {
  const { code } = error as { code?: string };
  return code === undefined || code === "ERR_INVALID_ARGUMENT" || code === "ERR_TOO_LARGE";
}

/** A file of any encoding that people have, or stdin. */
function openText(file: string): Readable {
  if (file === "-") return process.stdin;
  const first = Buffer.alloc(2);
  let fd: number;
  try {
    fd = openSync(file, "r");
    readSync(fd, first, 0, 2, 0);
  } catch (error) {
    throw new UsageError(`${file} cannot be read (${(error as NodeJS.ErrnoException).code})`);
  }
  const bytes = Readable.toWeb(createReadStream(file, { fd, start: 0 }));
  return Readable.fromWeb(bytes.pipeThrough(new TextDecoderStream(encodingOf(first))));
}

/** To be walked over at once: lines that come before that are lost. */
function linesOf(text: Readable): AsyncIterable<string> {
  return createInterface({ input: text, crlfDelay: Number.POSITIVE_INFINITY });
}

/** Does the work for every item, {@link CALLS_MAX} at a time. Ends with the first failure. */
async function inParallel<T>(items: AsyncIterable<T>, work: (item: T) => Promise<void>): Promise<void> {
  const underWay = new Set<Promise<void>>();
  let failure: { readonly error: unknown } | undefined;
  for await (const item of items) {
    if (failure !== undefined) break;
    const one: Promise<void> = work(item)
      .catch((error: unknown) => {
        failure ??= { error };
      })
      .finally(() => underWay.delete(one));
    underWay.add(one);
    if (underWay.size >= CALLS_MAX) await Promise.race(underWay);
  }
  await Promise.all(underWay);
  if (failure !== undefined) throw failure.error;
}
