// Failure replies for requests that a node rejects without running them, such as during shutdown.

import type { Failure, Overloaded } from "../../core/messages/replies.ts";

/** Why a request failed. `elsewhere` tells the caller that another node may succeed. */
type Reason = Pick<Failure, "code" | "message"> & { readonly elsewhere?: boolean };

/** The failure reply to a request that was certainly not applied. */
export function notApplied(id: number, { code, message, elsewhere = false }: Reason): Failure {
  return { kind: "failed", id, code, message, applied: "no", elsewhere };
}

/** The reply to a request that arrives while the node is stopping. */
export function nodeStopping(nodeName: string, id: number): Failure {
  return notApplied(id, { code: "ERR_CLOSED", message: `Node ${nodeName} is stopping`, elsewhere: true });
}

/** One failure per request, for clients that do not support the `overloaded` message. */
export function failuresOf({ ids, retryAfterMs }: Overloaded): readonly Failure[] {
  const message = `This node is overloaded; try again after ${retryAfterMs} ms`;
  return ids.map((id) => notApplied(id, { code: "ERR_OVERLOADED", message }));
}
