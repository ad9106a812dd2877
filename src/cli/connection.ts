// Connection options shared by all commands that contact a cluster, and the client and HTTP settings built
// from them.

import type { Command } from "commander";
import { DEFAULT_PORT } from "../base/connection/address.ts";
import type { ClusterUrl } from "../base/connection/cluster-url.ts";
import { redactFileName } from "../base/text/redact.ts";
import { shellWord } from "../base/text/shell-word.ts";
import type { ClientDriver } from "../client/driver/client-driver.ts";
import type { Cache } from "../index.ts";
import { readText } from "../io/os/text-file.ts";
import { isPem, pemText } from "../io/security/pem.ts";
import type { NodeHttpOptions } from "../local/node-http.ts";
import { NO_SECRET, secretLines, secretsInVariable } from "../server/security/secret.ts";
import { type CacheUse, chooseDefaultServer } from "./default-server.ts";
import { UsageError } from "./errors.ts";
import { option, serverAddress, timeout, withOptions } from "./options.ts";

const DEFAULT_SERVER = `127.0.0.1:${DEFAULT_PORT}`;

/** The parsed values of the flags that {@link withConnectionOptions} adds to a command. */
export interface ConnectionOptions {
  readonly server: ClusterUrl;
  readonly timeout: number;
  readonly cluster?: string;
  readonly secretFile?: string;
  readonly user?: string;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly json?: boolean;
}

interface Login {
  readonly user: string | undefined;
  readonly secret: readonly string[] | undefined;
}

interface Credentials extends Login {
  /** `undefined` if TLS is off. */
  readonly tls: NodeHttpOptions["tls"];
}

/** What each command has read from its files. A pipe can be read only once. */
const CREDENTIALS = new WeakMap<ConnectionOptions, Credentials>();

/**
 * Adds `--server`, `--timeout`, `--cluster`, `--user`, `--secret-file`, `--tls-*` and `--json` to a command.
 * Without a server, the command uses the local cluster or the local cache of the current project.
 */
export function withConnectionOptions(command: Command, use: () => CacheUse = () => "asks"): Command {
  command.hook("preAction", (self) => chooseDefaultServer(self, use()));
  return withOptions(command, [
    option("--server <url>", "addresses of some nodes: ringhold://HOST:PORT,HOST:PORT or HOST:PORT", {
      parse: serverAddress,
      fallback: { seeds: [DEFAULT_SERVER], isTls: false },
      fallbackText: `the local cluster of this project, or ${DEFAULT_SERVER}`,
      env: "RINGHOLD_URL",
    }),
    option("--timeout <duration>", "timeout for the call", {
      parse: timeout,
      fallback: 5000,
      fallbackText: "5s",
    }),
    option("--cluster <name>", "the cluster's name (default ringhold)"),
    option("--secret-file <file>", "file with the cluster's or the user's secret (or RINGHOLD_SECRET)"),
    option("--user <name>", "user to authenticate as"),
    option("--tls-ca <file>", "certificate authority of the nodes; turns TLS on"),
    option("--tls-cert <file>", "client certificate for mutual TLS"),
    option("--tls-key <file>", "private key for --tls-cert"),
    option("--json", "print JSON"),
  ]);
}

/** Returns the connection flags that were given on the command line, quoted for a POSIX shell. */
export function connectionArguments(command: Command): string[] {
  const { server, cluster, secretFile, user, tlsCa, tlsCert, tlsKey } = command.opts<ConnectionOptions>();
  const url = `${server.isTls ? "ringholds://" : ""}${server.seeds.join(",")}`;
  const values = new Map(Object.entries({ server: url, cluster, secretFile, user, tlsCa, tlsCert, tlsKey }));
  return command.options.flatMap((each) => {
    const value = values.get(each.attributeName());
    const isGiven = value !== undefined && command.getOptionValueSource(each.attributeName()) === "cli";
    return isGiven ? [`--${each.name()}`, shellWord(value)] : [];
  });
}

/** Connects to the cluster, calls `use` with the client, and then closes the client. */
export async function withCache(
  options: ConnectionOptions,
  use: (cache: Cache, driver: ClientDriver) => Promise<void>,
): Promise<void> {
  const { user, secret, tls: files } = credentialsOf(options);
  const tls = files?.ca === undefined ? options.server.isTls : files;
  const client = await import("../client/cache.ts");
  const { connectDriver } = await import("../client/connect.ts");
  const { server, timeout, cluster } = options;
  const driver = await connectDriver({ seeds: server.seeds }, { timeout, cluster, user, secret, tls });
  const cache = new client.Cache(driver);
  try {
    await use(cache, driver);
  } finally {
    await cache.close();
  }
}

/** Returns the options for HTTP requests and admin commands to nodes. */
export function httpOptions(options: ConnectionOptions): NodeHttpOptions {
  return { timeoutMs: options.timeout, ...credentialsOf(options) };
}

function credentialsOf(options: ConnectionOptions): Credentials {
  const credentials = CREDENTIALS.get(options) ?? {
    ...readLogin(options),
    tls: readTls(options) ?? (options.server.isTls ? {} : undefined),
  };
  CREDENTIALS.set(options, credentials);
  return credentials;
}

/** Returns the credentials from `--user` and `--secret-file`, or from RINGHOLD_URL. */
function readLogin({ server, user, secretFile }: ConnectionOptions): Login {
  const { login } = server;
  if (login === undefined) return { user, secret: readSecrets(secretFile) };
  if (user === undefined && secretFile === undefined)
    return { user: login.user || undefined, secret: [login.secret] };
  throw new UsageError("RINGHOLD_URL contains credentials: omit --user and --secret-file");
}

/**
 * Returns the secrets in `file`, or in RINGHOLD_SECRET if no file is given. Each line holds one secret, and
 * the first is the active one.
 *
 * @throws {UsageError} when the file cannot be read or is empty
 */
export function readSecrets(file: string | undefined): readonly string[] | undefined {
  if (file === undefined) return secretsInVariable(process.env.RINGHOLD_SECRET);
  const text = readFile("--secret-file", file);
  const secrets = secretLines(text);
  if (secrets.length > 0) return secrets;
  throw new UsageError(`--secret-file ${file} ${text.trim() === "" ? "is empty" : NO_SECRET}`);
}

/** Reads a text file that a flag names. @throws {UsageError} naming the flag, the file and the reason */
export function readFile(flag: string, file: string): string {
  try {
    return readText(file);
  } catch (error) {
    throw new UsageError(
      `${flag} ${redactFileName(file)} cannot be read (${(error as NodeJS.ErrnoException).code})`,
    );
  }
}

function readTls(options: ConnectionOptions): { ca: string; cert?: string; key?: string } | undefined {
  const { tlsCa, tlsCert, tlsKey } = options;
  if ((tlsCert === undefined) !== (tlsKey === undefined)) {
    throw new UsageError("--tls-cert and --tls-key go together: give both or none");
  }
  if (tlsCa === undefined) {
    if (tlsCert !== undefined)
      throw new UsageError("--tls-cert needs --tls-ca, to verify the nodes' certificates");
    return undefined;
  }
  return {
    ca: readPem("--tls-ca", tlsCa),
    ...(tlsCert === undefined ? {} : { cert: readPem("--tls-cert", tlsCert) }),
    ...(tlsKey === undefined ? {} : { key: readPem("--tls-key", tlsKey) }),
  };
}

function readPem(flag: string, file: string): string {
  const text = pemText(readFile(flag, file));
  if (isPem(text)) return text;
  throw new UsageError(
    `${flag} ${file} is not in PEM format (convert a DER certificate with: openssl x509 -inform der -in FILE -out FILE.pem)`,
  );
}
