// Server management commands: INFO, CONFIG, SLOWLOG, TIME, WAIT, DBSIZE, FLUSHALL.

import { mayUse } from "../../base/connection/acl-grants.ts";
import { DATABASE_COUNT } from "../../base/keys/redis-key-encoding.ts";
import { type Context, type Handler, newCounters, type Services } from "../calls/command-context.ts";
import { SLOW_ENTRIES_MAX } from "../calls/command-statistics.ts";
import { keyCountsOf } from "../keyspace/local-key-counts.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern, matchesGlob } from "../protocol/glob.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { MapReply, OK, timeReply, VerbatimReply } from "../protocol/reply.ts";
import { REDIS_VERSION } from "../protocol/version.ts";

type Section = readonly (readonly [name: string, value: string | number])[];

const NOTIFY_SETTING = "notify-keyspace-events";
const SLOW_MICROS_SETTING = "slowlog-log-slower-than";
const SLOW_ENTRIES_SETTING = "slowlog-max-len";

function infoSections({ services }: Context): Readonly<Record<string, Section>> {
  const status = services.status();
  const { store } = status;
  const { counters } = services;
  const caching = services.tracker.counts;
  return {
    server: [
      ["redis_version", REDIS_VERSION],
      ["server_name", "ringhold"],
      ["redis_mode", services.isCluster ? "cluster" : "standalone"],
      ["os", process.platform],
      ["arch_bits", 64],
      ["process_id", process.pid],
      ["run_id", services.runId],
      ["tcp_port", services.port],
      ["server_time_usec", Math.round(services.wallMs() * 1000)],
      ["uptime_in_seconds", Math.floor(status.uptimeMs / 1000)],
      ["uptime_in_days", Math.floor(status.uptimeMs / 86_400_000)],
      ["ringhold_node", status.id],
      ["ringhold_verdict", status.verdict],
    ],
    clients: [
      ["connected_clients", [...services.sessions()].length],
      ["tracking_clients", caching.clients],
      ["blocked_clients", 0],
    ],
    memory: [
      ["used_memory", store.bytes],
      ["used_memory_human", `${(store.bytes / 1024 / 1024).toFixed(2)}M`],
      ["used_memory_rss", process.memoryUsage.rss()],
      ["maxmemory", services.memoryBytes],
      ["maxmemory_human", `${(services.memoryBytes / 1024 / 1024).toFixed(2)}M`],
      ["maxmemory_policy", policyName(services)],
      ["number_of_cached_scripts", services.scriptCache.size],
    ],
    persistence: [
      ["loading", services.isLoading() ? 1 : 0],
      ["rdb_bgsave_in_progress", 0],
      ["aof_enabled", 0],
    ],
    stats: [
      ["total_connections_received", counters.connectionsTotal],
      ["total_commands_processed", counters.commandsTotal],
      ["rejected_connections", counters.rejectedTotal],
      ["client_output_buffer_limit_disconnections", counters.slowReadersTotal],
      ["expired_keys", store.expirationsTotal],
      ["evicted_keys", store.evictionsTotal],
      ["keyspace_hits", counters.hitsTotal],
      ["keyspace_misses", counters.missesTotal],
      ["pubsub_channels", services.pubSub.channels().length],
      ["pubsub_patterns", services.pubSub.patterns().length],
      ["pubsubshard_channels", services.pubSub.shardChannels().length],
      ["tracking_total_keys", caching.keys],
      ["tracking_total_items", caching.reads],
      ["tracking_total_prefixes", caching.prefixes],
    ],
    replication: [
      ["role", "master"],
      ["connected_slaves", 0],
      ["master_replid", services.runId],
      ["master_repl_offset", 0],
    ],
    commandstats: services.statistics.fields(),
    cluster: [["cluster_enabled", services.isCluster ? 1 : 0]],
    keyspace: keyspaceSection(services),
  };
}

/** Builds the Keyspace section of INFO: one line for each database that has keys on this node. */
function keyspaceSection(services: Services): Section {
  const store = services.store();
  const lines = Array.from(
    { length: DATABASE_COUNT },
    (_, database) => store && keyCountsOf(store, database, services.wallMs()),
  );
  return lines.flatMap((line, database) => (line === undefined ? [] : [[`db${database}`, line] as const]));
}

/** The Redis policy that is closest to this node's. */
function policyName(services: Services): string {
  return services.store()?.eviction === "volatile" ? "volatile-lru" : "allkeys-lru";
}

/** The parts of INFO that non-admin users see: only what client libraries need in order to connect. */
const PUBLIC_SECTIONS = new Set(["persistence", "replication", "cluster"]);
const PUBLIC_FIELDS = new Set(["redis_version", "redis_mode", "tcp_port", "maxmemory_policy"]);

function visibleSections(context: Context): Readonly<Record<string, Section>> {
  const sections = infoSections(context);
  if (mayUse(context.session.access?.grants, "admin")) return sections;
  const publicPart = (section: Section = []): Section => section.filter(([name]) => PUBLIC_FIELDS.has(name));
  const others = Object.entries(sections).filter(([name]) => PUBLIC_SECTIONS.has(name));
  return {
    server: publicPart(sections.server),
    memory: publicPart(sections.memory),
    ...Object.fromEntries(others),
  };
}

const info: Handler = (call, context) => {
  const sections = visibleSections(context);
  const wanted = new Set(call.optionsFrom(1));
  const isAll = wanted.has("all") || wanted.has("everything");
  const isDefault = wanted.size === 0 || wanted.has("default");
  const texts = Object.entries(sections)
    .filter(([name]) => isAll || wanted.has(name) || (isDefault && name !== "commandstats"))
    .map(([name, section]) => {
      const title = `# ${name[0]!.toUpperCase()}${name.slice(1)}`;
      return `${[title, ...section.map(([field, value]) => `${field}:${value}`)].join("\r\n")}\r\n`;
    });
  return new VerbatimReply(texts.join("\r\n"));
};

/** The settings that CONFIG GET reports. */
function configValues(services: Services): Readonly<Record<string, string>> {
  return {
    appendonly: "no",
    databases: String(services.isCluster ? 1 : DATABASE_COUNT),
    "cluster-enabled": services.isCluster ? "yes" : "no",
    maxclients: String(services.connectionsMax),
    maxmemory: String(services.memoryBytes),
    "maxmemory-policy": policyName(services),
    [NOTIFY_SETTING]: services.notifications.flags.toString(),
    port: String(services.port),
    "proto-max-bulk-len": String(services.valueBytesMax),
    save: "",
    [SLOW_MICROS_SETTING]: String(services.statistics.slowMicros),
    [SLOW_ENTRIES_SETTING]: String(services.statistics.slowEntriesMax),
    timeout: "0",
  };
}

const configGet: Handler = (call, { services }) => {
  call.args.slice(2).forEach(checkPattern);
  const patterns = call.optionsFrom(2);
  const values = Object.entries(configValues(services));
  const matching = values.filter(([name]) => patterns.some((pattern) => matchesGlob(pattern, name)));
  return new MapReply(matching.flat());
};

const configSet: Handler = (call, { services }) => {
  const { statistics, notifications } = services;
  const name = call.count === 4 ? call.option(2) : undefined;
  if (name === NOTIFY_SETTING) notifications.flags.set(call.word(3));
  else if (name === SLOW_MICROS_SETTING) statistics.slowMicros = Number(call.integer(3));
  else if (name === SLOW_ENTRIES_SETTING) {
    const count = Number(call.integer(3));
    if (count < 0 || count > SLOW_ENTRIES_MAX)
      throw new CommandError(`ERR ${name} must be from 0 to ${SLOW_ENTRIES_MAX}`);
    statistics.slowEntriesMax = count;
    statistics.slowLog.splice(count);
  } else {
    throw new CommandError(
      "ERR CONFIG SET is not supported, except for notify-keyspace-events or one slowlog setting: use the node's startup options",
    );
  }
  return OK;
};

const slowLogGet: Handler = (call, { services, session }) => {
  if (call.count > 3) throw new CommandError(SYNTAX_ERROR);
  const count = call.count === 3 ? parseInt64(call.word(2)) : 10n;
  if (count === undefined || count < -1n)
    throw new CommandError("ERR count should be greater than or equal to -1");
  return services.statistics
    .slowLogFor(session.access?.grants)
    .slice(0, count < 0n ? undefined : Number(count));
};

const slowLogReset: Handler = (_call, { services }) => {
  services.statistics.slowLog.length = 0;
  return OK;
};

const resetStat: Handler = (_call, { services: { counters, statistics } }) => {
  statistics.resetCounts();
  Object.assign(counters, newCounters());
  return OK;
};

const flush: Handler = async (call, { services }) => {
  const mode = call.count > 1 ? call.option(1) : "sync";
  if (call.count > 2 || (mode !== "sync" && mode !== "async")) throw new CommandError(SYNTAX_ERROR);
  if (call.spec.name === "flushall") await services.sweep.clear({ isEveryDatabase: true });
  else await services.databases.flush(call.request.database);
  return OK;
};

/**
 * WAIT does not wait. Whatever its arguments, it replies with the number of copies that every acknowledged
 * write is guaranteed to have, minus one for what Redis calls the master.
 */
const wait: Handler = (call, { services }) => {
  call.integer(1); // The replica count is only validated.
  const timeout = parseInt64(call.word(2));
  if (timeout === undefined) throw new CommandError("ERR timeout is not an integer or out of range");
  if (timeout < 0n) throw new CommandError("ERR timeout is negative");
  return services.guaranteedReplicas() - 1;
};

export const SERVER_COMMANDS: Readonly<Record<string, Handler>> = {
  ...{ info, wait },
  role: () => ["master", 0, []],
  time: (_call, { services }) => timeReply(Math.floor(services.wallMs() * 1000)),
  "config|get": configGet,
  "config|resetstat": resetStat,
  "config|set": configSet,
  "slowlog|get": slowLogGet,
  "slowlog|len": (_call, { services }) => services.statistics.slowLog.length,
  "slowlog|reset": slowLogReset,
  dbsize: (call, { services }) => services.databases.count(call.request.database),
  flushall: flush,
  flushdb: flush,
  // Redis Functions are not supported, so FUNCTION FLUSH has nothing to delete.
  "function|flush": () => OK,
};
