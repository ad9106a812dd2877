// Read-modify-write by compare-and-set, for commands with no built-in cache operation (APPEND, SETRANGE,
// GETEX, ...). An edit computes the new entry from the old one, and runs as a transaction on its one key.
//
// Building each command into the node's state machine would save one read, but make the state machine larger.
// A compare-and-set is also safe to resend, because it carries the final value rather than an operation.

import { OUTLINE } from "../../core/collections/selection.ts";
import type { GetReply } from "../../core/messages/replies.ts";
import type { Entry } from "../../core/messages/values.ts";
import { replyTo, runAtomically } from "../atomic/group-commit.ts";
import type { Call } from "../calls/command-call.ts";
import type { Context, KeyHandler } from "../calls/command-context.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Attributed } from "../keyspace/stored-content.ts";
import { errorOf, replyToError } from "../protocol/errors.ts";
import type { Reply } from "../protocol/reply.ts";
import { formatOf, stringOf } from "../protocol/values.ts";

/** The entry that a key holds before an edit. `expiresAt` is 0 if the entry never expires. */
export type StoredEntry = Pick<GetReply, "value" | "format" | "expiresAt">;

/** The entry that an edit writes. An `undefined` value deletes the key. Attributes stay by default. */
type NewEntry = Pick<Entry, "value" | "format" | "expiresAt"> & Pick<Attributed, "attributes">;

/** The result of an edit: the reply, and the entry to write before replying, if any. */
export interface Edit {
  readonly reply: Reply;
  readonly write?: NewEntry;
}

/** Computes an edit from the key's entry; may throw a `CommandError`. Called again after a conflict. */
type Modify = (stored: StoredEntry | undefined) => Edit;

type EditContext = Parameters<KeyHandler>[1];

/** Runs a read-modify-write on a string. Replies with WRONGTYPE if the key holds another type. */
export function edit(call: Call, context: EditContext, key: string, modify: Modify): undefined {
  start({ call, key, modify, readsValue: true }, context);
}

/** Runs a read-modify-write on a key of any type. `modify` must not inspect the value. */
export function editAnyType(call: Call, context: EditContext, key: string, modify: Modify): undefined {
  start({ call, key, modify, readsValue: false }, context);
}

/** Returns an entry with a new value and the expiry of the key's current entry. */
export function keepingTtl(
  stored: StoredEntry | undefined,
  value: Uint8Array,
  format = formatOf(value),
): NewEntry {
  return { value, format, expiresAt: stored?.expiresAt ?? 0 };
}

interface EditPlan {
  readonly call: Call;
  readonly key: string;
  readonly modify: Modify;
  readonly readsValue: boolean;
}

function start(plan: EditPlan, editContext: EditContext): void {
  const { call, key } = plan;
  const { keyspace } = call;
  if (keyspace.isPrivateView) {
    applyTo(keyspace, plan, (reply) => call.done(reply));
    return;
  }
  // Only a script's thread lacks the whole context, and it has a private view.
  const context = editContext as Context;
  const run = (view: Keyspace): Promise<Reply> => new Promise((resolve) => applyTo(view, plan, resolve));
  runAtomically({ keyspace, context, watched: new Map(), writes: [key], run }).then(
    (outcome) => call.done(replyTo(outcome, true)),
    (error: unknown) => call.fail(error, context.services.onBug),
  );
}

/** Edits a transaction's view, whose bytes stay valid. Synchronous if the view is. */
function applyTo(view: Keyspace, plan: EditPlan, done: (reply: Reply) => void): void {
  view.get(plan.key, plan.readsValue ? "entry" : OUTLINE, {
    settle(answer) {
      if (answer.kind === "failed") done(errorOf(answer, true));
      if (answer.kind !== "got") return;
      plan.call.valueBytes = answer.value.length;
      const { reply, write } = computeEdit(plan, answer);
      if (write === undefined) return done(reply);
      const { attributes } = answer;
      const put = { type: "put", attributes, ...write, condition: "none", ifVersion: 0 } as const;
      view.write(plan.key, write.value === undefined ? { type: "delete" } : put, {
        settle: (written) => done(written.kind === "failed" ? errorOf(written, true) : reply),
      });
    },
  });
}

function computeEdit({ modify, readsValue }: EditPlan, entry: GetReply): Edit {
  try {
    const { found, format, expiresAt } = entry;
    return modify(
      found ? { value: readsValue ? stringOf(entry)! : entry.value, format, expiresAt } : undefined,
    );
  } catch (error) {
    return { reply: replyToError(error) };
  }
}
