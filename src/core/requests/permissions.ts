// The permissions (ACL) that requests need. `request-kinds.ts` assigns one check to each kind of request.

import {
  type CommandClass,
  type Grants,
  hasGrantedPrefix,
  mayUse,
  mayUseAllKeys,
  mayUseKey,
} from "../../base/connection/acl-grants.ts";
import type { InvalidateRequest, ScanRequest, WriteRequest } from "../messages/requests.ts";
import type { PollRequest } from "../messages/subscriptions.ts";
import type { Change, ListedCall, TransactionItem } from "../messages/values.ts";

/** Maximum characters of a key that are shown in a denial message. */
const KEY_SHOWN_MAX = 64;

/** Returns the forbidden action, to complete "User ada may not ..."; `undefined` if it is allowed. */
export type PermissionCheck<Request> = (request: Request, grants: Grants) => string | undefined;

export const anyUser: PermissionCheck<unknown> = () => undefined;

export const changeCluster: PermissionCheck<unknown> = (_, grants) =>
  mayUse(grants, "cluster") ? undefined : "change the cluster";

export const readKey: PermissionCheck<{ readonly key: string }> = ({ key }, grants) =>
  onKey("read", key, grants);

export const writeKeys: PermissionCheck<WriteRequest> = ({ change, key }, grants) => {
  if (change.type === "list")
    return change.calls
      .map((call) => forbiddenCall(call, key, grants))
      .find((objection) => objection !== undefined);
  if (change.type !== "commit") return onKey(classOf(change), key, grants);
  // Check every key that the transaction writes. `request.key` needs no permission: it is the internal
  // key that stores the transaction's outcome.
  const objections = change.items.map((item) => onKey(classOfItem(item), item.key, grants));
  return objections.find((objection) => objection !== undefined);
};

export function forbiddenCall({ read, change }: ListedCall, key: string, grants: Grants): string | undefined {
  return (read && onKey("read", key, grants)) ?? (change && onKey(classOf(change), key, grants));
}

export const listKeys: PermissionCheck<Pick<ScanRequest, "prefix">> = ({ prefix }, grants) => {
  // Require a prefix that the user may read. Filtering the results is not enough, because the returned
  // cursor contains a key name.
  if (mayUse(grants, "read") && hasGrantedPrefix(grants, prefix)) return undefined;
  return `list keys that begin with ${show(prefix)}`;
};

export const readTopic: PermissionCheck<PollRequest> = ({ plan }, grants) => {
  // Only the request that opens a subscription (it has a `plan`) needs a check. Later polls can read only
  // the subscriptions that their own connection opened.
  if (plan === undefined) return undefined;
  if (mayUseKey(grants, "read", plan.type === "keyspace" ? "" : plan.name)) return undefined;
  const what = { key: "watch", prefix: "watch keys that begin with", channel: "subscribe to" };
  return plan.type === "keyspace" ? "watch all keys" : `${what[plan.type]} ${show(plan.name)}`;
};

export const invalidateKeys: PermissionCheck<Omit<InvalidateRequest, "kind">> = (request, grants) => {
  // Any key may carry a tag, so invalidating by tag needs the delete permission on all keys.
  if (request.tags.length > 0 && !mayUseAllKeys(grants, "delete")) return "invalidate tags";
  if (mayUse(grants, "delete") && request.prefixes.every((prefix) => hasGrantedPrefix(grants, prefix)))
    return undefined;
  return "invalidate all keys with these prefixes";
};

export function onAllKeys(commandClass: CommandClass, action: string): PermissionCheck<unknown> {
  return (_, grants) => (mayUseAllKeys(grants, commandClass) ? undefined : action);
}

export function onKey(commandClass: CommandClass, key: string, grants: Grants): string | undefined {
  return mayUseKey(grants, commandClass, key) ? undefined : `${commandClass} ${show(key)}`;
}

function classOf(change: Change): CommandClass {
  const isDelete = change.type === "delete" || (change.type === "put" && change.value === undefined);
  return isDelete ? "delete" : "write";
}

function classOfItem({ isRead, value }: TransactionItem): CommandClass {
  if (isRead) return "read";
  return value === undefined ? "delete" : "write";
}

function show(key: string): string {
  return JSON.stringify(key.length > KEY_SHOWN_MAX ? `${key.slice(0, KEY_SHOWN_MAX)}...` : key);
}
