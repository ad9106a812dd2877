// Passwords for programs that must send theirs in clear text. Each is derived one-way from the cluster's
// secret and is valid for one protocol, so an eavesdropper cannot join or change the cluster.

import { createHash } from "node:crypto";
import type { Grants } from "../../base/connection/acl-grants.ts";
import type { SecretBytes } from "./auth-proofs.ts";

export const PASSWORD_PURPOSES = ["redis", "monitor", "dashboard"] as const;
export type PasswordPurpose = (typeof PASSWORD_PURPOSES)[number];
export type PasswordProtocol = "redis" | "http";

/** Where each password is valid, and what it allows there. No Redis command changes the cluster. */
export const PASSWORDS: Record<PasswordPurpose, { protocol: PasswordProtocol; grants: Grants | undefined }> =
  {
    redis: { protocol: "redis", grants: undefined },
    monitor: { protocol: "http", grants: { classes: ["admin"], prefixes: [""] } },
    dashboard: { protocol: "http", grants: { classes: ["read", "admin"], prefixes: [""] } },
  };

/** Returns 64 hex digits. It is a plain hash, because the Helm chart computes it too, and has no HMAC. */
export function derivePassword(secret: SecretBytes, purpose: PasswordPurpose): string {
  return createHash("sha256").update(`ringhold ${purpose} password\n`).update(secret).digest("hex");
}
