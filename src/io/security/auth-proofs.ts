// Authentication proofs for the handshake, from cluster secrets and user keys. No I/O; only HMAC and SHA-256.
//
// Both sides know the cluster's secret, and a proof is its HMAC over the handshake transcript. Several
// secrets may be valid at once, for rotation without downtime. Their proofs are concatenated, and one match
// is enough.
//
// A node never sees a user's secret. It stores only two keys derived from the secret, `stored` and `server`:
//
// - salted = HMAC(secret, "ringhold user 1\0" + user name)
// - client = HMAC(salted, "client")
// - stored = SHA-256(client)
// - server = HMAC(salted, "server")
// - proof = client XOR HMAC(stored, transcript)
// - answer = HMAC(server, transcript)
//
// This is SCRAM (RFC 5802) without its slow password hash, which long, random secrets do not need. With that
// hash, one unauthenticated packet could cost a node 30 ms of CPU time. An attacker who reads the users file
// can impersonate a node, but not the user.
//
// Invariants:
// 1. Every comparison is constant-time.
// 2. Verification takes the same steps whether or not the user exists or any part of the proof is right. The
//    number of steps depends only on the proof's length, which its sender knows anyway.

import { createHash, createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import type { Grants } from "../../base/connection/acl-grants.ts";
import { FINGERPRINTS_MAX } from "../../core/messages/limits.ts";

/** A secret, as bytes or as a string that stands for its UTF-8 bytes. */
export type SecretBytes = string | Uint8Array;

/** The currently valid secrets, the active one first. */
export type SecretList = readonly SecretBytes[];

/** The most cluster secrets that can be valid at once. Rotating a secret needs only two. */
export const SECRETS_MAX = FINGERPRINTS_MAX;

/** Keys per user: the current one and, during rotation, the next. */
export const USER_KEYS_MAX = 2;

/** The size of one secret's proof, and also of a key and of a SHA-256 digest. */
export const PROOF_BYTES = 32;

/** The SCRAM keys that a node stores instead of a user's secret. */
export interface UserKey {
  readonly stored: Uint8Array;
  readonly server: Uint8Array;
}

export interface User {
  readonly name: string;
  /** The user's keys: 1 to {@link USER_KEYS_MAX} of them. */
  readonly keys: readonly UserKey[];
  readonly grants: Grants;
}

export type FindUser = (name: string) => User | undefined;

/** Normalises the secret option to a list. */
export function secretList(secret: SecretBytes | SecretList | undefined): SecretList {
  if (secret === undefined) return [];
  return typeof secret === "string" || secret instanceof Uint8Array ? [secret] : secret;
}

/** Derives the SCRAM keys that a node stores instead of the user's secret. */
export function deriveUserKey(name: string, secret: SecretBytes): UserKey {
  const { client, server } = derive(name, secret);
  return { stored: sha256(client), server };
}

/**
 * Identifies a secret by 16 hex digits, which reveal nothing about an unguessable secret. Fingerprints are
 * sent only to authenticated peers.
 */
export function fingerprint(secret: SecretBytes): string {
  return hmac(secret, "ringhold secret fingerprint").subarray(0, 8).toString("hex");
}

/** Identifies a user's key by 16 hex digits. */
export function keyFingerprint({ stored }: UserKey): string {
  return sha256(stored).subarray(0, 8).toString("hex");
}

/** Concatenates the proofs for all the given secrets. */
export function proveSecrets(ring: SecretList, input: Uint8Array): Uint8Array {
  return Buffer.concat(ring.slice(0, SECRETS_MAX).map((secret) => hmac(secret, input)));
}

/** Filters the secrets to those that the peer's HMAC proof matches. Empty if the proof is wrong. */
export function secretsProved(ring: SecretList, input: Uint8Array, proof: Uint8Array): SecretList {
  const parts = partsOf(proof);
  return ring.filter((secret) => {
    const expected = hmac(secret, input);
    // No early exit after a match, to keep the time constant.
    return parts.map((part) => isEqual(expected, part)).includes(true);
  });
}

/** Concatenates a user's proofs for each of its secrets. */
export function proveUser(name: string, ring: SecretList, input: Uint8Array): Uint8Array {
  const proofs = ring.slice(0, SECRETS_MAX).map((secret) => {
    const { client } = derive(name, secret);
    return xor(client, hmac(sha256(client), input));
  });
  return Buffer.concat(proofs);
}

/** Client side of SCRAM: verifies the server signature, which shows that the node has this user's keys. */
export function isNodeOfUser(name: string, ring: SecretList, input: Uint8Array, proof: Uint8Array): boolean {
  const fits = ring.map((secret) => isEqual(hmac(derive(name, secret).server, input), proof));
  return fits.includes(true);
}

/** The user key that the proof matches, or `undefined`. Takes the same time if the user is unknown. */
export function userKeyProved(
  user: User | undefined,
  input: Uint8Array,
  proof: Uint8Array,
): UserKey | undefined {
  const parts = partsOf(proof);
  let proved: UserKey | undefined;
  for (const key of paddedKeys(user)) {
    const signature = hmac(key.stored, input);
    for (const part of parts) {
      const isRight = isEqual(key.stored, sha256(xor(part, signature)));
      proved = isRight ? key : proved;
    }
  }
  return proved;
}

/** Computes the SCRAM server signature, with which a node authenticates itself to a user's client. */
export function proveNode(key: UserKey, input: Uint8Array): Uint8Array {
  return hmac(key.server, input);
}

/** The user's key that matches a plaintext password. Takes the same time for an unknown user. */
export function userKeyOf(user: User | undefined, name: string, secret: Uint8Array): UserKey | undefined {
  const { stored } = deriveUserKey(name, secret);
  let found: UserKey | undefined;
  for (const key of paddedKeys(user)) {
    const isRight = isEqual(key.stored, stored);
    found = isRight ? key : found;
  }
  return found;
}

/** Filters the secrets to those that equal the plaintext password `secret`. Empty if none does. */
export function matchingSecrets(ring: SecretList, secret: Uint8Array): SecretList {
  return ring.filter((own) => isEqual(Buffer.from(own), secret));
}

/** Compares in constant time. Both inputs are hashed first, so that 32 bytes are always compared. */
function isEqual(expected: Uint8Array, received: Uint8Array): boolean {
  return timingSafeEqual(sha256(expected), sha256(received));
}

/** Makes a key that no proof matches, because its hash is random. */
function dummyKey(): UserKey {
  return { stored: randomBytes(PROOF_BYTES), server: randomBytes(PROOF_BYTES) };
}

const DUMMY_KEY: UserKey = dummyKey();
const KEYS_OF_UNKNOWN_USER: readonly UserKey[] = [dummyKey()];

/** Pads with dummy keys, so that timing does not reveal how many keys a user has. */
function paddedKeys(user: User | undefined): readonly UserKey[] {
  const keys = user?.keys ?? KEYS_OF_UNKNOWN_USER;
  return Array.from({ length: USER_KEYS_MAX }, (_, index) => keys[index] ?? DUMMY_KEY);
}

function derive(name: string, secret: SecretBytes): Record<"client" | "server", Uint8Array> {
  const salted = hmac(secret, `ringhold user 1\0${name}`);
  return { client: hmac(salted, "client"), server: hmac(salted, "server") };
}

/** Splits concatenated proofs; returns none when the length is invalid. */
function partsOf(proof: Uint8Array): readonly Uint8Array[] {
  const count = proof.length / PROOF_BYTES;
  if (!Number.isInteger(count) || count > SECRETS_MAX) return [];
  return Array.from({ length: count }, (_, index) =>
    proof.subarray(index * PROOF_BYTES, (index + 1) * PROOF_BYTES),
  );
}

function xor(a: Uint8Array, b: Uint8Array): Uint8Array {
  return a.map((byte, index) => byte ^ b[index]!);
}

function hmac(key: SecretBytes, input: string | Uint8Array): Buffer {
  return createHmac("sha256", key).update(input).digest();
}

function sha256(bytes: Uint8Array): Buffer {
  return createHash("sha256").update(bytes).digest();
}
