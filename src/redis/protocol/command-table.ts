// The table of supported commands: arity, flags, key positions and Redis' documentation. It determines the
// replies to COMMAND and COMMAND DOCS, the checks before a command runs, and which commands of a connection
// may run concurrently. Names, numbers and summaries are those of Redis 7.0, with additions from 7.2.

import { COLLECTION_LINES } from "./collection-command-table.ts";

/** The specification of a command or subcommand. A subcommand such as OBJECT ENCODING has its own. */
export interface CommandSpec {
  /** The lower-case name. A subcommand's name has both words, as in `object|encoding`. */
  readonly name: string;
  /** The top-level command's name: `object` for `object|encoding`, `get` for `get`. */
  readonly container: string;
  /** The exact number of arguments, including the name; if negative, the minimum. */
  readonly arity: number;
  readonly flags: readonly string[];
  /**
   * Argument indexes of the keys, as in COMMAND INFO. The command name has index 0, and -1 means the last
   * argument. All three fields are 0 for a command without keys at fixed positions.
   */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  /**
   * The argument positions of shard channels. COMMAND reports them as keys, so that cluster clients can route
   * by them.
   */
  readonly channelPositions?: Pick<CommandSpec, "firstKey" | "lastKey" | "keyStep">;
  /** Index of the `numkeys` argument, as in EVAL; 0 if the command has none. */
  readonly keyCountAt: number;
  /** Redis' key specification flags: one entry for all keys, or one per key. */
  readonly keyAccess: readonly string[];
  /** Redis' command tips, which tell cluster clients how to route the command and merge its replies. */
  readonly tips: readonly string[];
  readonly group: string;
  readonly since: string;
  readonly summary: string;
  /** Subcommands by their second word. */
  readonly subcommands: ReadonlyMap<string, CommandSpec>;
  /** Whether the command only reads, so that a tracking client may cache the reply. */
  readonly isReadOnly: boolean;
  /** Whether the command's only key is its first argument. */
  readonly hasOneKey: boolean;
}

/** The arguments of a request, the command's name included. */
export interface Arguments {
  readonly length: number;
  /** Returns an argument as text. The index must be less than `length`. */
  text(index: number): string;
}

// One command per line, with these columns: name and subcommand | arity | flags | key positions (first, last,
// step, and the index of `numkeys`) | key access flags | tips | group | since | summary
const LINES = `
append|3|write denyoom fast|1 1 1|RW insert||string|2.0.0|Append a value to a key
asking|1|fast|0 0 0|||cluster|3.0.0|Sent by cluster clients after an -ASK redirect
auth|-2|noscript loading stale fast no_auth allow_busy|0 0 0|||connection|1.0.0|Authenticate to the server
bitcount|-2|readonly|1 1 1|RO access||bitmap|2.6.0|Count set bits in a string
bitpos|-3|readonly|1 1 1|RO access||bitmap|2.8.7|Find first bit set or clear in a string
client|-2||0 0 0|||connection|2.4.0|A container for client connection commands
client caching|3|noscript loading stale|0 0 0|||connection|6.0.0|Instruct the server about tracking or not keys in the next request
client getname|2|noscript loading stale|0 0 0|||connection|2.6.9|Get the current connection name
client getredir|2|noscript loading stale|0 0 0|||connection|6.0.0|Get tracking notifications redirection client ID if any
client help|2|loading stale|0 0 0|||connection|5.0.0|Show helpful text about the different subcommands
client id|2|noscript loading stale|0 0 0|||connection|5.0.0|Returns the client ID for the current connection
client info|2|noscript loading stale|0 0 0||nondeterministic_output|connection|6.2.0|Returns information about the current client connection.
client kill|-3|admin noscript loading stale|0 0 0|||connection|2.4.0|Kill the connection of a client
client list|-2|admin noscript loading stale|0 0 0||nondeterministic_output|connection|2.4.0|Get the list of client connections
client no-evict|3|admin noscript loading stale|0 0 0|||connection|7.0.0|Set client eviction mode for the current connection
client no-touch|3|noscript loading stale|0 0 0|||connection|7.2.0|Control whether commands sent by the client will alter the LRU/LFU of the keys they access
client reply|3|noscript loading stale|0 0 0|||connection|3.2.0|Instruct the server whether to reply to commands
client setinfo|4|noscript loading stale|0 0 0||request_policy:all_nodes response_policy:all_succeeded|connection|7.2.0|Set client or connection specific info
client setname|3|noscript loading stale|0 0 0|||connection|2.6.9|Set the current connection name
client tracking|-3|noscript loading stale|0 0 0|||connection|6.0.0|Enable or disable server assisted client side caching support
client trackinginfo|2|noscript loading stale|0 0 0|||connection|6.2.0|Return information about server assisted client side caching for the current connection
client unpause|2|admin noscript loading stale|0 0 0|||connection|6.2.0|Resume processing of clients that were paused
cluster|-2||0 0 0|||cluster|3.0.0|A container for cluster commands
cluster countkeysinslot|3|stale|0 0 0|||cluster|3.0.0|Return the number of local keys in the specified hash slot
cluster getkeysinslot|4|stale|0 0 0||nondeterministic_output|cluster|3.0.0|Return local key names in the specified hash slot
cluster help|2|loading stale|0 0 0|||cluster|5.0.0|Show helpful text about the different subcommands
cluster info|2|stale|0 0 0||nondeterministic_output|cluster|3.0.0|Provides info about Redis Cluster node state
cluster keyslot|3|stale|0 0 0|||cluster|3.0.0|Returns the hash slot of the specified key
cluster myid|2|stale|0 0 0|||cluster|3.0.0|Return the node id
cluster nodes|2|stale|0 0 0||nondeterministic_output|cluster|3.0.0|Get Cluster config for the node
cluster shards|2|stale|0 0 0||nondeterministic_output|cluster|7.0.0|Get array of cluster slots to node mappings
cluster slots|2|stale|0 0 0||nondeterministic_output|cluster|3.0.0|Get array of Cluster slot to node mappings
command|-1|loading stale|0 0 0||nondeterministic_output_order|server|2.8.13|Get array of Redis command details
command count|2|loading stale|0 0 0|||server|2.8.13|Get total number of Redis commands
command docs|-2|loading stale|0 0 0||nondeterministic_output_order|server|7.0.0|Get array of specific Redis command documentation
command getkeys|-4|loading stale|0 0 0|||server|2.8.13|Extract keys given a full Redis command
command help|2|loading stale|0 0 0|||server|5.0.0|Show helpful text about the different subcommands
command info|-2|loading stale|0 0 0||nondeterministic_output_order|server|2.8.13|Get array of specific Redis command details, or all when no argument is given.
command list|-2|loading stale|0 0 0||nondeterministic_output_order|server|7.0.0|Get an array of Redis command names
config|-2||0 0 0|||server|2.0.0|A container for server configuration commands
config get|-3|admin noscript loading stale|0 0 0|||server|2.0.0|Get the values of configuration parameters
config help|2|loading stale|0 0 0|||server|5.0.0|Show helpful text about the different subcommands
config resetstat|2|admin noscript loading stale|0 0 0|||server|2.0.0|Reset the stats returned by INFO
config set|-4|admin noscript loading stale|0 0 0||request_policy:all_nodes response_policy:all_succeeded|server|2.0.0|Set configuration parameters to the given values
copy|-3|write denyoom|1 2 1|RO access,OW update||generic|6.2.0|Copy a key
dbsize|1|readonly fast|0 0 0||request_policy:all_shards response_policy:agg_sum|server|1.0.0|Return the number of keys in the selected database
decr|2|write denyoom fast|1 1 1|RW access update||string|1.0.0|Decrement the integer value of a key by one
decrby|3|write denyoom fast|1 1 1|RW access update||string|1.0.0|Decrement the integer value of a key by the given number
del|-2|write|1 -1 1|RM delete|request_policy:multi_shard response_policy:agg_sum|generic|1.0.0|Delete a key
discard|1|noscript loading stale fast allow_busy|0 0 0|||transactions|2.0.0|Discard all commands issued after MULTI
echo|2|loading stale fast|0 0 0|||connection|1.0.0|Echo the given string
eval|-3|noscript stale skip_monitor no_mandatory_keys movablekeys|numkeys 2|RW access update||scripting|2.6.0|Execute a Lua script server side
eval_ro|-3|readonly noscript stale skip_monitor no_mandatory_keys movablekeys|numkeys 2|RO access||scripting|7.0.0|Execute a read-only Lua script server side
evalsha|-3|noscript stale skip_monitor no_mandatory_keys movablekeys|numkeys 2|RW access update||scripting|2.6.0|Execute a Lua script server side
evalsha_ro|-3|readonly noscript stale skip_monitor no_mandatory_keys movablekeys|numkeys 2|RO access||scripting|7.0.0|Execute a read-only Lua script server side
exec|1|noscript loading stale skip_slowlog|0 0 0|||transactions|1.2.0|Execute all commands issued after MULTI
exists|-2|readonly fast|1 -1 1|RO|request_policy:multi_shard response_policy:agg_sum|generic|1.0.0|Determine if a key exists
expire|-3|write fast|1 1 1|RW update||generic|1.0.0|Set a key's time to live in seconds
expireat|-3|write fast|1 1 1|RW update||generic|1.2.0|Set the expiration for a key as a UNIX timestamp
expiretime|2|readonly fast|1 1 1|RO access||generic|7.0.0|Get the expiration Unix timestamp for a key
flushall|-1|write|0 0 0||request_policy:all_shards response_policy:all_succeeded|server|1.0.0|Remove all keys from all databases
flushdb|-1|write|0 0 0||request_policy:all_shards response_policy:all_succeeded|server|1.0.0|Remove all keys from the current database
function|-2||0 0 0|||scripting|7.0.0|A container for function commands
function flush|-2|write noscript|0 0 0||request_policy:all_shards response_policy:all_succeeded|scripting|7.0.0|Deleting all functions
get|2|readonly fast|1 1 1|RO access||string|1.0.0|Get the value of a key
getbit|3|readonly fast|1 1 1|RO access||bitmap|2.2.0|Returns the bit value at offset in the string value stored at key
getdel|2|write fast|1 1 1|RW access delete||string|6.2.0|Get the value of a key and delete the key
getex|-2|write fast|1 1 1|RW access update||string|6.2.0|Get the value of a key and optionally set its expiration
getrange|4|readonly|1 1 1|RO access||string|2.4.0|Get a substring of the string stored at a key
getset|3|write denyoom fast|1 1 1|RW access update||string|1.0.0|Set the string value of a key and return its old value
hello|-1|noscript loading stale fast no_auth allow_busy|0 0 0|||connection|6.0.0|Handshake with Redis
incr|2|write denyoom fast|1 1 1|RW access update||string|1.0.0|Increment the integer value of a key by one
incrby|3|write denyoom fast|1 1 1|RW access update||string|1.0.0|Increment the integer value of a key by the given amount
incrbyfloat|3|write denyoom fast|1 1 1|RW access update||string|2.6.0|Increment the float value of a key by the given amount
info|-1|loading stale|0 0 0||nondeterministic_output request_policy:all_shards response_policy:special|server|1.0.0|Get information and statistics about the server
keys|2|readonly|0 0 0||request_policy:all_shards nondeterministic_output_order|generic|1.0.0|Find all keys matching the given pattern
lcs|-3|readonly|1 2 1|RO access||string|7.0.0|Find longest common substring
memory|-2||0 0 0|||server|4.0.0|A container for memory diagnostics commands
memory help|2|loading stale|0 0 0|||server|4.0.0|Show helpful text about the different subcommands
memory usage|-3|readonly|2 2 1|RO||server|4.0.0|Estimate the memory usage of a key
mget|-2|readonly fast|1 -1 1|RO access|request_policy:multi_shard|string|1.0.0|Get the values of all the given keys
move|3|write fast|1 1 1|RW access update||generic|1.0.0|Move a key to another database
mset|-3|write denyoom|1 -1 2|OW update|request_policy:multi_shard response_policy:all_succeeded|string|1.0.1|Set multiple keys to multiple values
msetnx|-3|write denyoom|1 -1 2|OW insert|request_policy:multi_shard response_policy:agg_min|string|1.0.1|Set multiple keys to multiple values, only if none of the keys exist
multi|1|noscript loading stale fast allow_busy|0 0 0|||transactions|1.2.0|Mark the start of a transaction block
object|-2||0 0 0|||generic|2.2.3|A container for object introspection commands
object encoding|3|readonly|2 2 1|RO|nondeterministic_output|generic|2.2.3|Inspect the internal encoding of a Redis object
object freq|3|readonly|2 2 1|RO|nondeterministic_output|generic|4.0.0|Get the logarithmic access frequency counter of a Redis object
object help|2|loading stale|0 0 0|||generic|6.2.0|Show helpful text about the different subcommands
object idletime|3|readonly|2 2 1|RO|nondeterministic_output|generic|2.2.3|Get the time since a Redis object was last accessed
object refcount|3|readonly|2 2 1|RO|nondeterministic_output|generic|2.2.3|Get the number of references to the value of the key
persist|2|write fast|1 1 1|RW update||generic|2.2.0|Remove the expiration from a key
pexpire|-3|write fast|1 1 1|RW update||generic|2.6.0|Set a key's time to live in milliseconds
pexpireat|-3|write fast|1 1 1|RW update||generic|2.6.0|Set the expiration for a key as a UNIX timestamp specified in milliseconds
pexpiretime|2|readonly fast|1 1 1|RO access||generic|7.0.0|Get the expiration Unix timestamp for a key in milliseconds
ping|-1|fast|0 0 0||request_policy:all_shards response_policy:all_succeeded|connection|1.0.0|Ping the server
psetex|4|write denyoom|1 1 1|OW update||string|2.6.0|Set the value and expiration in milliseconds of a key
psubscribe|-2|pubsub noscript loading stale|0 0 0|||pubsub|2.0.0|Listen for messages published to channels matching the given patterns
pttl|2|readonly fast|1 1 1|RO access|nondeterministic_output|generic|2.6.0|Get the time to live for a key in milliseconds
publish|3|pubsub loading stale fast|0 0 0|||pubsub|2.0.0|Post a message to a channel
pubsub|-2||0 0 0|||pubsub|2.8.0|A container for Pub/Sub commands
pubsub channels|-2|pubsub loading stale|0 0 0|||pubsub|2.8.0|List active channels
pubsub help|2|loading stale|0 0 0|||pubsub|6.2.0|Show helpful text about the different subcommands
pubsub numpat|2|pubsub loading stale|0 0 0|||pubsub|2.8.0|Get the count of unique patterns pattern subscriptions
pubsub numsub|-2|pubsub loading stale|0 0 0|||pubsub|2.8.0|Get the count of subscribers for channels
pubsub shardchannels|-2|pubsub loading stale|0 0 0|||pubsub|7.0.0|List active shard channels
pubsub shardnumsub|-2|pubsub loading stale|0 0 0|||pubsub|7.0.0|Get the count of subscribers for shard channels
punsubscribe|-1|pubsub noscript loading stale|0 0 0|||pubsub|2.0.0|Stop listening for messages posted to channels matching the given patterns
quit|-1|noscript loading stale fast no_auth allow_busy|0 0 0|||connection|1.0.0|Close the connection
randomkey|1|readonly|0 0 0||request_policy:all_shards nondeterministic_output|generic|1.0.0|Return a random key from the keyspace
readonly|1|loading stale fast|0 0 0|||cluster|3.0.0|Enables read queries for a connection to a cluster replica node
readwrite|1|loading stale fast|0 0 0|||cluster|3.0.0|Disables read queries for a connection to a cluster replica node
rename|3|write|1 2 1|RW access delete,OW update||generic|1.0.0|Rename a key
renamenx|3|write fast|1 2 1|RW access delete,OW insert||generic|1.0.0|Rename a key, only if the new key does not exist
reset|1|noscript loading stale fast no_auth allow_busy|0 0 0|||connection|6.2.0|Reset the connection
role|1|noscript loading stale fast|0 0 0|||server|2.8.12|Report that this node accepts writes and has no Redis replicas
scan|-2|readonly|0 0 0||nondeterministic_output request_policy:special|generic|2.8.0|Incrementally iterate the keys space
script|-2||0 0 0|||scripting|2.6.0|A container for Lua scripts management commands
script exists|-3|noscript|0 0 0||request_policy:all_shards response_policy:agg_logical_and|scripting|2.6.0|Check existence of scripts in the script cache.
script flush|-2|noscript|0 0 0||request_policy:all_nodes response_policy:all_succeeded|scripting|2.6.0|Remove all the scripts from the script cache.
script help|2|loading stale|0 0 0|||scripting|5.0.0|Show helpful text about the different subcommands
script kill|2|noscript allow_busy|0 0 0||request_policy:all_shards response_policy:one_succeeded|scripting|2.6.0|Kill the script currently in execution.
script load|3|noscript stale|0 0 0||request_policy:all_nodes response_policy:all_succeeded|scripting|2.6.0|Load the specified Lua script into the script cache.
select|2|loading stale fast|0 0 0|||connection|1.0.0|Change the selected database for the current connection
set|-3|write denyoom|1 1 1|RW access update variable_flags||string|1.0.0|Set the string value of a key
setbit|4|write denyoom|1 1 1|RW access update||bitmap|2.2.0|Sets or clears the bit at offset in the string value stored at key
setex|4|write denyoom|1 1 1|OW update||string|2.0.0|Set the value and expiration of a key
setnx|3|write denyoom fast|1 1 1|OW insert||string|1.0.0|Set the value of a key, only if the key does not exist
setrange|4|write denyoom|1 1 1|RW update||string|2.2.0|Overwrite part of a string at key starting at the specified offset
slowlog|-2||0 0 0|||server|2.2.12|A container for slow log commands
slowlog get|-2|admin loading stale|0 0 0||request_policy:all_nodes nondeterministic_output|server|2.2.12|Get the slow log's entries
slowlog help|2|loading stale|0 0 0|||server|6.2.0|Show helpful text about the different subcommands
slowlog len|2|admin loading stale|0 0 0||request_policy:all_nodes response_policy:agg_sum nondeterministic_output|server|2.2.12|Get the slow log's length
slowlog reset|2|admin loading stale|0 0 0||request_policy:all_nodes response_policy:all_succeeded|server|2.2.12|Clear all entries from the slow log
spublish|3|pubsub loading stale fast|1 1 1|not_key||pubsub|7.0.0|Post a message to a shard channel
ssubscribe|-2|pubsub noscript loading stale|1 -1 1|not_key||pubsub|7.0.0|Listen for messages published to the given shard channels
strlen|2|readonly fast|1 1 1|RO||string|2.2.0|Get the length of the value stored in a key
subscribe|-2|pubsub noscript loading stale|0 0 0|||pubsub|2.0.0|Listen for messages published to the given channels
substr|4|readonly|1 1 1|RO access||string|1.0.0|Get a substring of the string stored at a key
sunsubscribe|-1|pubsub noscript loading stale|1 -1 1|not_key||pubsub|7.0.0|Stop listening for messages posted to the given shard channels
time|1|loading stale fast|0 0 0||nondeterministic_output|server|2.6.0|Return the current server time
touch|-2|readonly fast|1 -1 1|RO|request_policy:multi_shard response_policy:agg_sum|generic|3.2.1|Alters the last access time of a key(s). Returns the number of existing keys specified.
ttl|2|readonly fast|1 1 1|RO access|nondeterministic_output|generic|1.0.0|Get the time to live for a key in seconds
type|2|readonly fast|1 1 1|RO||generic|1.0.0|Determine the type stored at key
unlink|-2|write fast|1 -1 1|RM delete|request_policy:multi_shard response_policy:agg_sum|generic|4.0.0|Delete a key asynchronously in another thread. Otherwise it is just as DEL, but non blocking.
unsubscribe|-1|pubsub noscript loading stale|0 0 0|||pubsub|2.0.0|Stop listening for messages posted to the given channels
unwatch|1|noscript loading stale fast allow_busy|0 0 0|||transactions|2.2.0|Forget about all watched keys
wait|3|noscript|0 0 0||request_policy:all_shards response_policy:agg_min|generic|3.0.0|Wait for the synchronous replication of all the write commands sent in the context of the current connection
watch|-2|noscript loading stale fast allow_busy|1 -1 1|RO||transactions|2.2.0|Watch the given keys to determine execution of the MULTI/EXEC block
`;

const NO_SUBCOMMANDS: ReadonlyMap<string, CommandSpec> = new Map();

function parseLine(line: string): CommandSpec {
  const columns = line.split("|");
  const [names = "", arity = "", flagText = "", keys = "", access = "", tips = ""] = columns;
  const [group = "", since = "", summary = ""] = columns.slice(6);
  const [range = "", countAt = "0"] = keys.split("numkeys");
  const keyCountAt = Number(countAt);
  const positions = positionsIn(range);
  const isOnChannels = access === "not_key";
  const { firstKey, lastKey, keyStep } = isOnChannels ? positionsIn("") : positions;
  const flags = wordsOf(flagText);
  return {
    name: names.replace(" ", "|"),
    container: names.split(" ", 1)[0]!,
    arity: Number(arity),
    flags,
    ...{ firstKey, lastKey, keyStep, keyCountAt },
    ...(isOnChannels && { channelPositions: positions }),
    keyAccess: access === "" ? [] : access.split(","),
    tips: wordsOf(tips),
    ...{ group, since, summary },
    subcommands: NO_SUBCOMMANDS,
    isReadOnly: flags.includes("readonly"),
    hasOneKey: firstKey === 1 && lastKey === 1 && keyCountAt === 0,
  };
}

function positionsIn(text: string): Pick<CommandSpec, "firstKey" | "lastKey" | "keyStep"> {
  const [firstKey = 0, lastKey = 0, keyStep = 0] = wordsOf(text).map(Number);
  return { firstKey, lastKey, keyStep };
}

function wordsOf(text: string): readonly string[] {
  return text === "" ? [] : text.split(" ");
}

/** The top-level commands by name. Each holds its own subcommands. */
export const COMMANDS: ReadonlyMap<string, CommandSpec> = commandsIn(LINES + COLLECTION_LINES.trimStart());

function commandsIn(text: string): ReadonlyMap<string, CommandSpec> {
  const commands = new Map<string, CommandSpec>();
  const parts = new Map<string, Map<string, CommandSpec>>();
  for (const line of text.trim().split("\n")) {
    const spec = parseLine(line);
    const { name, container } = spec;
    if (name !== container) parts.get(container)!.set(name.slice(container.length + 1), spec);
    else {
      const subcommands = new Map<string, CommandSpec>();
      parts.set(name, subcommands);
      commands.set(name, { ...spec, subcommands });
    }
  }
  return commands;
}

/** Looks up a request's command or subcommand, ignoring case. Returns `undefined` if it is unknown. */
export function specOf(request: Arguments): CommandSpec | undefined {
  if (request.length === 0) return undefined;
  const command = COMMANDS.get(request.text(0).toLowerCase());
  if (command === undefined || command.subcommands.size === 0 || request.length === 1) return command;
  return command.subcommands.get(request.text(1).toLowerCase());
}

/** Whether `count` arguments, including the command name, satisfy the command's arity. */
export function fitsArity({ arity }: CommandSpec, count: number): boolean {
  return arity >= 0 ? count === arity : count >= -arity;
}

/** Indexes of the arguments that are keys. */
export function keyIndexes(spec: CommandSpec, request: Arguments): number[] {
  const { firstKey, lastKey, keyStep, keyCountAt } = spec;
  const count = request.length;
  if (keyCountAt > 0) {
    // An invalid key count yields no keys. The command itself reports the error.
    const keys = /^\d{1,9}$/.test(request.text(keyCountAt)) ? Number(request.text(keyCountAt)) : 0;
    const isThere = keyCountAt + keys < count;
    const counted = isThere ? Array.from({ length: keys }, (_, index) => keyCountAt + 1 + index) : [];
    // A command such as ZUNIONSTORE also has a destination key, before its `numkeys` argument.
    return firstKey === 0 ? counted : [firstKey, ...counted];
  }
  const indexes: number[] = [];
  if (firstKey === 0) return indexes;
  const last = lastKey < 0 ? count + lastKey : lastKey;
  for (let index = firstKey; index <= last && index < count; index += keyStep) indexes.push(index);
  return indexes;
}

export function isWrite(spec: CommandSpec): boolean {
  return spec.flags.includes("write");
}

/** Whether the command reads or writes keys, including commands on the whole keyspace. */
export function isOnData(spec: CommandSpec): boolean {
  return spec.firstKey + spec.keyCountAt > 0 || spec.isReadOnly || isWrite(spec);
}
