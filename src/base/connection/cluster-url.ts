// Parses a cluster's URL, `ringhold[s]://[[user]:secret@]host[:port],...`, for the SDK, the command and the
// environment. It accepts what an env file or a Redis habit adds without changing the meaning: quotes, a
// trailing comma and the database `/0`. No problem that it reports contains the secret.

import { SECRET_BYTES_MIN } from "../text/redact.ts";
import { parseSeeds, SEEDS_MAX } from "./address.ts";

const QUOTED = /^(["'])(.*)\1$/s;
const PARTS = /^(?:([a-z]+):\/\/)?(?:(.*)@)?(.*)$/is;

/** The credentials in a URL. The user is "" with the cluster's shared secret. */
export interface Login {
  readonly user: string;
  readonly secret: string;
}

export interface ClusterUrl {
  /** Distinct addresses in the form `host:port`. */
  readonly seeds: readonly string[];
  readonly isTls: boolean;
  readonly login?: Login;
}

/** What a rejected URL should have been: text that follows "must be". */
export interface UrlProblem {
  readonly expected: string;
}

/** Parses a URL or a bare list of addresses. */
export function parseClusterUrl(text: string): ClusterUrl | UrlProblem {
  const url = text.trim().replace(QUOTED, "$2").trim();
  const [, scheme, credentials, rest = ""] = PARTS.exec(url) ?? [];
  if (/^rediss?$/i.test(scheme ?? ""))
    return {
      expected: "a ringhold:// URL with a node's own port (7400 by default): redis:// is for Redis clients",
    };
  if (scheme === undefined ? credentials !== undefined : !/^ringholds?$/i.test(scheme))
    return { expected: "a URL that begins with ringhold://, or with ringholds:// for TLS" };
  const list = rest.replace(/,$/, "").replace(/,?\/0?$/, "");
  if (/[/?#]/.test(list)) return { expected: "host:port addresses without a path, database or query" };
  if (list.split(",").length > SEEDS_MAX) return { expected: `at most ${SEEDS_MAX} addresses` };
  const parsed = parseSeeds(list);
  if ("bad" in parsed) return { expected: "host:port addresses, as in ringhold://host:7400,host:7401" };
  const address = { seeds: parsed.seeds, isTls: scheme?.toLowerCase() === "ringholds" };
  if (credentials === undefined) return address;
  const login = parseLogin(credentials);
  if (login !== undefined) return { ...address, login };
  return { expected: "a URL with at most one :secret@ or user:secret@, percent-encoded" };
}

/** Parses the seeds of a node. A secret or TLS in the URL is refused: the node would run without them. */
export function parseJoinUrl(text: string): ClusterUrl | UrlProblem {
  const url = parseClusterUrl(text);
  if ("expected" in url) return url;
  if (url.login !== undefined)
    return { expected: "addresses without a secret (give that in RINGHOLD_SECRET or a secret file)" };
  return url.isTls
    ? { expected: "addresses without ringholds:// (a node uses TLS if it has certificates)" }
    : url;
}

function parseLogin(credentials: string): Login | undefined {
  const colon = credentials.indexOf(":");
  // Without a colon it is the secret, as for redis-cli, unless it is too short to be one.
  if (credentials.includes("@") || (colon < 0 && credentials.length < SECRET_BYTES_MIN)) return undefined;
  try {
    const user = decodeURIComponent(credentials.slice(0, Math.max(colon, 0)));
    const secret = decodeURIComponent(credentials.slice(colon + 1));
    // An invalid user name may be a part of the secret, which a later message would quote.
    return secret !== "" && /^[\w.-]{0,64}$/.test(user) ? { user, secret } : undefined;
  } catch {
    return undefined;
  }
}
