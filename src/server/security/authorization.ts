// Authorisation (ACL) of client requests. It is checked at the connection, before the core sees a request:
// the core and the other nodes trust whatever passes.

import { hasGrantedPrefix } from "../../base/connection/acl-grants.ts";
import type { ScanReply } from "../../core/messages/replies.ts";
import type { ClientRequest } from "../../core/messages/requests.ts";
import { forbiddenAction } from "../../core/requests/request-kinds.ts";
import type { Access } from "../../io/links/link.ts";

/** Why the request is denied, as a message for the user; `undefined` when it is allowed. */
export function denialReason(request: ClientRequest, { user, grants }: Access): string | undefined {
  const action = grants === undefined ? undefined : forbiddenAction(request, grants);
  return action === undefined ? undefined : `User ${user} may not ${action}`;
}

/** Filters a scan reply to the keys that the user may see. */
export function filterScanReply(reply: ScanReply, access: Access): ScanReply {
  if (access.grants === undefined) return reply;
  return { ...reply, keys: reply.keys.filter((key) => hasGrantedPrefix(access.grants, key)) };
}
