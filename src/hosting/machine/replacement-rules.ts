// Chooses the release and options of a background node when its *users*, the application's processes that are
// attached to it, ask for different ones.
//
// The node keeps its configuration while any user asks for it, so two processes that differ cannot replace it
// back and forth. Once a reload has ended those users, the longest-attached one decides. A data folder and a
// Redis port are exceptions: applications often give them to only one process, so any user can add them.

/** A digest of the release and of each node option that is set, by name. */
export type Configuration = Readonly<Record<string, string>>;

export const REDIS_OPTIONS = ["redis", "redisCluster", "redisRedirects", "redisUnordered"] as const;
const DATA_OPTIONS = ["data", "snapshotEvery"] as const;
/** Options for which a cluster can refuse a node that has its name and secret. */
export const CHECKED_OPTIONS = ["replicas", "tls"] as const;

/** Options that change without a new process. None shapes the store, names a file, or can be refused. */
export const IN_PLACE_OPTIONS = [
  ...(["read", "write", "valueBytesMax", "snapshotEvery", "zone", "weight", "deadGrace", "recover"] as const),
  ...(["probation", "stopTimeout", "leaveOnStop", "connectionsMax", "connectionsPerAddressMax"] as const),
];

interface Candidate {
  readonly id: number;
  readonly configuration: Configuration;
}

/** A configuration, and the users that have its options. */
export interface Target {
  readonly configuration: Configuration;
  /** The user that has all options, except perhaps those of the Redis port. */
  readonly starter: number;
  readonly redisUser: number;
}

/** @param users At least one, in the order in which they attached. */
export function chooseTarget(running: Configuration, users: readonly Candidate[]): Target {
  const lead =
    users.find(({ configuration }) => isExtension(configuration, running)) ??
    users.find(({ configuration }) => hasSameBase(configuration, running)) ??
    users.find(({ configuration }) => unmetSettings(configuration, running).length > 0) ??
    users[0]!;
  const alike = users.filter(({ configuration }) => hasSameBase(configuration, lead.configuration));
  const providerOf = (names: readonly [string, ...string[]]): Candidate | undefined => {
    const providers = alike.filter(({ configuration }) => names[0] in configuration);
    return providers.find(({ configuration }) => agreeOn(names, configuration, running)) ?? providers[0];
  };
  const starter = providerOf(DATA_OPTIONS) ?? providerOf(REDIS_OPTIONS) ?? lead;
  const redisUser = providerOf(REDIS_OPTIONS) ?? starter;
  const configuration = Object.fromEntries([
    ...Object.entries(starter.configuration).filter(([name]) => !isAmong(REDIS_OPTIONS, name)),
    ...Object.entries(redisUser.configuration).filter(([name]) => isAmong(REDIS_OPTIONS, name)),
  ]);
  return { configuration, starter: starter.id, redisUser: redisUser.id };
}

/** The names of the settings in `wanted` that `running` lacks or has with another value. */
export function unmetSettings(wanted: Configuration, running: Configuration): string[] {
  return Object.keys(wanted).filter((name) => wanted[name] !== running[name]);
}

/** Whether `wanted` has every running setting, and adds a data folder or a Redis port. */
export function isExtension(wanted: Configuration, running: Configuration): boolean {
  return unmetSettings(running, wanted).length === 0 && !agreeOn(["data", "redis"], wanted, running);
}

/** Whether the configurations are equal, apart from the `ignored` settings. */
export function isSame(one: Configuration, other: Configuration, ignored: readonly string[] = []): boolean {
  return [...unmetSettings(one, other), ...unmetSettings(other, one)].every((name) => ignored.includes(name));
}

export function agreeOn(names: readonly string[], one: Configuration, other: Configuration): boolean {
  return names.every((name) => one[name] === other[name]);
}

function hasSameBase(one: Configuration, other: Configuration): boolean {
  return isSame(one, other, [...DATA_OPTIONS, ...REDIS_OPTIONS]);
}

function isAmong(names: readonly string[], name: string): boolean {
  return names.includes(name);
}
