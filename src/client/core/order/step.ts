// What the client's ordering needs to know of a call, and which access to its keys follows from that.

import {
  type Change,
  type Content,
  type ListedCall,
  VALUE_FORMAT,
  type WriteMode,
} from "../../../core/messages/values.ts";
import { needsCurrent } from "../../../core/replica/compute-write-effect.ts";
import { hasMetadata, isFromLoader, tagHashesOf } from "../../../core/shared/entry-metadata.ts";
import type { CallRequest, GetOptions } from "../contract/state-machine-types.ts";
import type { Subject } from "./call-order.ts";

export interface GetStep {
  readonly kind: "get";
  readonly key: string;
  /** Without `usesVersion: false`, a read that wants the `entry` needs its version. */
  readonly get: GetOptions & { readonly usesVersion?: boolean };
  /** The encoded selection from a collection. */
  readonly select?: Uint8Array | undefined;
  /** The selection in a list, if the read by itself takes the whole value for the near cache. */
  readonly listedSelect?: Uint8Array | undefined;
}

export type WriteStep = Extract<CallRequest, { kind: "write" }> & {
  /** What stands for a call with a task in a list; without it, such a call runs by itself. */
  readonly listed?: ListedCall;
};

export type Step =
  | GetStep
  | WriteStep
  | { readonly kind: "take"; readonly key: string; readonly write: WriteMode | undefined }
  /** A request for a load lease. `tags` are the hashes of those that the loaded value will have. */
  | {
      readonly kind: "claim";
      readonly key: string;
      readonly tags: readonly number[];
      readonly request: CallRequest;
    }
  | { readonly kind: "invalidate"; readonly tags: readonly string[]; readonly hashes: readonly number[] }
  | { readonly kind: "clear" | "list"; readonly prefix: string }
  | { readonly kind: "unordered"; readonly request: CallRequest };

const NO_TAGS: readonly number[] = Object.freeze([]);

export function subjectOf(step: Step): Subject {
  switch (step.kind) {
    case "get":
      return { access: "read", key: step.key, tags: NO_TAGS };
    case "write": {
      // A loaded value has the version from before its load, so it is invalidated in either order.
      if (step.change.type === "put" && isFromLoader(step.change))
        return { access: "overwrite", key: step.key, tags: NO_TAGS };
      const access = needsCurrent(step.change) ? "update" : "overwrite";
      return { access, key: step.key, tags: attachedTags(step.change) };
    }
    case "take":
      return { access: "update", key: step.key, tags: NO_TAGS };
    case "claim":
      return { access: "read", key: step.key, tags: step.tags, holdsInvalidations: false };
    case "invalidate":
      return { access: "invalidate", key: "", tags: step.hashes };
    case "clear":
    case "list":
      return { access: step.kind, key: step.prefix, tags: NO_TAGS };
    case "unordered":
      return { access: "none", key: "", tags: NO_TAGS };
  }
}

/** The hashes of a value's tags. */
export function tagsIn({ format, value }: Pick<Content, "format" | "value">): readonly number[] {
  return hasMetadata(format, value) ? tagHashesOf(value) : NO_TAGS;
}

export function usesVersion({ get }: GetStep): boolean {
  return get.want === "entry" && get.usesVersion !== false;
}

function attachedTags(change: Change): readonly number[] {
  if (change.type === "set" || change.type === "put") return tagsIn(change);
  const hasOwn = change.type === "increment" || change.type === "edit" || change.type === "rateLimit";
  return hasOwn ? tagsIn({ format: VALUE_FORMAT.msgpack, value: change.metadata }) : NO_TAGS;
}
