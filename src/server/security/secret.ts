// Holds and loads the cluster's secrets: the active one, and any others that are accepted during rotation.
//
// Secret rotation has three steps, each done on every node before the next: accept the new secret too, make
// it active, and stop accepting the old secret. In a secret file: append the new secret, move it to the top,
// and delete the old secret.

import { randomBytes } from "node:crypto";
import type { CacheError } from "../../base/errors.ts";
import { optionError } from "../../base/errors.ts";
import { redactFileName, SECRET_BYTES_MIN } from "../../base/text/redact.ts";
import { readText, UNREADABLE } from "../../io/os/text-file.ts";
import { fingerprint, SECRETS_MAX, type SecretList } from "../../io/security/auth-proofs.ts";

const SECRET_BYTES_MAX = 1024;
/** Why a file or variable that is not blank may still yield no secret. */
export const NO_SECRET = "holds no secret: it is empty, or every line begins with # and is a comment";

/** Hides secrets from `inspect`, `JSON.stringify` and template strings. The active secret comes first. */
export class Secret {
  readonly #texts: readonly string[];

  /** @param texts One or more secrets. */
  constructor(...texts: readonly string[]) {
    this.#texts = texts;
  }

  /** Returns all accepted secrets, the active one first. Never print them. */
  ring(): SecretList {
    return this.#texts;
  }

  /** Fingerprints of all accepted secrets, in order. They are safe to show. */
  fingerprints(): readonly string[] {
    return this.#texts.map(fingerprint);
  }

  toString(): string {
    return "***";
  }

  toJSON(): string {
    return "***";
  }
}

/** Generates a secret: 256 random bits in hexadecimal. */
export function newSecret(): string {
  return randomBytes(32).toString("hex");
}

/** Validates the `secret` option. @throws {CacheError} ERR_INVALID_OPTION, without revealing a secret */
export function resolveSecret(value: unknown): Secret | undefined {
  if (value === undefined) return undefined;
  const list: readonly unknown[] = Array.isArray(value) ? value : [value];
  // The invalid value may be the secret in another form, so only its type is shown.
  if (!list.every((text) => typeof text === "string"))
    throw invalidSecret(
      `must be a string or a list of strings, received ${typeof list.find((text) => typeof text !== "string")}`,
    );
  return secretOf(list as readonly string[], "must");
}

/**
 * Reads a secret file: one secret per line, the active one first. Surrounding white space, empty lines and
 * lines that begin with # are ignored.
 *
 * @throws {CacheError} ERR_INVALID_OPTION naming the file and the reason, but none of its content
 */
export function readSecretFile(file: string): Secret {
  const secrets = secretLines(readTextFile("secretFile", file));
  if (secrets.length === 0) throw invalidSecret(`${file} ${NO_SECRET}`);
  // All bad bytes decode to one character, so different secrets could become equal. UTF-16 without a mark
  // has zeros, and the Windows command `copy` appends a Ctrl-Z: neither is the secret that was meant.
  if (secrets.some((secret) => [UNREADABLE, "\0", "\x1a"].some((letter) => secret.includes(letter))))
    throw invalidSecret(`${file} has a secret that is not UTF-8 text: save it as UTF-8`);
  return secretOf(secrets, `${file} must`);
}

/** Splits the text of a secret file into secrets, without validating them. */
export function secretLines(text: string): readonly string[] {
  return text
    .split(/\r\n?|\n/)
    .map((line) => line.trim())
    .filter((line) => line !== "" && !line.startsWith("#"));
}

/**
 * Returns the secrets in RINGHOLD_SECRET, or `undefined` if it is unset or "". One line is the secret,
 * whatever it begins with. Several lines are read like a secret file, so that a comment is never a secret.
 *
 * @throws {CacheError} ERR_INVALID_OPTION when the variable is set but yields no secret
 */
export function secretsInVariable(text: string | undefined): readonly string[] | undefined {
  if (text === undefined || text === "") return undefined;
  const secrets = /^[^\r\n]+$/.test(text.trim()) ? [text.trim()] : secretLines(text);
  if (secrets.length > 0) return secrets;
  throw optionError("secret", `RINGHOLD_SECRET ${NO_SECRET}`);
}

/** Reads the file that an option names. @throws {CacheError} ERR_INVALID_OPTION when it is unreadable */
export function readTextFile(option: string, file: string): string {
  try {
    return readText(file);
  } catch (error) {
    const reason = (error as NodeJS.ErrnoException).code ?? "unknown reason";
    const name = redactFileName(file);
    throw optionError(option, `Option ${option} ${name} cannot be read (${reason})`, {
      file: name,
      systemCode: reason,
    });
  }
}

function secretOf(texts: readonly string[], must: string): Secret {
  if (texts.length < 1 || texts.length > SECRETS_MAX)
    throw invalidSecret(`${must} hold 1 to ${SECRETS_MAX} secrets, received ${texts.length}`);
  for (const text of texts) {
    const size = new TextEncoder().encode(text).length;
    if (size >= SECRET_BYTES_MIN && size <= SECRET_BYTES_MAX) continue;
    throw invalidSecret(
      `${must} be from ${SECRET_BYTES_MIN} to ${SECRET_BYTES_MAX} bytes, received ${size} (openssl rand -hex 32 makes a good one)`,
    );
  }
  if (new Set(texts).size < texts.length) throw invalidSecret(`${must} not hold a secret twice`);
  return new Secret(...texts);
}

function invalidSecret(problem: string): CacheError {
  return optionError("secret", `Option secret ${problem}`);
}
