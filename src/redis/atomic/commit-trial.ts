// Finds out whether a commit would meet a limit, and writes nothing. A group delete asks before its first
// step, which cannot be undone. The trial builds the real request, and applies the node's own checks.

import { headerOf } from "../../core/collections/collection-format.ts";
import { type CollectionLimits, collectionLimitsOf } from "../../core/collections/collection-limits.ts";
import { sizeRefusal } from "../../core/coordinator/write-validator.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import type { Failure } from "../../core/messages/replies.ts";
import { budgetRefusal } from "../../core/quota/budget-admission.ts";
import { excessOf } from "../../core/write/collection-edits.ts";
import { storedChangeOf } from "../../io/long-redis-keys.ts";
import { ask } from "../keyspace/fan-out.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { storedContent } from "../keyspace/stored-content.ts";
import { localFailure } from "../protocol/errors.ts";
import { type CommitPorts, type Committed, commitWrites, type Item } from "./commit-writes.ts";

/** Returns `written` if no limit would refuse the items. */
export async function tryCommit(ports: CommitPorts, items: readonly Item[]): Promise<Committed> {
  const { services } = ports;
  const [{ view }, store] = [services.keyspace, services.store()];
  const collectionLimits = collectionLimitsOf(services, view.lacking(PROTOCOL_3).length > 0);
  for (const item of items) {
    const failure = await excessAfter(item, ports, collectionLimits);
    if (failure !== undefined) return failure;
  }
  if (ports.view.isTorn) return "changed";
  const write: Keyspace["write"] = (key, given, waiter) => {
    const change = storedChangeOf(key, given.type === "put" ? storedContent(key, given) : given) ?? given;
    const excess = sizeRefusal({ change }, { state: services, collectionLimits });
    const shortage = store && budgetRefusal({ key, change, attempt: 1 }, { store, view });
    if (excess !== undefined) waiter.settle(localFailure("ERR_TOO_LARGE", excess));
    else if (shortage !== undefined) waiter.settle(localFailure("ERR_FULL", shortage));
    else waiter.settle({ kind: "written", id: 0, outcome: true });
  };
  return commitWrites({ ...ports, keyspace: { write } }, items);
}

/** Checks the item's whole collection, which the request lacks if it has a revision. */
async function excessAfter(
  item: Item,
  { view }: CommitPorts,
  limits: CollectionLimits,
): Promise<Failure | undefined> {
  let header = headerOf(item);
  if (header !== undefined && item.revision !== undefined) {
    // The header is that of the old collection. A record has at least two bytes.
    const { length } = item.revision.members;
    const bound = { ...header, size: header.count + length / 2, byteLength: header.byteLength + length };
    if (excessOf(bound, limits) === undefined) return undefined;
    const whole = await ask((waiter) => view.get(item.key, "entry", waiter));
    if (whole.kind === "failed") return whole;
    header = whole.kind === "got" ? headerOf(whole) : undefined;
  }
  const excess = header && excessOf({ ...header, size: header.count }, limits);
  return excess && localFailure(excess.code, excess.message);
}
