// Generates the tables of the limits that few programs meet, with the figures that the source has.

import { CLIENT_TIMING } from "../../../../src/client/core/contract/timeouts-and-limits.ts";
import { REPLICATION_DEFAULTS } from "../../../../src/core/options.ts";
import { RULES_KEPT } from "../../../../src/core/store/invalidation-table.ts";
import { ADMITTED_SHARES } from "../../../../src/core/store/unevictable-budget.ts";
import { resolveLinkLimits, VALUE_BYTES_MAX_DEFAULT } from "../../../../src/wire/limits.ts";
import { type Figure, numberOf } from "../source-constants.ts";
import { table } from "./table.ts";

type Row = readonly [what: string, limit: string, atTheLimit: string];

const links = resolveLinkLimits();

/** Returns the paragraphs of the page, below its title. */
export function limitsSections(): readonly string[] {
  const tables = {
    "Keys and values": values(),
    "Node memory": memory(),
    "Key events and pub/sub": events(),
    Client: client(),
    "Load shedding and slow clients": shedding(),
    "Connections and authentication": connections(),
    "Between nodes": betweenNodes(),
    "Redis clients": redisClients(),
    "Redis transactions and scripts": redisScripts(),
  };
  return [
    "The [reference](../reference.md#limits) has the limits that most programs can meet.\n" +
      "`ringhold_table_overflows_total` and the event `tableOverflow` report what a node's internal tables drop.",
    ...Object.entries(tables).flatMap(([title, rows]) => [
      `## ${title}`,
      table(["what", "limit", "at the limit"], rows),
    ]),
  ];
}

function values(): readonly Row[] {
  return [
    ["nesting depth of a value", count("client VALUE_DEPTH_MAX"), "`ERR_INVALID_ARGUMENT`"],
    ["objects and arrays in a value", count("client VALUE_CONTAINERS_MAX"), "`ERR_TOO_LARGE`"],
    [
      "lists of property names that one value shares as [records](../sdk.md#records)",
      `${count("client/values STRUCTURES_MAX")}, with names of ${count("client/values NAME_LENGTH_MAX msgpack-record-format.ts")} characters`,
      "further objects have the default encoding",
    ],
    [
      "values that can be stored as records",
      "none with binary data, a `Map`, `Set`, `RegExp`, error, `-0`, invalid date, `BigInt` beyond 64 bits or string that begins with a byte order mark; not all above 10 MiB",
      "the value has the default encoding",
    ],
    [
      "name of a [namespace](../loading.md#namespaces), with those of its parents",
      size("io PATH_BYTES_MAX"),
      "it is stored as a digest, as are its overlong tags",
    ],
    [
      "prefix of a view that contains a namespace",
      size("client/calls VIEW_BYTES_MAX"),
      "`ERR_INVALID_ARGUMENT`",
    ],
    [
      "duration of a `getOrSet` load",
      time("core/shared PLACEHOLDER_TTL_MS"),
      "callers receive the value, but it is not stored",
    ],
    // This limit follows from the size of a hash slot's index, and has no constant.
    [
      "keys with the same hash tag (`{tag}`)",
      "about 20 million, fewer if their hashes are similar",
      "the write fails",
    ],
  ];
}

function memory(): readonly Row[] {
  const percent = (use: keyof typeof ADMITTED_SHARES): string => `${count(ADMITTED_SHARES[use] * 100)} %`;
  return [
    [
      "pinned entries, locks and transactions together",
      `${percent("transaction")} of the memory for a new transaction, ${percent("pinned")} for a pinned write, ${percent("lock")} for a new lock or a small transaction`,
      "`ERR_FULL`",
    ],
    [
      "remembered invalidations of tags and views",
      `the last ${count(RULES_KEPT)} or more`,
      "older ones are applied to all entries, and [forgotten](../loading.md#tag-based-invalidation)",
    ],
    [
      "evictions and deletes that a node remembers until the other replicas confirm them",
      `${count("core/eviction PURGES_MAX")}; a snapshot keeps none`,
      "a value that the node lacks, and may have evicted, stays only if a quorum holds it. While the deciding replica is unreachable, an ordinary entry becomes a miss, and reads of a pinned one fail. If a replica restarts empty while a lock is in that state, or in doubt after a `clear()`, that replica is not ready and calls on the lock fail until its lease is over, even if it was released. After a full restart, such a value is discarded",
    ],
    [
      "clients queued for [locks](../locks.md)",
      count("core WAITERS_MAX lock-queues.ts"),
      "further clients poll, and acquire the lock in no particular order",
    ],
    [
      "keys being [loaded](../loading.md#stampede-protection)",
      count("core/loading LOADS_MAX"),
      "a second client may load the oldest of them",
    ],
    [
      "snapshots per data folder",
      `${count("disk SNAPSHOTS_KEPT")}, plus the one being written`,
      "the oldest is deleted",
    ],
  ];
}

function events(): readonly Row[] {
  return [
    [
      "different [watches and subscriptions](../sdk.md#watching-keys) of one client on one node",
      count("core/feeds FEEDS_MAX"),
      "`ERR_OVERLOADED`",
    ],
    [
      "unread items of one stream",
      `${size("client/features/events BUFFERED_BYTES_MAX")} in the client; ${size("core/feeds FEED_BYTES_MAX")} on each node, and ${size("core/feeds ALL_FEEDS_BYTES_MAX")} for all streams of a node`,
      "they are dropped, and a gap is reported",
    ],
    [
      "messages remembered to deduplicate retries of `publish`",
      `the last ${count("core/feeds RECENT_MAX")} or more`,
      "a later retry is delivered again",
    ],
  ];
}

function client(): readonly Row[] {
  return [
    ["calls in flight", count(CLIENT_TIMING.pendingMax), "`ERR_OVERLOADED`"],
    [
      "namespaces with statistics",
      count("client/calls NAMESPACES_MAX"),
      "the least recent restarts from zero",
    ],
    [
      "calls that wait in a burst, or for earlier calls on their keys",
      count("client/order WAITING_MAX"),
      "`ERR_OVERLOADED`",
    ],
    [
      "failed removals that a client repeats",
      `${count("client/core FAILED_REMOVALS_MAX")}, and ${count("client/core FAILED_PREFIXES_MAX")} prefixes`,
      "the error has `details.isRepeated: false`",
    ],
    [
      "persistent connections to nodes",
      count(CLIENT_TIMING.standingLinksMax),
      "others are opened on demand, and closed after 60 s without a call",
    ],
    // Shares of the call's timeout, which load-shedding.test.ts checks.
    [
      "time in the client's queue",
      "the call's timeout. While the queue keeps growing, a 32nd of it: 31 ms by default",
      "`ERR_OVERLOADED`. Bulk calls, earlier bursts and lock renewals keep waiting",
    ],
  ];
}

function shedding(): readonly Row[] {
  return [
    [
      "requests in flight",
      `${count(REPLICATION_DEFAULTS.pendingMax)}; ${count("server CONNECTION_PENDING_MAX")} per connection`,
      "`ERR_OVERLOADED`",
    ],
    [
      "queueing delay of a request",
      `${time("core TARGET_MS")}, once it has been exceeded for ${time("core STANDING_MS")}`,
      "the heaviest connections get `ERR_OVERLOADED`, which the client retries. Redis clients only wait",
    ],
    ["WebSocket fragments per message", count("io maxFragments"), "the connection is closed"],
    [
      "unread responses of one client",
      `${size(links.outputBytesMax.client - VALUE_BYTES_MAX_DEFAULT)} plus one value; ${time(links.readerStallMs)} without reading any`,
      "the connection is closed",
    ],
    [
      "large responses that are begun or unread, at each port",
      `${size(links.unreadBytesMax)}, or four values`,
      `large reads wait; clients that read nothing for ${time("io UNREAD_GRACE_MS")} are disconnected`,
    ],
  ];
}

function connections(): readonly Row[] {
  return [
    [
      "connections per node, including Redis clients",
      "the [options](node.md#nodeoptions) `connectionsMax` and `connectionsPerAddressMax`; fewer if the open file limit is low",
      "new clients are told the limit; peers, HTTP requests and admin commands have a reserve of 128",
    ],
    [
      "unauthenticated connections",
      `${count("server UNAUTHENTICATED_PER_ADDRESS_MAX")} per address; ${count(links.handshakesMax)} in the handshake`,
      "new connections are dropped, or receive HTTP 503",
    ],
    [
      "failed authentication attempts per address",
      `a burst of ${count("server FAILURES_MAX")}, then ${count("server FAILURES_PER_SECOND")} per second`,
      "new logins from the address are refused; probes and open connections are not affected",
    ],
    [
      "users in a users file",
      `${count("server USERS_MAX")}, each with ${count("io USER_KEYS_MAX")} secrets and ${count("base PREFIXES_MAX")} prefixes of ${size("base PREFIX_BYTES_MAX")}`,
      "the previous file stays in effect",
    ],
    [
      "cluster secrets accepted at the same time",
      count("core FINGERPRINTS_MAX"),
      "the previous file stays in effect",
    ],
  ];
}

function betweenNodes(): readonly Row[] {
  return [
    [
      "transfer of a written value between nodes",
      `${time("core requestMsMax")}; ${time("core/shared PROMISE_MS")} for a conditional write or a retry`,
      "the write fails with `ERR_TIMEOUT`",
    ],
    ["addresses in `--join` or in a client's URL", count("base SEEDS_MAX"), "`ERR_INVALID_OPTION`"],
    ["members in the ring", count("core/ring RING_MEMBERS_MAX"), "further nodes wait"],
    [
      "clock skew between a node and the cluster",
      time(REPLICATION_DEFAULTS.clockSkewMsMax),
      "the node logs an error, and uses the other nodes' time",
    ],
  ];
}

function redisClients(): readonly Row[] {
  return [
    [
      "size of a Redis key",
      `${size("io LONG_KEY_BYTES_MAX")}; a key that is not UTF-8 counts twice`,
      "an error",
    ],
    [
      "request size",
      `${count("redis ARGUMENTS_MAX")} arguments; twice the maximum value size plus 1 MiB`,
      "the request fails. With over four times as many arguments, or with an argument over 512 MiB, the connection is closed",
    ],
    [
      "pipelined requests that have begun",
      `${count("redis RUNNING_MAX")} per connection; ${count("redis PARSED_MIN")} once the node has ${count("redis ALL_PARSED_MAX")}`,
      "further requests wait",
    ],
    [
      "unread replies of one client",
      `${size("redis OUTPUT_BYTES_HIGH")} plus one reply`,
      "the node starts no further request of that client",
    ],
    [
      "unread published messages",
      `${size("redis CONNECTION_BYTES_MAX")} for one subscriber, and ${size("redis TOTAL_BYTES_MAX")} for all subscribers of a node`,
      "the slowest subscriber is disconnected",
    ],
    [
      "reply size",
      `${size("redis REPLY_BYTES_MAX")}, counting ${count("redis ELEMENT_BYTES")} extra bytes per element; ${count("redis KEYS_MAX")} keys for \`KEYS\``,
      "an error",
    ],
    [
      "members of all collections that one command reads, as in `ZUNION`",
      `${count("redis/collections OPENED_MEMBERS_MAX")}; for more than two keys, also ${size("redis/collections OPENED_BYTES_MAX")} or twice the largest value`,
      "an error; nothing is written",
    ],
    [
      "members requested with a negative count from `HRANDFIELD`, `SRANDMEMBER` or `ZRANDMEMBER`",
      count("redis/collections REPEATED_MAX"),
      "an error",
    ],
    ["subscriptions per connection", count("redis SUBSCRIPTIONS_MAX"), "an error"],
    ["`CLIENT TRACKING` prefixes per connection", count("redis PREFIXES_MAX"), "an error"],
    [
      "size of a pattern, channel name or `CLIENT TRACKING` prefix",
      `${size("redis PATTERN_BYTES_MAX")}; ${size("redis PATTERNS_BYTES_MAX")} for all patterns of a connection`,
      "an error",
    ],
    ["`LCS` input", `${count("redis CELLS_MAX")}, the product of the two lengths`, "an error"],
  ];
}

function redisScripts(): readonly Row[] {
  const rejected = "an error; the transaction is rejected";
  const failed = "an error; nothing is written";
  return [
    [
      "transaction size",
      `${count("redis QUEUE_MAX")} commands, ${count("redis ATOMIC_KEYS_MAX")} keys, ${size("redis QUEUE_BYTES_MAX")}`,
      rejected,
    ],
    ["watched keys", count("redis WATCHED_MAX"), rejected],
    [
      "values that a transaction writes",
      "twice the maximum value size, or 32 MiB in over 256 keys. A collection counts by its change",
      rejected,
    ],
    [
      "processor time of a script",
      `${time("redis SCRIPT_MS_MAX")}, and a millisecond more per key up to ${time("redis EXTRA_MS_MAX")}; ${count("redis SCRIPT_STEPS_MAX")} steps`,
      failed,
    ],
    [
      "scripts that run out of time while another waits behind them",
      count("redis TERMINATIONS_MAX"),
      "the waiting script fails with `BUSY`",
    ],
    [
      "keys of a script",
      `${count("redis SCRIPT_KEYS_MAX")}, of which it stores ${count("redis ATOMIC_KEYS_MAX")}`,
      failed,
    ],
    ["memory of a script", size("redis SCRIPT_BYTES_MAX"), failed],
    ["values that a script returns or encodes", count("redis VALUES_MAX"), failed],
    [
      "total size of a script's values",
      `${size("redis ENTRIES_BYTES_MAX")}, without those that it only deletes; as much for the keys that it lists`,
      "an error",
    ],
    ["undeclared keys in a script", `${count("redis DISCOVERIES_MAX")} reruns to fetch them`, "an error"],
    [
      "`redis.log`",
      `${count("redis LOGGED_MAX")} messages of ${size("redis LOGGED_BYTES_MAX")} per run; ${count("redis LINES_MAX")} per node in ${time("redis PERIOD_MS script-log.ts")}`,
      "the rest is dropped and counted",
    ],
  ];
}

function count(figure: Figure): string {
  return numberOf(figure).toLocaleString("en");
}

function size(figure: Figure): string {
  const bytes = numberOf(figure);
  if (bytes % 1024 ** 2 === 0) return `${count(bytes / 1024 ** 2)} MiB`;
  return bytes % 1024 === 0 ? `${count(bytes / 1024)} KiB` : `${count(bytes)} bytes`;
}

function time(figure: Figure): string {
  const ms = numberOf(figure);
  if (ms > 60_000) return `${count(ms / 60_000)} minutes`;
  return ms < 1000 ? `${count(ms)} ms` : `${count(ms / 1000)} s`;
}
