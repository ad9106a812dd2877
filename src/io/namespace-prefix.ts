// Builds the stored prefix of a namespace from its path. `client/calls/namespaces.ts` describes the encoding.

import { createHash } from "node:crypto";
import { NAMESPACE_MARK } from "../base/keys/nested-names.ts";
import { hasUtf8LengthWithin } from "../wire/field-codecs.ts";

/** A longer path is replaced by its digest. */
const PATH_BYTES_MAX = 100;

/** Returns the prefix of the namespace with this path of escaped names, after a view's prefix. */
export function prefixOfPath(path: string, view = ""): string {
  return `${view}${NAMESPACE_MARK}${hasUtf8LengthWithin(path, PATH_BYTES_MAX) ? path : digestOf(path)}:`;
}

/** No escaped name begins like this. */
export function digestOf(text: string): string {
  return `%=${createHash("sha256").update(text).digest("base64url")}`;
}
