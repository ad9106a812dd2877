// Client options: the cluster's address and the client's behaviour. `resolveClientOptions` is the only place
// with defaults and validation.

import { types } from "node:util";
import { SEEDS_MAX } from "../../base/connection/address.ts";
import { type ClusterUrl, parseClusterUrl } from "../../base/connection/cluster-url.ts";
import {
  CacheError,
  checkBoolean,
  checkName,
  checkOneOf,
  invalidOption,
  optionError,
} from "../../base/errors.ts";
import { defined, isRecord } from "../../base/is-record.ts";
import { shortenName } from "../../base/text/shorten-name.ts";
import { parseBytes, parseDurationMs } from "../../base/text/units.ts";
import { READ_MODES, type ReadMode, WRITE_MODES, type WriteMode } from "../../core/messages/values.ts";
import { CALL_TIMEOUT_MS } from "../../core/shared/failover-timing.ts";
import type { TlsOptions } from "../../io/links/link.ts";
import { SECRETS_MAX, type SecretList } from "../../io/security/auth-proofs.ts";
import { isPem } from "../../io/security/pem.ts";
import { requireChannelBinding } from "../../io/security/tls-channel-binding.ts";
import { READ_FROM, type ReadFrom } from "../core/contract/state-machine-types.ts";
import type { KeepPlan, NearOptions, ResolvedClientOptions, WaitUntil } from "../driver/client-settings.ts";
import { decodeWithBuffers } from "../values/decode-as-buffers.ts";
import { decodeValue } from "../values/value-codec.ts";
import { type KeepOptions, TIMER_MS_MAX, type Ttl, unknownOptionText } from "./arguments.ts";
import { NO_KEEP, resolveKeep } from "./keep-options.ts";

/** Options of {@link connect}. All have defaults. */
export interface CacheOptions extends KeepOptions {
  /**
   * The default timeout of a call in milliseconds, 1 to 2^31 - 1. If a node fails, the client retries the
   * call on another node. A lower timeout leaves less time for that retry.
   * @default 1000
   */
  readonly timeout?: number | undefined;
  /**
   * Milliseconds that {@link connect} keeps trying to reach a seed, 1 to 2^31 - 1.
   * @default 3000, or `timeout` when that is more
   */
  readonly connectTimeout?: number | undefined;
  /**
   * The cluster's shared secret or, with `user`, that user's secret. During secret rotation, pass a list with
   * the current secret first. To change secrets without a restart, pass a function: it runs on each connect.
   * @default none
   */
  readonly secret?: ClientSecret | undefined;
  /**
   * The user to authenticate as, with `secret`.
   * @default none: authenticate with the cluster's secret
   */
  readonly user?: string | undefined;
  /**
   * `true`, or certificates in PEM, to use TLS for every connection. A `ringholds://` URL implies `true`.
   * @default false
   */
  readonly tls?: boolean | TlsOptions | undefined;
  /** When writes are acknowledged unless the call says otherwise. @default the cluster's */
  readonly write?: WriteMode | undefined;
  /** The consistency of reads unless the call says otherwise. @default the cluster's */
  readonly read?: ReadMode | undefined;
  /**
   * Which replica serves a read with `read: "one"`. A call can override it.
   * - `first`: the key's first replica, which has all acknowledged writes.
   * - `any`: a replica chosen by latency and load. It may lack the writes of the last few milliseconds.
   * - `nearest`: the replica in this process, on this machine or in `zone`. It may lack the latest writes of
   *   other clients. This client always sees its own writes.
   * @default "first"
   */
  readonly readFrom?: ReadFrom | undefined;
  /**
   * The zone that this client runs in, for `readFrom: "nearest"`.
   * @default the zone of the node that `createCache` started in this process, or none
   */
  readonly zone?: string | undefined;
  /** The cluster's name; nodes of another one are refused. @default "ringhold" */
  readonly cluster?: string | undefined;
  /** Whether the process may exit while the cache is open. Calls in flight keep it alive. @default false */
  readonly unref?: boolean | undefined;
  /**
   * Whether {@link connect} resolves immediately and connects in the background, so that a program can start
   * while the cluster is down. Until a node is reached, calls fail as in any outage, and `getOrSet` returns
   * what its `load` function returns.
   * @default false
   */
  readonly lazy?: boolean | undefined;
  /**
   * Whether a `Uint8Array` inside an object comes back as a `Buffer`, as all other bytes do.
   * @default false
   */
  readonly buffers?: boolean | undefined;
  /**
   * Whether this client stores objects in a compact format (msgpack records), in which similar objects share
   * one list of property names. Lists of rows become smaller and faster to read. Clients can read the format
   * without setting this option.
   * @default false
   */
  readonly records?: boolean | undefined;
  /**
   * Enables the near cache, which serves recently read values from this process's memory. `memory`: its size
   * (64 MiB). `staleFor`: its maximum staleness (one second). `graceFor`: how long `getOrSet` may use a value
   * while the key's replicas cannot be reached (not at all). `true` uses these defaults.
   * @default false
   */
  readonly near?:
    | boolean
    | { readonly memory?: number | string; readonly staleFor?: Ttl; readonly graceFor?: Ttl | undefined }
    | undefined;
  /**
   * For platforms that freeze a function after its response. Called during a `getOrSet` with a promise for
   * each store or refresh that may outlive the call. An error that it throws goes to the call's `onError`.
   * @default none
   */
  readonly waitUntil?: WaitUntil | undefined;
}

/** A secret, a list of secrets (nodes must accept one of them), or a function that returns either. */
export type ClientSecret = string | readonly string[] | (() => string | readonly string[]);

/** The object form of {@link connect}'s first argument: seeds, and optionally other options. */
export interface ConnectTarget extends CacheOptions {
  /** `host:port` of some nodes; the others are discovered from them. The default port is 7400. */
  readonly seeds: string | readonly string[];
}

/** Longer than a call's timeout, because nodes may still be starting when their clients connect. */
const CONNECT_TIMEOUT_MS_DEFAULT = 3_000;

/** The names of all options. `satisfies` makes the compiler report a missing name. */
const OPTION_NAMES = Object.keys({
  seeds: 0,
  timeout: 0,
  connectTimeout: 0,
  secret: 0,
  user: 0,
  tls: 0,
  write: 0,
  read: 0,
  readFrom: 0,
  zone: 0,
  cluster: 0,
  unref: 0,
  lazy: 0,
  buffers: 0,
  records: 0,
  ttl: 0,
  staleFor: 0,
  tags: 0,
  pinned: 0,
  evictLast: 0,
  near: 0,
  waitUntil: 0,
} satisfies Record<keyof ConnectTarget, 0>);

/**
 * Reads a URL (`ringhold://a:7400,b:7400`, `ringholds://` for TLS, `ringhold://user:secret@a` for a user) or
 * an object with seeds, fills defaults and checks every field. Options of the second argument win over those
 * of the first. Does not change its arguments; returns a frozen object.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the option and, unless it is the secret, the value received
 */
export function resolveClientOptions(target: unknown, options: unknown = {}): ResolvedClientOptions {
  if (target instanceof URL) return resolveClientOptions(target.href, options);
  if (!isRecord(options))
    throw invalidOption("options", "an object", typeof options === "string" ? "a string" : options);
  if ("seeds" in options) throw invalidOption("seeds", "part of the first argument", options.seeds);
  const given = defined({ ...(isRecord(target) ? target : { seeds: target }), ...defined(options) });
  for (const name of Object.keys(given))
    if (!OPTION_NAMES.includes(name))
      throw optionError(name.slice(0, 100), unknownOptionText(name, OPTION_NAMES));
  const { seeds, isTls, login } = resolveSeeds(given.seeds);
  if (login !== undefined && (given.user !== undefined || given.secret !== undefined)) {
    throw invalidOption("seeds", "without user and secret if either option is set", given.seeds);
  }
  const givenUser = login?.user || given.user;
  const user = givenUser === undefined ? "" : checkName("user", givenUser);
  const secrets = resolveSecret(login?.secret ?? given.secret);
  if (user !== "" && secrets === NO_SECRETS) throw invalidOption("secret", "given with user", undefined);
  const timeoutMs = milliseconds("timeout", given.timeout ?? CALL_TIMEOUT_MS);
  const tls = resolveTls(given.tls, isTls);
  if (tls !== undefined) requireChannelBinding();
  const connectFallback = Math.max(CONNECT_TIMEOUT_MS_DEFAULT, timeoutMs);
  return Object.freeze({
    seeds,
    timeoutMs,
    isTimeoutGiven: given.timeout !== undefined,
    connectTimeoutMs: milliseconds("connectTimeout", given.connectTimeout ?? connectFallback),
    secrets,
    user,
    tls,
    write: given.write === undefined ? undefined : checkOneOf("write", given.write, WRITE_MODES),
    read: given.read === undefined ? undefined : checkOneOf("read", given.read, READ_MODES),
    readFrom: given.readFrom === undefined ? "first" : checkOneOf("readFrom", given.readFrom, READ_FROM),
    zone: given.zone === undefined ? "" : zoneName(given.zone),
    cluster: checkName("cluster", given.cluster ?? "ringhold"),
    isUnref: checkBoolean("unref", given.unref ?? false),
    isLazy: checkBoolean("lazy", given.lazy ?? false),
    decode: checkBoolean("buffers", given.buffers ?? false) ? decodeWithBuffers : decodeValue,
    useRecords: checkBoolean("records", given.records ?? false),
    keep: resolveDefaults(given),
    near: resolveNear(given.near),
    waitUntil: resolveWaitUntil(given.waitUntil),
  });
}

export const NEAR_DEFAULTS: NearOptions = Object.freeze({ bytesMax: 64 * 1024 * 1024, staleMs: 1_000 });

function resolveNear(value: unknown): NearOptions | undefined {
  if (value === undefined || value === false) return undefined;
  if (value === true) return NEAR_DEFAULTS;
  if (!isRecord(value))
    throw invalidOption("near", "true, false or an object { memory, staleFor, graceFor }", value);
  for (const name of Object.keys(value))
    if (name !== "memory" && name !== "staleFor" && name !== "graceFor")
      throw invalidOption("near", "an object { memory, staleFor, graceFor }", name);
  const { memory = NEAR_DEFAULTS.bytesMax, staleFor = NEAR_DEFAULTS.staleMs, graceFor = 0 } = value;
  const bytesMax = typeof memory === "string" ? parseBytes(memory) : memory;
  if (!Number.isSafeInteger(bytesMax) || Number(bytesMax) < 1)
    throw invalidOption("near.memory", "bytes, or a string such as 64mb", memory);
  const staleMs = typeof staleFor === "string" ? parseDurationMs(staleFor) : staleFor;
  if (typeof staleMs !== "number" || !(staleMs > 0) || staleMs === Number.POSITIVE_INFINITY)
    throw invalidOption("near.staleFor", "milliseconds above 0, or a string such as 500ms", staleFor);
  const graceMs = typeof graceFor === "string" ? parseDurationMs(graceFor) : graceFor;
  if (typeof graceMs !== "number" || !(graceMs >= 0) || graceMs === Number.POSITIVE_INFINITY)
    throw invalidOption("near.graceFor", "milliseconds, or a string such as 5m", graceFor);
  return { bytesMax: Number(bytesMax), staleMs, ...(graceMs > 0 && { graceMs }) };
}

function resolveWaitUntil(value: unknown): WaitUntil | undefined {
  if (value === undefined || typeof value === "function") return value as WaitUntil | undefined;
  throw invalidOption("waitUntil", "a function", value);
}

/** Validates the client's defaults for stored entries. Throws ERR_INVALID_OPTION. */
function resolveDefaults(given: Record<string, unknown>): KeepPlan {
  try {
    return resolveKeep(given as KeepOptions, NO_KEEP);
  } catch (error) {
    if (!(error instanceof CacheError)) throw error;
    const message = error.message.replace("Argument", "Option");
    throw new CacheError("ERR_INVALID_OPTION", message, { details: { option: error.details.argument } });
  }
}

function resolveSeeds(input: unknown): ClusterUrl {
  const list = typeof input === "string" ? [input] : input;
  const isList = Array.isArray(list) && list.every((part) => typeof part === "string");
  if (!isList || list.length === 0) {
    throw invalidOption("seeds", "a URL such as ringhold://host:7400 or an array of host:port", input);
  }
  const urls = list.map((text: string) => {
    const url = parseClusterUrl(text);
    if ("expected" in url) throw invalidOption("seeds", url.expected, text);
    return url;
  });
  const first = urls[0]!;
  if (urls.length > 1 && urls.some(({ login }) => login !== undefined))
    throw invalidOption("seeds", "a single URL if it has a secret", input);
  if (urls.some(({ isTls }) => isTls !== first.isTls))
    throw invalidOption("seeds", "all ringhold:// or all ringholds://", input);
  const seeds = new Set(urls.flatMap((url) => url.seeds));
  if (seeds.size > SEEDS_MAX) throw invalidOption("seeds", `at most ${SEEDS_MAX} addresses`, seeds.size);
  return { ...first, seeds: Object.freeze([...seeds]) };
}

const NO_SECRETS = (): SecretList => [];

function resolveSecret(value: unknown): () => SecretList {
  if (value === undefined) return NO_SECRETS;
  if (typeof value === "function") return () => checkSecrets((value as () => unknown)());
  const secrets = checkSecrets(value);
  return () => secrets;
}

function checkSecrets(value: unknown): SecretList {
  const list: readonly unknown[] = Array.isArray(value) ? value : [value];
  const isRing = list.every((text) => typeof text === "string" && text !== "");
  if (isRing && list.length >= 1 && list.length <= SECRETS_MAX) return list as readonly string[];
  // The invalid value may still contain the secret, so the error shows only its type.
  const expected = `a non-empty string, or a list of 1 to ${SECRETS_MAX} of them`;
  throw invalidOption("secret", expected, typeof value);
}

function resolveTls(value: unknown, isTlsUrl: boolean): TlsOptions | undefined {
  if (value === undefined) return isTlsUrl ? {} : undefined;
  if (value === true) return {};
  if (value === false) {
    if (isTlsUrl) throw invalidOption("tls", "true or certificates for a ringholds:// URL", value);
    return undefined;
  }
  if (!isRecord(value)) throw invalidOption("tls", "true, false or an object { ca, cert, key }", value);
  for (const [name, pem] of Object.entries(value)) {
    if (!["ca", "cert", "key"].includes(name))
      throw invalidOption("tls", "an object { ca, cert, key }", name);
    const isGiven = pem === undefined || typeof pem === "string" || (types.isUint8Array(pem) && isPem(pem));
    // The value may be part of a private key: only its type is shown.
    if (!isGiven) throw invalidOption(`tls.${name}`, "a PEM string or bytes", typeof pem);
  }
  const { cert, key } = value as TlsOptions;
  if ((cert === undefined) !== (key === undefined)) {
    throw optionError("tls", "Options tls.cert and tls.key go together: give both or none");
  }
  return value as TlsOptions;
}

/** Validates a zone name. Shortens a long name in the same way as nodes do, so that the names match. */
function zoneName(value: unknown): string {
  return checkName("zone", typeof value === "string" ? shortenName(value) : value);
}

function milliseconds(name: string, value: unknown): number {
  if (typeof value === "number" && value >= 1 && value <= TIMER_MS_MAX) return value;
  throw invalidOption(name, `milliseconds from 1 to ${TIMER_MS_MAX}`, value);
}
