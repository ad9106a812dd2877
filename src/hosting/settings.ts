// The settings of `createCache`: merges its options with the RINGHOLD_* environment variables that the
// `ringhold` command also reads. An option wins over a variable, and an empty variable counts as unset.

import { checkBoolean, invalidOption, optionError } from "../base/errors.ts";
import { defined, isRecord } from "../base/is-record.ts";
import { NODE_OPTIONS, optionsWhere, variableOf } from "../base/node-option-table.ts";
import { parseDurationSetting } from "../base/text/units.ts";
import type { CacheOptions } from "../client/calls/options.ts";
import type { TlsOptions } from "../io/links/link.ts";
import type { NodeOptions } from "../server/options.ts";
import { NO_SECRET, readTextFile, secretLines, secretsInVariable } from "../server/security/secret.ts";

/** Options not allowed in `options.node`. They come from RINGHOLD_* variables or top-level options. */
const RESERVED = ["join", "bootstrap", "cluster", "secret", "secretFile"] as const;

/** The names that are options of both a client and a node. */
const COMMON: Record<keyof CacheOptions & keyof NodeOptions, 0> = {
  cluster: 0,
  read: 0,
  secret: 0,
  tls: 0,
  write: 0,
  zone: 0,
};

/** The node options that an environment variable can set. */
const VARIABLE_OPTIONS = optionsWhere(({ value }) => value).filter((name) => !isReserved(name));
/** Those for which a value of only digits is a number. */
const NUMBER_OPTIONS = optionsWhere(({ value = "" }) => ["number", "count", "size"].includes(value));
const DURATION_OPTIONS = optionsWhere(({ value }) => value === "duration");

/** Options of `createCache`: those of `connect`, and those of a node that it may start. */
export interface CreateCacheOptions extends CacheOptions {
  /**
   * Whether the process may exit while the cache is open. Whatever this option says, a cluster's node keeps
   * a process alive that is its only user.
   * @default true
   */
  readonly unref?: boolean | undefined;
  /**
   * Whether the node runs in this process instead of a background process. That saves a process, but the node
   * then shares this event loop and ends with this process. Ignored when RINGHOLD_URL is set.
   * @default RINGHOLD_IN_PROCESS, or false
   */
  readonly inProcess?: boolean | undefined;
  /**
   * Whether calls with the same options return the same object. A library that closes its cache passes
   * `false`, and gets a client of its own for the same keys.
   * @default true
   */
  readonly shared?: boolean | undefined;
  /** Options for the cache node that `createCache` may start. Ignored when RINGHOLD_URL is set. */
  readonly node?: Omit<NodeOptions, (typeof RESERVED)[number]> | undefined;
}

/** The kind of cache (remote, embedded or local), with its client and node options, not yet validated. */
export type Settings =
  | { readonly kind: "remote"; readonly client: CacheOptions; readonly url: string }
  | {
      readonly kind: "embedded" | "local";
      readonly client: CacheOptions;
      readonly node: NodeOptions;
      readonly isInProcess: boolean;
    };

type Variables = (name: string) => string | undefined;

/** @throws {CacheError} ERR_INVALID_OPTION for settings that conflict, or a file that cannot be read */
export function resolveSettings(options: CreateCacheOptions, environment: NodeJS.ProcessEnv): Settings {
  // A URL may hold a secret, so the error does not show a string.
  const received = typeof options === "object" ? options : typeof options;
  if (!isRecord(options as unknown))
    throw invalidOption("options", "an object (a cluster's URL goes in RINGHOLD_URL)", received);
  const { node = {}, inProcess, shared, ...given } = options;
  for (const [name, value = false] of Object.entries({ inProcess, shared })) checkBoolean(name, value);
  if (!isRecord(node as unknown)) throw invalidOption("node", "an object", node);
  const reserved = RESERVED.find((name) => name in defined(node));
  if (reserved !== undefined)
    throw optionError(`node.${reserved}`, `Option node.${reserved} is not allowed: ${INSTEAD}`);
  checkNotForNode(defined(given));
  const variable: Variables = (name) => environment[`RINGHOLD_${name}`] || undefined;
  const [url, join] = [variable("URL"), variable("JOIN")];
  const client = {
    unref: true,
    ...defined({ cluster: variable("CLUSTER"), zone: variable("ZONE") }),
    ...defined(given),
  };
  if (url !== undefined && join !== undefined) throw optionError("join", BOTH_SET);
  if (url !== undefined)
    return { kind: "remote", url, client: { ...clientCredentials(url, client, variable), ...client } };

  const { secret, user, tls, ...anonymous } = client;
  const common = { ...nodeVariables(variable, node), ...defined(node), cluster: client.cluster };
  const isInProcess = inProcess ?? isSwitchedOn("RINGHOLD_IN_PROCESS", environment);
  if (join === undefined) return { kind: "local", client: anonymous, node: common, isInProcess };
  if (user !== undefined) throw optionError("user", "Option user needs RINGHOLD_URL: a node has full access");
  if (tls && common.tls === undefined)
    throw optionError("tls", "Option tls is for RINGHOLD_URL: give the node its certificates in node.tls");
  return {
    kind: "embedded",
    client: anonymous,
    node: { ...common, ...nodeSecret(secret, variable), join },
    isInProcess,
  };
}

const INSTEAD = "use RINGHOLD_JOIN, RINGHOLD_SECRET_FILE, or the options cluster and secret of createCache";
const BOTH_SET =
  "RINGHOLD_URL and RINGHOLD_JOIN are both set: keep RINGHOLD_URL for a client, or RINGHOLD_JOIN to embed a node";

/** @throws {CacheError} ERR_INVALID_OPTION for an option of the node among the client's */
function checkNotForNode(given: CacheOptions): void {
  const name = Object.keys(NODE_OPTIONS).find((each) => each in given && !(each in COMMON));
  if (name === undefined) return;
  const advice = isReserved(name)
    ? INSTEAD
    : `did you mean node.${name}, as in createCache({ node: { ${name} } })?`;
  throw optionError(name, `Unknown option ${name}: ${advice}`);
}

/** Returns a remark for each duration in effect that the environment probably meant as seconds. */
export function unitRemarks(settings: Settings, environment: NodeJS.ProcessEnv): string[] {
  if (settings.kind === "remote") return [];
  return DURATION_OPTIONS.flatMap((option) => {
    const name = `RINGHOLD_${variableOf(option)}`;
    const { ms, remark } = parseDurationSetting(environment[name] ?? "");
    return remark !== undefined && settings.node[option] === ms ? [`${name}: ${remark}`] : [];
  });
}

/** Reads a variable that is on or off. @throws {CacheError} ERR_INVALID_OPTION for any other value */
export function isSwitchedOn(name: string, environment: NodeJS.ProcessEnv): boolean {
  const text = environment[name]?.trim() ?? "";
  if (/^(1|true|yes|on)$/i.test(text)) return true;
  if (/^(0|false|no|off|)$/i.test(text)) return false;
  throw invalidOption(name, "1 or 0", text);
}

function isReserved(name: string): boolean {
  return RESERVED.some((each) => each === name);
}

function nodeVariables(variable: Variables, given: NodeOptions): NodeOptions {
  const read = (option: string) => variable(variableOf(option));
  const duration = (text: string | undefined) => parseDurationSetting(text ?? "").ms ?? text;
  const numeric = (text: string | undefined) =>
    text !== undefined && /^\d+$/.test(text.trim()) ? Number(text) : text;
  const files = { certFile: variable("TLS_CERT"), keyFile: variable("TLS_KEY"), caFile: variable("TLS_CA") };
  return defined({
    ...Object.fromEntries(VARIABLE_OPTIONS.map((option) => [option, read(option)])),
    ...Object.fromEntries(NUMBER_OPTIONS.map((option) => [option, numeric(read(option))])),
    ...Object.fromEntries(DURATION_OPTIONS.map((option) => [option, duration(read(option))])),
    ...(given.logger !== undefined && { logLevel: undefined }),
    tls: Object.values(files).some((file) => file !== undefined) ? files : undefined,
  }) as NodeOptions;
}

function nodeSecret(given: CacheOptions["secret"], variable: Variables): NodeOptions {
  if (given !== undefined) return { secret: typeof given === "function" ? given() : given };
  const secretFile = variable("SECRET_FILE");
  return secretFile === undefined ? { secret: secretsInVariable(variable("SECRET")) } : { secretFile };
}

function clientCredentials(url: string, given: CacheOptions, variable: Variables): CacheOptions {
  const tls = given.tls ?? clientTls(variable);
  // A URL with "@" has its own user and secret, so ignore those in the environment.
  if (url.includes("@")) return { tls };
  return { tls, user: variable("USER"), secret: given.secret ?? clientSecret(variable) };
}

/** The secret from the environment. A secret file is reread for each connection, to allow rotation. */
function clientSecret(variable: Variables): CacheOptions["secret"] {
  const file = variable("SECRET_FILE");
  if (file === undefined) return secretsInVariable(variable("SECRET"));
  const read = () => secretLines(readTextFile("secretFile", file));
  if (read().length === 0) throw optionError("secretFile", `RINGHOLD_SECRET_FILE ${file} ${NO_SECRET}`);
  return read;
}

function clientTls(variable: Variables): TlsOptions | undefined {
  const files = defined({ ca: variable("TLS_CA"), cert: variable("TLS_CERT"), key: variable("TLS_KEY") });
  const texts = Object.entries(files).map(([name, file]) => [name, readTextFile(`tls.${name}`, `${file}`)]);
  return texts.length === 0 ? undefined : Object.fromEntries(texts);
}
