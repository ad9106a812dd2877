// Every bound that the manual names is the one in the code. Constants that no module exports are read from
// the sources: by name within a folder, so that they may move from file to file.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { RETRIES } from "../../src/client/retry-budget.ts";
import { CLIENT_TIMING } from "../../src/client/timing.ts";
import { REPLICATION_DEFAULTS } from "../../src/core/options.ts";
import { SLICE_MS } from "../../src/disk/snapshot-writer.ts";
import { CHANNEL_LIMITS } from "../../src/server/channel.ts";
import { resolveLinkLimits, VALUE_BYTES_MAX_DEFAULT } from "../../src/wire/limits.ts";
import { ROOT } from "../support/ensure-built.ts";
import { allRows, readPage } from "../support/pages.ts";

const links = resolveLinkLimits();

/** By the row's first cell: its figures, or where they stand in the sources, as `folder NAME`. */
const SOURCES: Readonly<Record<string, readonly (number | string)[]>> = {
  "a key": ["wire KEY_BYTES_MAX"],
  "a value": ["server VALUE_BYTES_DEFAULT", "server VALUE_BYTES_MAX"],
  "levels within a value": ["client VALUE_DEPTH_MAX"],
  "objects and arrays within a value": ["client VALUE_CONTAINERS_MAX"],
  "tags of a value": ["core TAGS_MAX", "core TAG_BYTES_MAX"],
  "a load of `getOrSet` whose value is kept": ["core/replication LOAD_MS_MAX"],
  "keys of a transaction": ["wire TRANSACTION_KEYS_MAX"],
  // What a slot's index can address; no constant says it.
  "keys with the same `{tag}`": [],
  "entries and all that is kept about them": ["server MEMORY_BYTES_DEFAULT", "server MEMORY_BYTES_MAX"],
  "pinned entries and locks": [],
  "evictions and dropped deletes that other replicas are told of": ["core/purge PURGES_MAX"],
  "keys that wait for a repair because their value may be stale": ["core/purge SUSPECTS_MAX"],
  "remembered deletes": ["core/store tombstoneTtlMs"],
  "what the [page](operations.md#the-page) shows of a node": [
    "dashboard SAMPLES_MAX",
    "dashboard SAMPLE_MS",
    "dashboard JOURNAL_MAX",
  ],
  "writes kept for one node that is away": [
    REPLICATION_DEFAULTS.hintsPerTargetMax,
    REPLICATION_DEFAULTS.hintBytesPerTargetMax,
    REPLICATION_DEFAULTS.hintWindowMs,
  ],
  "tags that were invalidated, and prefixes of views that were cleared": ["core/store RULES_MAX"],
  "keys that are being [loaded](loading.md)": ["core/replication LOADS_MAX"],
  "operations remembered, to recognise a repeated write": [REPLICATION_DEFAULTS.operationsMax],
  "snapshots in a folder": ["disk KEPT"],
  "memory for writing a snapshot": ["disk BUFFER_BYTES"],
  "time for which writing one keeps callers waiting": [SLICE_MS, "disk REST_MS"],
  "former members that a cluster waits for when all its nodes were away": ["core FORMER_MS_MAX"],
  "calls under way": [CLIENT_TIMING.pendingMax],
  "nodes that it is always connected to": [CLIENT_TIMING.standingLinksMax],
  "calls under way on one link": ["client SIZE_MIN", "client WINDOW_MAX"],
  "calls that wait for room on one link": ["client QUEUED_MAX", "client QUEUE_MS_MAX"],
  "unanswered bytes on one link": [CLIENT_TIMING.linkBytesMax],
  "repeated attempts": [RETRIES.perSecond],
  "an attempt to connect, of a client or a node": [
    "io CONNECT_MS_MAX",
    CLIENT_TIMING.dialMsMax,
    CLIENT_TIMING.redialMsMin,
    CLIENT_TIMING.redialMsMax,
  ],
  "requests under way": [REPLICATION_DEFAULTS.pendingMax, "server CONNECTION_PENDING_MAX"],
  "time that a request waits before it is begun": [
    "core TARGET_MS",
    "core STANDING_MS",
    "core COLD_STANDING_MS",
    "core COLD_CALLS",
  ],
  "a message on the wire": [links.frameBytesMax.client, "wire FRAME_ITEMS_MAX", "wire FRAME_DEPTH_MAX"],
  "fragments of a message": ["io maxFragments"],
  "messages that clients have begun and not finished, of all connections together": [
    links.unfinishedBytesMax,
  ],
  "answers above 64 KiB": ["io TURN_BYTES"],
  "answers that a client has not taken": [links.outputBytesMax.client - VALUE_BYTES_MAX_DEFAULT],
  "answers that all clients together have not taken": [links.unreadBytesMax],
  "time for which a client may take nothing while its requests wait": [links.readerStallMs],
  // An option: tables.test.ts compares its default.
  "connections of a node, Redis clients included": [],
  strangers: ["server STRANGERS_PER_ADDRESS_MAX", links.handshakesMax],
  "time to prove oneself": ["server STRANGER_MS_MAX", links.handshakeMs],
  "what is read of a stranger": ["wire HANDSHAKE_BYTES_MAX", "server HEADER_BYTES_MAX", "io HEADERS_MAX"],
  "HTTP requests on one connection, without the secret where there is one": [
    "server REQUEST_MS_MAX",
    "server IDLE_MS_MAX",
  ],
  "wrong proofs from one address": ["server FAILURES_MAX", "server FAILURES_PER_SECOND"],
  "addresses whose wrong proofs are remembered": ["server ADDRESSES_MAX"],
  "users in a users file": [
    "server USERS_MAX",
    "io USER_KEYS_MAX",
    "base PREFIXES_MAX",
    "base PREFIX_BYTES_MAX",
  ],
  "secrets at a time": ["io SECRETS_MAX"],
  "output that another node has not taken": [links.outputBytesMax.peer, links.outputBytesMax.gossip],
  "messages that wait for a link to another node": [
    CHANNEL_LIMITS.messagesMax,
    CHANNEL_LIMITS.bytesMax,
    CHANNEL_LIMITS.ageMsMax,
  ],
  "addresses in `--join`, and in a client's URL": ["base SEEDS_MAX"],
  "members in the ring": ["core/ring RING_MEMBERS_MAX"],
  "new members": ["core/membership STRANGERS_MAX", "core/membership STRANGERS_MS"],
  "evictions of dead nodes": ["core/membership BOUND_WINDOW_MS"],
  "nodes that left or were evicted": ["core/membership DEPARTED_MAX"],
  "what no member in order can say, such as a version a year ahead": ["core/node OFFENCES_MAX"],
  "how far a node's clock may be off the cluster's": [REPLICATION_DEFAULTS.clockSkewMsMax],
  "a request": ["server/redis ARGUMENTS_MAX"],
  "requests under way of one connection": ["server/redis RUNNING_MAX"],
  "keys that all clients of one node have under way": [
    "server/redis UNDER_WAY_HIGH",
    "server/redis UNDER_WAY_MAX",
  ],
  "values that a connection has asked for and not been given": [
    "server/redis BYTES_MAX",
    "server/redis COUNT_FIRST",
  ],
  "replies that a client has not taken": ["server/redis OUTPUT_BYTES_HIGH", "server/redis OUTPUT_BYTES_MAX"],
  "one reply": ["server/redis REPLY_BYTES_MAX", "server/redis ELEMENT_BYTES", "server/redis KEYS_MAX"],
  "a transaction": ["server/redis QUEUE_MAX", "server/redis QUEUE_BYTES_MAX", "server/redis WATCHED_MAX"],
  "a script": [
    "server/redis SCRIPT_MS_MAX",
    "server/redis WAIT_MS_MAX",
    "server/redis SCRIPT_STEPS_MAX",
    "server/redis SCRIPT_BYTES_MAX",
  ],
  "what the keys of a script hold": ["server/redis ENTRIES_BYTES_MAX"],
  "keys that a script does not name": ["server/redis DISCOVERIES_MAX"],
  "texts of scripts that a node keeps": ["server/redis SOURCES_MAX", "server/redis SOURCES_BYTES_MAX"],
  "subscriptions of a connection": ["server/redis SUBSCRIPTIONS_MAX"],
  "prefixes of `CLIENT TRACKING` of a connection": ["server/redis PREFIXES_MAX"],
  "a pattern, a channel's name, or a prefix of `CLIENT TRACKING`": [
    "server/redis PATTERN_BYTES_MAX",
    "server/redis PATTERNS_BYTES_MAX",
  ],
  "reads that clients of one node cache (`CLIENT TRACKING`)": ["server/redis READS_MAX"],
  "`LCS`": ["server/redis CELLS_MAX"],
};

/** The number that a name is given in a folder's sources. @throws unless there is one, the same everywhere */
function numberIn(source: string): number {
  const [folder = "", name = ""] = source.split(" ");
  const files = readdirSync(join(ROOT, "src", folder), { recursive: true, encoding: "utf8" });
  const pattern = new RegExp(`\\b${name}(?:: \\w+)?\\s*[:=]\\s*([\\d_][\\d_ *]*)(?=[,;}\\n])`, "g");
  const values = files
    .filter((file) => file.endsWith(".ts"))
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

/** A product of numbers and powers, as constants are written. */
function evaluate(expression: string): number {
  return expression
    .replaceAll("_", "")
    .split(/(?<!\*)\*(?!\*)/)
    .map((factor) => factor.split("**").map(Number))
    .reduce((product, [base = Number.NaN, exponent = 1]) => product * base ** exponent, 1);
}

/** How the manual may write a value. */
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
  const rows = allRows(readPage("docs/limits.md"));

  test("have rows whose source in the code is known", () => {
    const named = rows.map((row) => row.what!);

    expect(named).toEqual([...new Set(named)]);
    expect([...named].sort()).toEqual(Object.keys(SOURCES).sort());
  });

  test.each(rows.map((row) => [row.what!, row] as const))("say of %s what the code says", (what, row) => {
    const text = `${row.what} ${row.bound} ${row["at the bound"]}`;
    for (const source of SOURCES[what] ?? []) {
      const value = typeof source === "number" ? source : numberIn(source);
      expect({ source, value, isSaid: isWritten(text, value) }).toEqual({ source, value, isSaid: true });
    }
  });

  test("would notice another figure", () => {
    expect(isWritten("8 MiB (option)", 8 * 1024 * 1024)).toBe(true);
    expect(isWritten("18 MiB", 8 * 1024 * 1024)).toBe(false);
    expect(isWritten("1,024 bytes", 24)).toBe(false);
    expect(isWritten("10,000", 10)).toBe(false);
    expect(evaluate("32 * 1024 ** 3")).toBe(32 * 1024 ** 3);
  });
});
