// Checks that every limit in the manual matches the code. Constants that are not exported are read from the
// source text. They are found by name within a folder, so they can move between files.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { CLIENT_TIMING } from "../../../src/client/core/contract/timeouts-and-limits.ts";
import { REPLICATION_DEFAULTS } from "../../../src/core/options.ts";
import { RULES_KEPT } from "../../../src/core/store/invalidation-table.ts";
import { ADMITTED_SHARES } from "../../../src/core/store/unevictable-budget.ts";
import { resolveLinkLimits, VALUE_BYTES_MAX_DEFAULT } from "../../../src/wire/limits.ts";
import { ROOT } from "../../support/ensure-built.ts";
import { allRows, readPage } from "../../support/pages.ts";

const links = resolveLinkLimits();

/**
 * The expected figures for each row of the limits table, keyed by its first cell. A figure is a number, or a
 * constant given as `folder NAME`. A file name follows if the folder has several constants of that name.
 */
const SOURCES: Readonly<Record<string, readonly (number | string)[]>> = {
  "key size": ["wire KEY_BYTES_MAX"],
  "size of a value, collection or published message": [
    "server VALUE_BYTES_DEFAULT",
    "core/collections COLLECTION_BYTES_DEFAULT",
    "server VALUE_BYTES_MAX",
  ],
  "nesting depth of a value": ["client VALUE_DEPTH_MAX"],
  "objects and arrays in a value": ["client VALUE_CONTAINERS_MAX"],
  "tags per value": ["core TAGS_MAX", "core TAG_BYTES_MAX"],
  "[namespace](loading.md#namespaces) names with their parents', and the view prefix before them": [
    "io PATH_BYTES_MAX",
    "client/calls VIEW_BYTES_MAX",
  ],
  "namespaces with statistics": ["client/calls NAMESPACES_MAX"],
  "duration of a `getOrSet` load": ["core/shared PLACEHOLDER_TTL_MS"],
  "keys per transaction": ["wire TRANSACTION_KEYS_MAX"],
  "members of a [hash, set or sorted set](sdk.md#collections)": ["core/collections COLLECTION_MEMBERS_MAX"],
  // This limit follows from the size of a hash slot's index, and has no constant.
  "keys with the same hash tag (`{tag}`)": [],
  "entries and their metadata": ["server MEMORY_BYTES_DEFAULT", "server MEMORY_BYTES_MAX"],
  "pinned entries and locks": [],
  "pinned entries, locks and transactions together": Object.values(ADMITTED_SHARES).map(
    (share) => share * 100,
  ),
  "remembered invalidations of tags and views": [RULES_KEPT],
  "clients queued for [locks](locks.md)": ["core WAITERS_MAX lock-queues.ts"],
  "keys being [loaded](loading.md) (stampede protection)": ["core/loading LOADS_MAX"],
  "different [watches and subscriptions](sdk.md#watching-keys) of one client on one node": [
    "core/feeds FEEDS_MAX",
  ],
  "unread items of one stream, in the client and on each node": [
    "core/feeds FEED_BYTES_MAX",
    "core/feeds ALL_FEEDS_BYTES_MAX",
    "client/features/events BUFFERED_BYTES_MAX",
  ],
  "messages remembered to deduplicate retries of `publish`": ["core/feeds RECENT_MAX"],
  "snapshots per data folder": ["disk SNAPSHOTS_KEPT"],
  "calls in flight": [CLIENT_TIMING.pendingMax],
  "calls that wait in a burst, or for earlier calls on their keys": ["client/order WAITING_MAX"],
  "failed removals that a client repeats": [
    "client/core FAILED_REMOVALS_MAX",
    "client/core FAILED_PREFIXES_MAX",
  ],
  "transfer of a written value between nodes": ["core requestMsMax", "core/shared PROMISE_MS"],
  "persistent connections to nodes": [CLIENT_TIMING.standingLinksMax],
  // Shares of the call's timeout, which load-shedding.test.ts checks.
  "time in the client's queue": [],
  "requests in flight": [REPLICATION_DEFAULTS.pendingMax, "server CONNECTION_PENDING_MAX"],
  "queueing delay of a request": ["core TARGET_MS", "core STANDING_MS"],
  "WebSocket fragments per message": ["io maxFragments"],
  "unread responses of one client": [
    links.outputBytesMax.client - VALUE_BYTES_MAX_DEFAULT,
    links.readerStallMs,
  ],
  "large responses that are begun or unread, at each port": [links.unreadBytesMax, "io UNREAD_GRACE_MS"],
  // This limit is an option, whose default is checked in tables.test.ts.
  "connections per node, including Redis clients": [],
  "unauthenticated connections": ["server UNAUTHENTICATED_PER_ADDRESS_MAX", links.handshakesMax],
  "failed authentication attempts per address": ["server FAILURES_MAX", "server FAILURES_PER_SECOND"],
  "users in a users file": [
    "server USERS_MAX",
    "io USER_KEYS_MAX",
    "base PREFIXES_MAX",
    "base PREFIX_BYTES_MAX",
  ],
  "cluster secrets accepted at the same time": ["core FINGERPRINTS_MAX"],
  "addresses in `--join` or in a client's URL": ["base SEEDS_MAX"],
  "members in the ring": ["core/ring RING_MEMBERS_MAX"],
  "clock skew between a node and the cluster": [REPLICATION_DEFAULTS.clockSkewMsMax],
  "size of a Redis key": ["io LONG_KEY_BYTES_MAX"],
  "`redis.log`": [
    "redis LOGGED_MAX",
    "redis LOGGED_BYTES_MAX",
    "redis LINES_MAX",
    "redis PERIOD_MS script-log.ts",
  ],
  "request size": ["redis ARGUMENTS_MAX"],
  "pipelined requests that have begun": ["redis RUNNING_MAX", "redis PARSED_MIN", "redis ALL_PARSED_MAX"],
  "unread replies of one client": [
    "redis OUTPUT_BYTES_HIGH",
    "redis CONNECTION_BYTES_MAX",
    "redis TOTAL_BYTES_MAX",
  ],
  "reply size": ["redis REPLY_BYTES_MAX", "redis ELEMENT_BYTES", "redis KEYS_MAX"],
  "members of all collections that one command reads, as in `ZUNION`": [
    "redis/collections OPENED_MEMBERS_MAX",
    "redis/collections OPENED_BYTES_MAX",
  ],
  "members requested with a negative count from `HRANDFIELD`, `SRANDMEMBER` or `ZRANDMEMBER`": [
    "redis/collections REPEATED_MAX",
  ],
  "transaction size": [
    "redis QUEUE_MAX",
    "redis ATOMIC_KEYS_MAX",
    "redis QUEUE_BYTES_MAX",
    "redis WATCHED_MAX",
  ],
  "script execution": [
    "redis SCRIPT_MS_MAX",
    "redis EXTRA_MS_MAX",
    "redis SCRIPT_KEYS_MAX",
    "redis TERMINATIONS_MAX",
    "redis SCRIPT_STEPS_MAX",
    "redis SCRIPT_BYTES_MAX",
    "redis VALUES_MAX",
  ],
  "total size of a script's values": ["redis ENTRIES_BYTES_MAX"],
  "undeclared keys in a script": ["redis DISCOVERIES_MAX"],
  "subscriptions per connection": ["redis SUBSCRIPTIONS_MAX"],
  "`CLIENT TRACKING` prefixes per connection": ["redis PREFIXES_MAX"],
  "size of a pattern, channel name or `CLIENT TRACKING` prefix": [
    "redis PATTERN_BYTES_MAX",
    "redis PATTERNS_BYTES_MAX",
  ],
  "`LCS` input": ["redis CELLS_MAX"],
};

/** Returns the value of a constant in a folder's sources. @throws if it is missing or has several values */
function numberIn(source: string): number {
  const [folder = "", name = "", suffix = ".ts"] = source.split(" ");
  const files = readdirSync(join(ROOT, "src", folder), { recursive: true, encoding: "utf8" });
  const pattern = new RegExp(`\\b${name}(?:: \\w+)?\\s*[:=]\\s*([\\d_][\\d_ *]*)(?=[,;}\\n])`, "g");
  const values = files
    .filter((file) => file.endsWith(suffix))
    .flatMap((file) => [...readFileSync(join(ROOT, "src", folder, file), "utf8").matchAll(pattern)])
    .map(([, expression]) => evaluate(expression!));
  const [value, ...others] = new Set(values);
  if (value === undefined || others.length > 0) {
    throw new Error(
      `src/${folder} has ${values.length} values of ${name}: say here where the limit stands now`,
    );
  }
  return value;
}

/** Evaluates a constant's expression, which is a product of numbers and powers. */
function evaluate(expression: string): number {
  return expression
    .replaceAll("_", "")
    .split(/(?<!\*)\*(?!\*)/)
    .map((factor) => factor.split("**").map(Number))
    .reduce((product, [base = Number.NaN, exponent = 1]) => product * base ** exponent, 1);
}

/** Returns the ways in which the manual may write a value. */
function textsOf(value: number): readonly string[] {
  const count = value.toLocaleString("en");
  const units: readonly (readonly [number, string])[] = [
    ...([
      [1024, "KiB"],
      [1024 ** 2, "MiB"],
      [1024 ** 3, "GiB"],
    ] as const),
    ...([
      [1, "ms"],
      [1000, "s"],
      [60_000, "minutes"],
    ] as const),
  ];
  return [count, ...units.map(([unit, name]) => `${(value / unit).toLocaleString("en")} ${name}`)];
}

function isWritten(text: string, value: number): boolean {
  return textsOf(value).some((written) => new RegExp(`(?<![\\d,.])${written}(?![\\d,.]*\\d)`).test(text));
}

describe("The tables of limits", () => {
  const rows = allRows(readPage("docs/reference.md")).filter((row) => row.what !== undefined);

  test("have exactly one row for each limit in SOURCES", () => {
    const named = rows.map((row) => row.what!);

    expect(named).toEqual([...new Set(named)]);
    expect([...named].sort()).toEqual(Object.keys(SOURCES).sort());
  });

  test.each(rows.map((row) => [row.what!, row] as const))("give the code's figures for %s", (what, row) => {
    const text = `${row.what} ${row.limit} ${row["at the limit"]}`;
    for (const source of SOURCES[what] ?? []) {
      const value = typeof source === "number" ? source : numberIn(source);
      expect({ source, value, isSaid: isWritten(text, value) }).toEqual({ source, value, isSaid: true });
    }
  });

  test("leave the number of remembered operations to the guarantees, which give the code's figure", () => {
    expect(isWritten(readPage("docs/guarantees.md").text, REPLICATION_DEFAULTS.operationsMax)).toBe(true);
  });

  test("are not matched by a figure that only contains the expected digits", () => {
    expect(isWritten("8 MiB (option)", 8 * 1024 * 1024)).toBe(true);
    expect(isWritten("18 MiB", 8 * 1024 * 1024)).toBe(false);
    expect(isWritten("1,024 bytes", 24)).toBe(false);
    expect(isWritten("10,000", 10)).toBe(false);
    expect(evaluate("32 * 1024 ** 3")).toBe(32 * 1024 ** 3);
  });
});
