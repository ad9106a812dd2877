// Pairs every command specification with its handler, and finds a request's command.

import type { Handler } from "../calls/command-context.ts";
import { COLLECTION_COMMANDS } from "../collections/collection-command-registry.ts";
import { COLLECTION_HANDLERS } from "../collections/collection-handlers.ts";
import { COMMANDS, type CommandSpec } from "../protocol/command-table.ts";
import { hashOfName, type Request } from "../protocol/request.ts";
import { ATOMIC_COMMANDS } from "./atomic-commands.ts";
import { BIT_COMMANDS } from "./bit-commands.ts";
import { CLUSTER_COMMANDS } from "./cluster-commands.ts";
import { CONNECTION_COMMANDS } from "./connection-commands.ts";
import { INTROSPECTION } from "./introspection.ts";
import { KEY_COMMANDS } from "./keys.ts";
import { PUB_SUB_COMMANDS } from "./pub-sub-commands.ts";
import { LISTING_COMMANDS } from "./scan-commands.ts";
import { SCRIPT_COMMANDS } from "./scripts.ts";
import { SERVER_COMMANDS } from "./server-commands.ts";
import { STRING_COMMANDS } from "./strings.ts";
import { transactionCommands } from "./transactions.ts";

/** A command's specification together with its handler. */
export interface Command {
  readonly spec: CommandSpec;
  readonly handler: Handler;
  readonly subcommands: ReadonlyMap<string, Command>;
  /** Whether the command reads each of its keys once, as soon as it starts, and does nothing else. */
  readonly isLookup: boolean;
}

const LOOKUPS: ReadonlySet<string> = new Set([
  ...["get", "mget", "strlen", "getrange", "substr", "getbit", "bitcount", "bitpos"],
  ...["exists", "touch", "type", "ttl", "pttl", "expiretime", "pexpiretime"],
  ...Object.entries(COLLECTION_COMMANDS).flatMap(([name, command]) => ("query" in command ? [name] : [])),
]);

/** Returns a function that looks up a request's command by a case-insensitive hash of its name. */
export function newCommandFinder(): (request: Request) => Command | undefined {
  const byHash = new Map<number, Command[]>();
  for (const command of allCommands()) {
    const hash = hashOfName(command.spec.name);
    byHash.set(hash, [...(byHash.get(hash) ?? []), command]);
  }
  return (request) => {
    const command = byHash.get(request.nameHash)?.find(({ spec }) => request.isNamed(spec.name));
    if (command === undefined || command.subcommands.size === 0 || request.length === 1) return command;
    return command.subcommands.get(request.text(1).toLowerCase());
  };
}

/** Throws at startup if a handler is missing. */
function allCommands(): readonly Command[] {
  const handlers: Record<string, Handler> = {
    ...STRING_COMMANDS,
    ...BIT_COMMANDS,
    ...KEY_COMMANDS,
    ...COLLECTION_HANDLERS,
    ...LISTING_COMMANDS,
    ...CONNECTION_COMMANDS,
    ...SCRIPT_COMMANDS,
    ...SERVER_COMMANDS,
    ...PUB_SUB_COMMANDS,
    ...CLUSTER_COMMANDS,
    ...INTROSPECTION,
    ...transactionCommands(({ name }) => handlers[name]!),
  };
  for (const [name, wrap] of Object.entries(ATOMIC_COMMANDS)) handlers[name] = wrap(handlers[name]!);
  const commandFor = (spec: CommandSpec): Command => {
    const subcommands = new Map([...spec.subcommands].map(([word, sub]) => [word, commandFor(sub)]));
    // A container command such as CLIENT needs no handler: without a subcommand it fails the arity check.
    const handler = handlers[spec.name] ?? (subcommands.size > 0 ? () => undefined : undefined);
    if (handler === undefined) throw new Error(`No handler for ${spec.name}`);
    return { spec, handler, subcommands, isLookup: LOOKUPS.has(spec.name) };
  };
  return [...COMMANDS.values()].map(commandFor);
}
