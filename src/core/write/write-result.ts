// The result of a coordinated write, on every write path.

import type { ErrorCode } from "../../base/errors.ts";
import type { Outcome } from "../messages/values.ts";

/** `applied: "no"` means that no replica can have stored the write; every other failure is "maybe". */
export type WriteResult =
  | { readonly status: "ok"; readonly outcome: Outcome }
  | {
      readonly status: "failed";
      readonly code: ErrorCode;
      readonly message: string;
      readonly applied: "no" | "maybe";
      readonly elsewhere: boolean;
    };
