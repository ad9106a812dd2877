// A node's credentials: secrets, users and certificates. Those from files are hot-reloaded when the files
// change. An invalid file is logged once, and the previous credentials stay in force.

import { equalGrants, equalLists, type Grants } from "../../base/connection/acl-grants.ts";
import { CacheError, optionError } from "../../base/errors.ts";
import type { Access } from "../../io/links/link.ts";
import {
  fingerprint,
  keyFingerprint,
  matchingSecrets,
  type SecretBytes,
  type SecretList,
  secretsProved,
  type User,
  type UserKey,
  userKeyOf,
  userKeyProved,
} from "../../io/security/auth-proofs.ts";
import {
  derivePassword,
  PASSWORD_PURPOSES,
  PASSWORDS,
  type PasswordProtocol,
} from "../../io/security/derived-passwords.ts";
import type { HttpProof } from "../../io/security/http-proof.ts";
import { readNow } from "../../io/time/clock.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";
import type { NodeLogger } from "../observability/logger.ts";
import { type CertificateExpiry, firstExpiry } from "./certificate-expiry.ts";
import { FileWatch } from "./file-watch.ts";
import { readSecretFile, type Secret } from "./secret.ts";
import { checkTls, isTlsFiles, type NodeTls, type NodeTlsFiles, readTlsFiles } from "./tls.ts";
import { DEFAULT_USER, readUsersFile, type Users } from "./users.ts";

/** The interval between warnings of a certificate that expires soon. */
const EXPIRY_WARNING_MS = 3_600_000;

export interface CredentialOptions {
  readonly secret: Secret | undefined;
  readonly secretFile: string | undefined;
  readonly usersFile: string | undefined;
  readonly tls: NodeTls | NodeTlsFiles | undefined;
}

export type CredentialPart = "secrets" | "users" | "certificates";

/** Holds the current credentials, checks callers against them, and reloads them from their files. */
export class Credentials {
  readonly #options: CredentialOptions;
  readonly #logger: NodeLogger;
  readonly #watch: FileWatch;
  #secret: Secret | undefined;
  #users: Users;
  #tls: NodeTls | undefined;
  #expiry: CertificateExpiry | undefined;
  #expiryTimer: NodeJS.Timeout | undefined;
  /** The last reload error for the secrets, the users and the certificates, so that each is logged once. */
  readonly #errors = new Map<CredentialPart, string>();
  #onChange: (part: CredentialPart) => void = () => {};

  /**
   * Reads the credential files. Tests may shorten their poll interval.
   *
   * @throws {CacheError} ERR_INVALID_OPTION naming the file that cannot be used, and why
   */
  constructor(options: CredentialOptions, logger: NodeLogger, pollIntervalMs?: number) {
    const { secret, secretFile, usersFile, tls } = options;
    this.#options = options;
    this.#logger = logger;
    const tlsFiles = tls !== undefined && isTlsFiles(tls) ? [tls.certFile, tls.keyFile, tls.caFile] : [];
    const files = [secretFile, usersFile, ...tlsFiles].filter((file) => file !== undefined);
    this.#watch = new FileWatch(files, () => this.reload(), pollIntervalMs);
    this.#secret = secretFile === undefined ? secret : readSecretFile(secretFile);
    this.#users = usersFile === undefined ? new Map() : readUsersFile(usersFile);
    this.#tls = tls === undefined ? undefined : isTlsFiles(tls) ? readTlsFiles(tls) : checkTls(tls);
    this.#expiry = this.#tls && firstExpiry(this.#tls);
  }

  /** Starts watching the files, and calls `onChange` for each kind of credential that changes. */
  start(onChange: (part: CredentialPart) => void): void {
    this.#onChange = onChange;
    this.#watch.start();
    this.#watchExpiry();
  }

  stop(): void {
    this.#watch.stop();
    clearTimeout(this.#expiryTimer);
    this.#onChange = () => {};
  }

  /** Whether authentication is required, which never changes while the node runs. */
  get isSecured(): boolean {
    return this.#secret !== undefined;
  }

  /** The accepted secrets, the active one first; empty when authentication is off. */
  get secrets(): SecretList {
    return this.#secret?.ring() ?? [];
  }

  get fingerprints(): readonly string[] {
    return this.#secret?.fingerprints() ?? [];
  }

  get tls(): NodeTls | undefined {
    return this.#tls;
  }

  get certificateExpiry(): CertificateExpiry | undefined {
    return this.#expiry;
  }

  readonly findUser = (name: string): User | undefined => this.#users.get(name);

  /**
   * Authenticates a plaintext secret; `undefined` for a wrong one. Takes the same time for any name.
   *
   * @param name A user's name, or {@link DEFAULT_USER} for the cluster's secret and its passwords.
   * @param protocol Decides which of the derived passwords are valid.
   */
  accessOf(name: string, secret: Uint8Array, protocol: PasswordProtocol = "redis"): Access | undefined {
    const user = this.#users.get(name);
    const key = userKeyOf(user, name, secret);
    const proved = matchingSecrets(this.secrets, secret);
    const derived = PASSWORD_PURPOSES.filter((purpose) => PASSWORDS[purpose].protocol === protocol).map(
      (purpose) => {
        const isSource = (own: SecretBytes) =>
          matchingSecrets([derivePassword(own, purpose)], secret).length > 0;
        return clusterAccess(this.secrets.filter(isSource), PASSWORDS[purpose].grants);
      },
    );
    if (name !== DEFAULT_USER) return userAccess(user, key);
    return clusterAccess(proved) ?? derived.find((access) => access !== undefined);
  }

  /** Like {@link accessOf}, for a proof of the secret. */
  accessProved({ user: name, input, proof }: HttpProof): Access | undefined {
    if (name === "") return clusterAccess(secretsProved(this.secrets, input, proof));
    const user = this.#users.get(name);
    return userAccess(user, userKeyProved(user, input, proof));
  }

  /** Whether a past login is still valid: its secret is still accepted and its permissions are the same. */
  isValid(access: Access): boolean {
    if (!this.isSecured) return true;
    const { user: name, grants, provedBy } = access;
    const user = this.#users.get(name);
    const valid = name === "" ? this.fingerprints : (user?.keys.map(keyFingerprint) ?? []);
    if (!provedBy.some((fingerprint) => valid.includes(fingerprint))) return false;
    return user === undefined || grants === undefined || equalGrants(user.grants, grants);
  }

  /** Reloads the files. Returns false after an I/O error, which is worth retrying, unlike invalid content. */
  reload(): boolean {
    const { secretFile, usersFile, tls } = this.#options;
    const reads = [
      secretFile === undefined || this.#read("secrets", () => this.#takeSecret(readSecretFile(secretFile))),
      usersFile === undefined || this.#read("users", () => this.#takeUsers(readUsersFile(usersFile))),
      tls === undefined ||
        !isTlsFiles(tls) ||
        this.#read("certificates", () => this.#takeCertificates(readTlsFiles(tls))),
    ];
    return reads.every((isRead) => isRead);
  }

  // Each `take` method stores newly loaded credentials, and returns whether they differ from the old ones.

  #takeSecret(secret: Secret): boolean {
    const isSame = equalLists(secret.fingerprints(), this.fingerprints);
    this.#secret = secret;
    return !isSame;
  }

  #takeUsers(users: Users): boolean {
    const isSame = equalLists(textsOf(users), textsOf(this.#users));
    this.#users = users;
    return !isSame;
  }

  #takeCertificates(tls: NodeTls): boolean {
    const { cert, key, ca } = this.#tls!;
    if (tls.cert === cert && tls.key === key && tls.ca === ca) return false;
    const expiry = firstExpiry(tls);
    if (expiry !== undefined && expiry.expiresAt < readNow().wallMs) {
      const message = `Option tls: the certificate ${expiry.subject} expired at ${new Date(expiry.expiresAt).toISOString()}`;
      throw optionError("tls", message);
    }
    this.#tls = tls;
    this.#expiry = expiry;
    this.#watchExpiry();
    return true;
  }

  #watchExpiry(): void {
    clearTimeout(this.#expiryTimer);
    if (this.#expiry === undefined) return;
    const nowMs = readNow().wallMs;
    const { expiresAt, warnsAt, warning = this.#expiry } = this.#expiry;
    const named = nowMs >= expiresAt ? this.#expiry : warning;
    const fields = { subject: named.subject, expiresAt: new Date(named.expiresAt).toISOString() };
    if (nowMs >= expiresAt) this.#logger.error(fields, "a certificate has expired: new connections fail");
    else if (nowMs >= warnsAt) this.#logger.warn(fields, "a certificate expires soon: replace it");
    const nextMs = [warnsAt, expiresAt].find((atMs) => atMs > nowMs) ?? Number.POSITIVE_INFINITY;
    const waitMs = Math.min(nextMs - nowMs, EXPIRY_WARNING_MS);
    this.#expiryTimer = setTimeout(() => this.#watchExpiry(), waitMs).unref();
  }

  /** Reloads one kind of credential with `take`, and logs any error. Returns false after an I/O error. */
  #read(part: CredentialPart, take: () => boolean): boolean {
    try {
      const isNew = take();
      this.#errors.delete(part);
      if (!isNew) return true;
    } catch (error) {
      const reason = error instanceof Error ? error.message : "unknown reason";
      if (this.#errors.get(part) !== reason)
        this.#logger.error({ part, reason }, "credentials cannot be used: the previous ones stay valid");
      this.#errors.set(part, reason);
      return !(error instanceof CacheError && error.details.systemCode !== undefined);
    }
    this.#logger.info({ part }, "credentials changed");
    this.#onChange(part);
    return true;
  }
}

function clusterAccess(proved: SecretList, grants?: Grants): Access | undefined {
  return proved.length === 0 ? undefined : { user: "", grants, provedBy: proved.map(fingerprint) };
}

function userAccess(user: User | undefined, key: UserKey | undefined): Access | undefined {
  return user && key && { user: user.name, grants: user.grants, provedBy: [keyFingerprint(key)] };
}

function textsOf(users: Users): readonly string[] {
  return [...users.values()].map((user) => JSON.stringify(user));
}
