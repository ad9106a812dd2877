// The users file (ACL): the users that may connect without the cluster's secret, with their credentials and
// permissions. JSON:
//
// {"users": [{"name": "api", "keys": ["ringhold-1:..."], "classes": ["read", "write"], "prefixes":
// ["api:"]}]}
//
// `keys` holds authentication keys, derived one-way from the user's secret (`ringhold user`; see
// `io/security/auth-proofs.ts`). It has two items while that secret is rotated. `prefixes` limits the cache
// keys that the user may access; "" allows all. Unknown fields are errors, so that a mistyped restriction is
// not silently ignored. A file with any error is rejected as a whole.

import {
  COMMAND_CLASSES,
  type CommandClass,
  type Grants,
  PREFIX_BYTES_MAX,
  PREFIXES_MAX,
} from "../../base/connection/acl-grants.ts";
import { optionError } from "../../base/errors.ts";
import { UNREADABLE } from "../../io/os/text-file.ts";
import {
  deriveUserKey,
  PROOF_BYTES,
  type SecretBytes,
  USER_KEYS_MAX,
  type User,
  type UserKey,
} from "../../io/security/auth-proofs.ts";
import { readTextFile } from "./secret.ts";

/** A users file with more users than this is rejected. */
export const USERS_MAX = 1_024;
/** Maximum length of a users file: room for {@link USERS_MAX} users of the largest size. */
const FILE_CHARACTERS_MAX = 4 * 1024 * 1024;
const KEY_FORM = "ringhold-1";
/** Redis's name for the user when none is given. Here it means the cluster's secret. */
export const DEFAULT_USER = "default";

export type Users = ReadonlyMap<string, User>;

/** Reads a users file. @throws {CacheError} ERR_INVALID_OPTION naming the file and the fault, but no key */
export function readUsersFile(file: string): Users {
  const text = readTextFile("usersFile", file);
  try {
    if (text.includes(UNREADABLE)) throw new BadUsers("it is neither UTF-8 nor UTF-16: save it as UTF-8");
    return parseUsers(text);
  } catch (error) {
    if (!(error instanceof BadUsers)) throw error;
    throw optionError("usersFile", `Option usersFile ${file}: ${error.message}`, { file });
  }
}

export class BadUsers extends Error {
  override readonly name = "BadUsers";
}

/** Parses the text of a users file. @throws {BadUsers} when it is invalid */
export function parseUsers(text: string): Users {
  if (text.length > FILE_CHARACTERS_MAX) throw new BadUsers(`more than ${FILE_CHARACTERS_MAX} characters`);
  const { users: list } = record(parsedJson(text), "the file", ["users"]);
  if (!Array.isArray(list)) throw new BadUsers("users must be a list");
  if (list.length > USERS_MAX) throw new BadUsers(`at most ${USERS_MAX} users, received ${list.length}`);
  const users = new Map<string, User>();
  for (const [index, value] of list.entries()) {
    const user = parseUser(value, index);
    if (users.has(user.name)) throw new BadUsers(`user ${user.name} is listed twice`);
    users.set(user.name, user);
  }
  return users;
}

/** A user's entry in a users file, for `JSON.stringify`. */
export function userEntry(name: string, secrets: readonly SecretBytes[], grants: Grants): object {
  const keys = secrets.map((secret) => formatKey(deriveUserKey(name, secret)));
  return { name, keys, classes: grants.classes, prefixes: grants.prefixes };
}

export function isUserName(name: unknown): name is string {
  return typeof name === "string" && /^[A-Za-z0-9._-]{1,64}$/.test(name) && name !== DEFAULT_USER;
}

function parseUser(value: unknown, index: number): User {
  const at = `users[${index}]`;
  const { name, keys, classes, prefixes } = record(value, at, ["name", "keys", "classes", "prefixes"]);
  if (!isUserName(name)) {
    throw new BadUsers(
      `${at}.name must be 1 to 64 characters of A-Z a-z 0-9 . _ - and not "${DEFAULT_USER}"`,
    );
  }
  const user = `user ${name}`;
  return {
    name,
    keys: bounded(keys, `${user}: keys`, USER_KEYS_MAX).map((key) => parseKey(key, user)),
    grants: { classes: parseClasses(classes, user), prefixes: parsePrefixes(prefixes, user) },
  };
}

function parseClasses(value: unknown, user: string): readonly CommandClass[] {
  const given = bounded(value, `${user}: classes`, COMMAND_CLASSES.length);
  for (const name of given) {
    if (!COMMAND_CLASSES.includes(name as CommandClass))
      throw new BadUsers(`${user}: classes must be among ${COMMAND_CLASSES.join(", ")}`);
  }
  return COMMAND_CLASSES.filter((name) => given.includes(name));
}

function parsePrefixes(value: unknown, user: string): readonly string[] {
  const given = bounded(value, `${user}: prefixes`, PREFIXES_MAX);
  for (const prefix of given) {
    const isShort = typeof prefix === "string" && Buffer.byteLength(prefix) <= PREFIX_BYTES_MAX;
    if (!isShort)
      throw new BadUsers(`${user}: prefixes must be strings of at most ${PREFIX_BYTES_MAX} bytes`);
  }
  const prefixes = [...new Set(given as string[])].sort();
  // Drop redundant prefixes: "user:" already covers "user:admin:".
  return prefixes.filter((prefix) => !prefixes.some((other) => other !== prefix && prefix.startsWith(other)));
}

function parseKey(value: unknown, user: string): UserKey {
  const [form, ...parts] = typeof value === "string" ? value.split(":") : [];
  const bytes = parts.map((part) => Buffer.from(part, "base64url"));
  const isKey =
    form === KEY_FORM && bytes.length === 2 && bytes.every(({ length }) => length === PROOF_BYTES);
  if (!isKey) throw new BadUsers(`${user}: a key is malformed (\`ringhold user\` makes them)`);
  return { stored: bytes[0]!, server: bytes[1]! };
}

function formatKey({ stored, server }: UserKey): string {
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64url");
  return `${KEY_FORM}:${text(stored)}:${text(server)}`;
}

function parsedJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    // Report only the line number: the parser's message quotes the file, which contains credentials.
    throw new BadUsers(`it is not valid JSON (line ${firstInvalidLine(text)})`);
  }
}

/** Bisects for the first line that no continuation makes valid: many parser errors state no position. */
function firstInvalidLine(text: string): number {
  const lines = text.trimEnd().split("\n");
  let [low, high] = [1, lines.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isStartOfJson(`${lines.slice(0, middle).join("\n")}\n`)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function isStartOfJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (error) {
    return new RegExp(`end of JSON input|at position ${text.length}\\b`).test(String(error));
  }
}

/** Checks that the value is an object with only the given fields. */
function record(value: unknown, at: string, fields: readonly string[]): Record<string, unknown> {
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw new BadUsers(`${at} must be an object with ${fields.join(", ")}`);
  const unknown = Object.keys(value).find((name) => !fields.includes(name));
  if (unknown !== undefined)
    throw new BadUsers(`${at} has an unknown field ${JSON.stringify(unknown.slice(0, 40))}`);
  return value as Record<string, unknown>;
}

/** Checks that the value is an array of 1 to `lengthMax` items. */
function bounded(value: unknown, at: string, lengthMax: number): readonly unknown[] {
  if (Array.isArray(value) && value.length >= 1 && value.length <= lengthMax) return value;
  throw new BadUsers(`${at} must be a list of 1 to ${lengthMax} items`);
}
