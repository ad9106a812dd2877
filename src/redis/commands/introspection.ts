// Command introspection: COMMAND with its subcommands, and the HELP subcommands. All replies are derived from
// the command table.

import type { Call } from "../calls/command-call.ts";
import type { Handler } from "../calls/command-context.ts";
import {
  COMMANDS,
  type CommandSpec,
  fitsArity,
  isWrite,
  keyIndexes,
  specOf,
} from "../protocol/command-table.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern, matchesGlob } from "../protocol/glob.ts";
import { bytesOf, MapReply, type Reply, SetReply, Simple } from "../protocol/reply.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { Request } from "../protocol/request.ts";

/** Redis' ACL categories, in Redis' order. */
const CATEGORIES = [
  ...[
    "@keyspace",
    "@read",
    "@write",
    "@set",
    "@sortedset",
    "@hash",
    "@string",
    "@bitmap",
    "@pubsub",
    "@admin",
    "@fast",
    "@slow",
  ],
  ...["@dangerous", "@connection", "@transaction", "@scripting"],
];
/** The ACL category of each command group. `OF_COMMAND` lists the exceptions. */
const OF_GROUP: Readonly<Record<string, string>> = {
  ...{ string: "@string", bitmap: "@bitmap", generic: "@keyspace", connection: "@connection" },
  ...{ hash: "@hash", list: "@list", set: "@set", "sorted-set": "@sortedset" },
  ...{ transactions: "@transaction", scripting: "@scripting" },
};
const OF_COMMAND: Readonly<Record<string, string>> = {
  ...{ asking: "@connection", readonly: "@connection", readwrite: "@connection", wait: "@connection" },
  ...{ command: "@connection", dbsize: "@keyspace", flushall: "@keyspace", flushdb: "@keyspace" },
  role: "@admin",
};
const DANGEROUS: ReadonlySet<string> = new Set(["flushall", "flushdb", "info", "keys", "role"]);

function categoriesOf(spec: CommandSpec): readonly string[] {
  const { name, container, flags, group, subcommands } = spec;
  const isContainer = subcommands.size > 0 && name !== "command";
  const isAdmin = flags.includes("admin");
  const found = new Set([
    isContainer ? undefined : (OF_COMMAND[container] ?? OF_GROUP[group]),
    flags.includes("fast") ? "@fast" : "@slow",
  ]);
  if (isWrite(spec)) found.add("@write");
  // Read-only scripts belong to @scripting, not to @read.
  if (spec.isReadOnly && group !== "scripting") found.add("@read");
  if (flags.includes("pubsub")) found.add("@pubsub");
  if (isAdmin) found.add("@admin");
  if (isAdmin || DANGEROUS.has(name)) found.add("@dangerous");
  return CATEGORIES.filter((category) => found.has(category));
}

function words(texts: readonly string[]): SetReply {
  return new SetReply(texts.map((text) => new Simple(text)));
}

function infoOf(command: CommandSpec): Reply {
  const spec = { ...command, ...command.channelPositions };
  const { name, arity, flags, firstKey, lastKey, keyStep, tips, subcommands } = spec;
  const subs = [...subcommands.values()].map(infoOf);
  const keys = spec.keyAccess.map((access, index) => keySpec(spec, access, index));
  const sets = [words(categoriesOf(spec)), new SetReply(tips), new SetReply(keys), new SetReply(subs)];
  return [name, arity, words(flags), firstKey, lastKey, keyStep, ...sets];
}

/**
 * Builds a key specification for COMMAND INFO. It covers all of the command's keys, unless `keyAccess` has
 * one entry per key. In that case it covers the key of entry `index`.
 */
function keySpec(spec: CommandSpec, access: string, index: number): Reply {
  const { firstKey, lastKey, keyStep, keyAccess } = spec;
  const isLast = index === keyAccess.length - 1;
  const keyCountAt = isLast ? spec.keyCountAt : 0;
  const isOne = keyAccess.length > 1;
  const first = isOne ? firstKey + index : firstKey;
  const last = isLast && lastKey < 0 ? lastKey : isOne ? 0 : lastKey - firstKey;
  const begin = new MapReply(["type", "index", "spec", new MapReply(["index", keyCountAt || first])]);
  const counted = new MapReply(["keynumidx", 0, "firstkey", 1, "keystep", 1]);
  const range = new MapReply(["lastkey", last, "keystep", isOne ? 1 : keyStep, "limit", 0]);
  const find = new MapReply(
    keyCountAt > 0 ? ["type", "keynum", "spec", counted] : ["type", "range", "spec", range],
  );
  return new MapReply(["flags", words(access.split(" ")), "begin_search", begin, "find_keys", find]);
}

function docsOf({ name, summary, since, group, subcommands }: CommandSpec): readonly Reply[] {
  const fields: Reply[] = ["summary", summary, "since", since, "group", group];
  if (subcommands.size > 0)
    fields.push("subcommands", new MapReply([...subcommands.values()].flatMap(docsOf)));
  return [name, new MapReply(fields)];
}

/** Every command and subcommand by name. */
const ALL: ReadonlyMap<string, CommandSpec> = new Map(
  [...COMMANDS.values()].flatMap((spec) =>
    [spec, ...spec.subcommands.values()].map((one) => [one.name, one]),
  ),
);
/** COMMAND INFO replies and their sizes. Precomputed, because a transaction may ask thousands of times. */
const INFOS: ReadonlyMap<string, { readonly reply: Reply; readonly bytes: number }> = new Map(
  [...ALL.values()].map((spec) => {
    const reply = infoOf(spec);
    return [spec.name, { reply, bytes: bytesOf(reply) }];
  }),
);
const ALL_INFOS: Reply = [...COMMANDS.keys()].map((name) => INFOS.get(name)!.reply);
const ALL_DOCS: Reply = new MapReply([...COMMANDS.values()].flatMap(docsOf));

/** COMMAND INFO: one entry per name, in request order. */
const info: Handler = (call) => {
  if (call.count === 2) return ALL_INFOS;
  const list = new ReplyList();
  for (const name of call.optionsFrom(2)) {
    const found = INFOS.get(name);
    list.add(found?.reply ?? null, found?.bytes);
  }
  return list.items;
};

/** COMMAND DOCS: the reply is a map, so duplicate names are dropped. */
const docs: Handler = (call) => {
  if (call.count === 2) return ALL_DOCS;
  const specs = [...new Set(call.optionsFrom(2))].map((name) => ALL.get(name));
  return new MapReply(specs.flatMap((spec) => (spec === undefined ? [] : docsOf(spec))));
};

const list: Handler = (call) => {
  if (call.count === 2) return [...COMMANDS.keys()];
  return [...ALL.values()].filter(filterIn(call)).map(({ name }) => name);
};

/** Parses the FILTERBY clause of COMMAND LIST. @throws {CommandError} if the clause is invalid */
function filterIn(call: Call): (spec: CommandSpec) => boolean {
  if (call.count !== 5 || call.option(2) !== "filterby") throw new CommandError(SYNTAX_ERROR);
  const wanted = call.option(4);
  switch (call.option(3)) {
    case "module":
      return () => false;
    case "aclcat":
      return (spec) => categoriesOf(spec).includes(`@${wanted}`);
    case "pattern":
      checkPattern(call.args[4]!);
      return ({ name }) => matchesGlob(wanted, name);
    default:
      throw new CommandError(SYNTAX_ERROR);
  }
}

const getkeys: Handler = (call) => {
  const request = Request.of(call.args.slice(2));
  const spec = specOf(request);
  if (spec === undefined) throw new CommandError("ERR Invalid command specified");
  if (!fitsArity(spec, request.length))
    throw new CommandError("ERR Invalid number of arguments specified for command");
  const indexes = keyIndexes(spec, request);
  if (indexes.length === 0) throw new CommandError("ERR The command has no key arguments");
  return indexes.map((index) => request.at(index));
};

const help: Handler = ({ spec }) => {
  const { subcommands } = COMMANDS.get(spec.container)!;
  const title = `${spec.container.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
  const lines = [...subcommands.values()].flatMap(({ name, summary }) => [
    name.slice(spec.container.length + 1).toUpperCase(),
    `    ${summary}`,
  ]);
  return [title, ...lines].map((line) => new Simple(line));
};

export const INTROSPECTION: Readonly<Record<string, Handler>> = {
  command: () => ALL_INFOS,
  "command|count": () => COMMANDS.size,
  "command|info": info,
  "command|docs": docs,
  "command|list": list,
  "command|getkeys": getkeys,
  ...Object.fromEntries([...ALL.keys()].filter((name) => name.endsWith("|help")).map((name) => [name, help])),
};
