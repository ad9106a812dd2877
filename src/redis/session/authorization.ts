// Authorization (ACL) of Redis commands: which permissions (such as `read`) a user needs, and on which keys.
// The check runs before a command is run or queued, so one denied key rejects the whole command, and one
// denied command the whole transaction.
//
// A command with keys that is not listed here needs `write` or `read` on each key, according to its flags. An
// unlisted command without keys (PING, MULTI, HELLO, ...) is open to every authenticated user, so a new
// command that affects other connections or all keys must be listed.

import {
  type CommandClass,
  type Grants,
  mayUse,
  mayUseAllKeys,
  mayUseKey,
} from "../../base/connection/acl-grants.ts";
import type { Access } from "../../io/links/link.ts";
import { type CommandSpec, isWrite, keyIndexes } from "../protocol/command-table.ts";
import { globPrefix } from "../protocol/glob.ts";
import { isNotificationChannel } from "../protocol/notification-channels.ts";
import { ErrorReply } from "../protocol/reply.ts";
import type { Request } from "../protocol/request.ts";

/** Permissions needed by commands for which Redis' `readonly` and `write` flags are not precise enough. */
const KEY_CLASSES: Readonly<Record<string, readonly CommandClass[]>> = {
  del: ["delete"],
  unlink: ["delete"],
  getdel: ["read", "delete"],
  getex: ["read", "write"],
  getset: ["read", "write"],
  copy: ["read", "write"],
  move: ["read", "write", "delete"],
  rename: ["read", "write", "delete"],
  renamenx: ["read", "write", "delete"],
  // SETBIT returns the previous bit, so it also needs the `read` permission.
  setbit: ["read", "write"],
  // These write commands also return a collection's members or copy them, so they need `read` too.
  ...Object.fromEntries(
    [
      ...["spop", "smove", "zpopmin", "zpopmax", "zmpop", "zrangestore"],
      ...["lpop", "rpop", "lmpop", "lmove", "rpoplpush"],
      ...["sunionstore", "sinterstore", "sdiffstore", "zunionstore", "zinterstore", "zdiffstore"],
    ].map((name) => [name, ["read", "write"] as const]),
  ),
  watch: ["read"],
  // Running a script needs no permission on its keys: each command inside the script is checked separately.
  ...{ eval: [], evalsha: [], eval_ro: [], evalsha_ro: [] },
};

/** Commands on the whole keyspace, and the permission that the user needs on all keys to run them. */
const ALL_KEYS: Readonly<Record<string, CommandClass>> = {
  dbsize: "read",
  randomkey: "read",
  flushall: "delete",
  flushdb: "delete",
  "cluster|countkeysinslot": "read",
  "cluster|getkeysinslot": "read",
};

/** Commands that list keys. Keys that the user may not see are omitted from the reply. */
const LISTING: ReadonlySet<string> = new Set(["keys", "scan"]);

/** Commands that need the `admin` permission here, although Redis does not flag them as `admin`. */
const FOR_ADMINS: ReadonlySet<string> = new Set([
  ...["pubsub|channels", "pubsub|numpat", "pubsub|numsub", "pubsub|shardchannels", "pubsub|shardnumsub"],
  ...["script|flush", "script|kill"],
]);

const KEYSPACE_CHANNEL = /^__keyspace@\d+__:/;

/** Returns a NOPERM error if the user may not run the request, and otherwise `undefined`. */
export function checkAccess(spec: CommandSpec, request: Request, access: Access): ErrorReply | undefined {
  const { grants } = access;
  if (grants === undefined || isGranted(spec, request, grants)) return undefined;
  // Clients match on Redis' error code NOPERM. The rest of the message differs from Redis'.
  return new ErrorReply(
    `NOPERM User ${access.user} has no permission for '${spec.name}' or for one of its keys`,
  );
}

/** Whether the user may learn that a channel has subscribers. A keyspace channel stands for its key. */
export function maySeeChannel(grants: Grants | undefined, channel: Uint8Array): boolean {
  return mayUseKey(grants, "read", text(channel).replace(KEYSPACE_CHANNEL, ""));
}

function isGranted(spec: CommandSpec, request: Request, grants: Grants): boolean {
  const args = request.all;
  const { name, flags } = spec;
  const allKeys = ALL_KEYS[name];
  if (allKeys !== undefined) return mayUseAllKeys(grants, allKeys);
  if (LISTING.has(name)) return mayUse(grants, "read");
  if (name === "client|tracking") return mayTrack(args, grants);
  // The number of subscribers would confirm a guessed name.
  if (name.endsWith("numsub") && !args.slice(2).every((channel) => maySeeChannel(grants, channel)))
    return false;
  if (flags.includes("admin") || FOR_ADMINS.has(name)) return mayUse(grants, "admin");
  if (name === "subscribe" || name === "psubscribe") {
    // A keyspace notification channel needs only the `read` permission. Access to each key is checked later,
    // when its notification is delivered (pub-sub/keyspace-notifications.ts).
    const mayHear = (channel: string): boolean =>
      isNotificationChannel(channel) ? mayUse(grants, "read") : mayUseKey(grants, "read", channel);
    return keysIn(spec, request).every(mayHear);
  }
  const classes = classesOf(spec, args);
  return keysIn(spec, request).every((key) => classes.every((one) => mayUseKey(grants, one, key)));
}

function classesOf(spec: CommandSpec, args: readonly Uint8Array[]): readonly CommandClass[] {
  const named = KEY_CLASSES[spec.name];
  if (named !== undefined) return named;
  if (spec.name === "set" && args.slice(3).some((arg) => text(arg).toLowerCase() === "get"))
    return ["read", "write"];
  if (spec.name === "publish" || spec.name === "spublish") return ["write"];
  return isWrite(spec) ? ["write"] : ["read"];
}

/** The keys or channels that a request needs access to. For a pattern, its text before any wildcard. */
function keysIn(spec: CommandSpec, request: Request): readonly string[] {
  const args = request.all;
  if (spec.name === "publish" || spec.name === "spublish") return [text(args[1])];
  if (spec.name === "subscribe" || spec.name === "ssubscribe") return args.slice(1).map(text);
  if (spec.name === "psubscribe") return args.slice(1).map((pattern) => globPrefix(text(pattern)));
  return keyIndexes(spec, request).map((index) => text(args[index]));
}

/**
 * Whether the user may run this CLIENT TRACKING command. BCAST reveals the names of changed keys, so it needs
 * `read` on every requested prefix. Other modes report only keys that the client has already read.
 */
function mayTrack(args: readonly Uint8Array[], grants: Grants): boolean {
  const words = args.slice(2).map(text);
  const isBroadcast = words.some((word) => word.toLowerCase() === "bcast");
  if (!isBroadcast || mayUseAllKeys(grants, "read")) return true;
  const prefixes = words.filter((_, index) => words[index - 1]?.toLowerCase() === "prefix");
  return prefixes.length > 0 && prefixes.every((prefix) => mayUseKey(grants, "read", prefix));
}

/** Decodes an argument as UTF-8 for the permission check. Invalid bytes become U+FFFD and do not throw. */
function text(bytes: Uint8Array | undefined): string {
  return bytes === undefined
    ? ""
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("utf8");
}
