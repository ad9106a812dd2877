// Only a node's own Redis server commits revisions, and no message can carry such a commit. So a simulated
// client marks it by the name of its record, and the node that receives it plays the Redis server.

import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import { recordKeyOf } from "../../../src/core/store/write-intents.ts";

/** Each value in a commit whose record begins like this is the `members` of a revision. */
export const REVISING_RECORD = recordKeyOf("revising-");

export function asLocalCommit(request: ClientRequest): ClientRequest {
  if (request.kind !== "write" || request.change.type !== "commit") return request;
  if (!request.key.startsWith(REVISING_RECORD)) return request;
  const items = request.change.items.map((item) =>
    item.value ? { ...item, isRevision: true as const } : item,
  );
  return { ...request, change: { type: "commit", items, isLocal: true } };
}
