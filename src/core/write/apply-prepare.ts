// Applies a transaction's prepare request to its key, and yields the write intent (`store/write-intents.ts`).

import { NO_PAYLOAD } from "../collections/collection-format.ts";
import type { WriteRequest } from "../messages/requests.ts";
import type { Entry } from "../messages/values.ts";
import { currentFor } from "../replica/compute-write-effect.ts";
import { preparedOver, repacked, revisionIn } from "../store/write-intents.ts";
import { type AppliedBatch, applyBatch } from "./apply-write-batch.ts";
import type { DecisionInputs } from "./working-entry.ts";

/** @param inputs `isInPlace` says that `held` has only the head or outline of its value. */
export function applyPrepare(
  request: WriteRequest,
  held: Entry | undefined,
  inputs: DecisionInputs & { readonly isInPlace: boolean },
): AppliedBatch {
  const { key, change } = request;
  const revision = revisionIn(change);
  const applied = applyBatch([{ ...request, change: revision ?? change }], held, inputs);
  const { content, patch } = applied;
  if (content === undefined || change.type !== "put") return applied;
  // An intent over an expired value has no old value to leave in place.
  const isWhole = !inputs.isInPlace || currentFor(change, held, inputs.wallMs) === undefined;
  if (revision === undefined && isWhole) return applied;
  const intent = revision === undefined ? content : preparedOver(change.value, held);
  const form = inputs.isInPlace ? "partial" : undefined;
  const value = repacked(intent.value, revision === undefined ? { form } : { form, after: content, patch });
  return {
    outcomes: [{ status: "ok", outcome: true }],
    content: { ...intent, key, value },
    operations: applied.operations,
    // Replicas store the intent over their own copy of the value, as they would a patch.
    patch: inputs.isInPlace ? NO_PAYLOAD : undefined,
  };
}
