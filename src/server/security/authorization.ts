// Authorisation (ACL) of client requests, and of the key names in answers. It is checked at the connection:
// the core and the other nodes trust whatever passes, and name any key to each other.

import { type Grants, maySeeKey } from "../../base/connection/acl-grants.ts";
import type { ScanReply } from "../../core/messages/replies.ts";
import type { ClientRequest } from "../../core/messages/requests.ts";
import { forbiddenAction } from "../../core/requests/request-kinds.ts";
import type { NodeStatus } from "../../core/status.ts";
import type { Access } from "../../io/links/link.ts";

/** Why the request is denied, as a message for the user; `undefined` when it is allowed. */
export function denialReason(request: ClientRequest, { user, grants }: Access): string | undefined {
  const action = grants === undefined ? undefined : forbiddenAction(request, grants);
  return action === undefined ? undefined : `User ${user} may not ${action}`;
}

/** Filters a scan reply to the keys that the user may see. */
export function filterScanReply(reply: ScanReply, access: Access): ScanReply {
  if (access.grants === undefined) return reply;
  return { ...reply, keys: reply.keys.filter((key) => maySeeKey(access.grants, key)) };
}

/** Removes the names of keys that the user may not read from a status. */
export function filterStatus(status: NodeStatus, grants: Grants | undefined): NodeStatus {
  const { largeSlot, largeCollections } = status;
  const shown = (key: string): string => (maySeeKey(grants, key) ? key : "");
  const collections = largeCollections?.map((each) => ({ ...each, key: shown(each.key) }));
  return {
    ...status,
    ...(largeSlot && { largeSlot: { ...largeSlot, keyPrefix: shown(largeSlot.keyPrefix) } }),
    ...(collections && { largeCollections: collections }),
  };
}
