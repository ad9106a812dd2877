// Authorisation (ACL) of client requests. It is checked at the connection, before the core sees a request:
// the core and the other nodes trust whatever passes.

import {
  type CommandClass,
  hasGrantedPrefix,
  mayUse,
  mayUseAllKeys,
  mayUseKey,
} from "../../base/acl-grants.ts";
import type { ScanReply } from "../../core/messages/replies.ts";
import type { ClientRequest } from "../../core/messages/requests.ts";
import type { Change, TransactionItem } from "../../core/messages/values.ts";
import type { Access } from "../../io/link.ts";

/** Maximum characters of a key that are shown in a denial message. */
const KEY_SHOWN_MAX = 64;

/** Why the request is denied, as a message for the user; `undefined` when it is allowed. */
export function denialReason(request: ClientRequest, access: Access): string | undefined {
  const { grants } = access;
  if (grants === undefined) return undefined;
  switch (request.kind) {
    case "ping":
    case "confirm":
    case "use":
      return undefined;
    case "get":
      return onKey("read", request.key, access);
    case "replicate":
      return onKey("write", request.entry.key, access);
    case "write": {
      const { change, key } = request;
      if (change.type !== "commit") return onKey(classOf(change), key, access);
      // Check every key that the transaction writes. `request.key` needs no permission: it is the internal
      // key that stores the transaction's outcome.
      const objections = change.items.map((item) => onKey(classOfItem(item), item.key, access));
      return objections.find((objection) => objection !== undefined);
    }
    case "scan":
      // Require a prefix that the user may read. Filtering the results is not enough, because the returned
      // cursor contains a key name.
      if (mayUse(grants, "read") && hasGrantedPrefix(grants, request.prefix)) return undefined;
      return denied(access, `list keys that begin with ${show(request.prefix)}`);
    case "follow":
      // The reply contains hashes of all changed keys, so the user must be allowed to read every key.
      return mayUseAllKeys(grants, "read") ? undefined : denied(access, "follow the changes of all keys");
    case "post":
      return onKey("write", request.channel, access);
    case "poll": {
      // Only the request that opens a subscription (it has a `plan`) needs a check. Later polls can read only
      // the subscriptions that their own connection opened.
      const { plan } = request;
      if (plan === undefined) return undefined;
      if (mayUseKey(grants, "read", plan.type === "keyspace" ? "" : plan.name)) return undefined;
      const what = { key: "watch", prefix: "watch keys that begin with", channel: "subscribe to" };
      return denied(
        access,
        plan.type === "keyspace" ? "watch all keys" : `${what[plan.type]} ${show(plan.name)}`,
      );
    }
    case "proxy":
      return denialReason(request.request, access);
    case "count":
    case "countDatabase":
      return mayUseAllKeys(grants, "read") ? undefined : denied(access, "count all keys");
    case "clear":
      return mayUseAllKeys(grants, "delete") ? undefined : denied(access, "delete all keys");
    case "claim":
    case "await":
    case "queue":
    case "release":
      return onKey("read", request.key, access);
    case "invalidateAll":
    case "invalidateUpTo":
      // Any key may carry a tag, so invalidating by tag needs the delete permission on all keys.
      if (request.tags.length > 0 && !mayUseAllKeys(grants, "delete"))
        return denied(access, "invalidate tags");
      if (mayUse(grants, "delete") && request.prefixes.every((prefix) => hasGrantedPrefix(grants, prefix)))
        return undefined;
      return denied(access, "invalidate all keys with these prefixes");
    case "command":
    case "place":
    case "snapshot":
    case "recover":
      return mayUse(grants, "cluster") ? undefined : denied(access, "change the cluster");
    default:
      // Deny by default: other requests need the cluster's secret.
      return denied(access, "do that");
  }
}

/** Returns why the user lacks this permission (such as `read`) on the key; `undefined` if allowed. */
function onKey(commandClass: CommandClass, key: string, access: Access): string | undefined {
  if (mayUseKey(access.grants, commandClass, key)) return undefined;
  return denied(access, `${commandClass} ${show(key)}`);
}

/** Filters a scan reply to the keys that the user may see. */
export function filterScanReply(reply: ScanReply, access: Access): ScanReply {
  if (access.grants === undefined) return reply;
  return { ...reply, keys: reply.keys.filter((key) => hasGrantedPrefix(access.grants, key)) };
}

function classOf(change: Change): CommandClass {
  const isDelete = change.type === "delete" || (change.type === "put" && change.value === undefined);
  return isDelete ? "delete" : "write";
}

function classOfItem({ isRead, value }: TransactionItem): CommandClass {
  if (isRead) return "read";
  return value === undefined ? "delete" : "write";
}

function denied({ user }: Access, what: string): string {
  return `User ${user} may not ${what}`;
}

function show(key: string): string {
  return JSON.stringify(key.length > KEY_SHOWN_MAX ? `${key.slice(0, KEY_SHOWN_MAX)}...` : key);
}
