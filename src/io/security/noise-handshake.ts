// The key exchange of an encrypted link: Noise_NNpsk2_25519_AESGCM_SHA256.
//
//   -> e
//   <- e, ee, psk
//
// The pre-shared key (PSK) authenticates the exchange, and the ephemeral keys keep recorded traffic private
// even if the secret leaks later. With NNpsk2, unlike NNpsk0, the first message needs no PSK, so the login
// can meanwhile choose among users and rotating secrets. `node:tls` has no PSK on Bun and Deno.
// Source: The Noise Protocol Framework, revision 34, sections 5 and 9.

import {
  createHash,
  createHmac,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  type KeyObject,
} from "node:crypto";
import { CipherState, KEY_BYTES } from "./cipher-state.ts";

/** It has 32 bytes, and so is the first hash as it stands. */
const PROTOCOL_NAME = Buffer.from("Noise_NNpsk2_25519_AESGCM_SHA256");
/** What precedes an X25519 public key in DER (RFC 8410). */
const SPKI_PREFIX = Buffer.from("302a300506032b656e032100", "hex");
const NOTHING = new Uint8Array(0);

/** The two directions of an encrypted link. */
export interface Ciphers {
  readonly sending: CipherState;
  readonly receiving: CipherState;
}

/** What only the published test vectors set. */
export interface NoiseOptions {
  readonly prologue?: Uint8Array;
  readonly ephemeral?: { readonly publicKey: KeyObject; readonly privateKey: KeyObject };
  /** The payload of the first message, which is not secret. */
  readonly greeting?: Uint8Array;
}

export interface Initiation {
  /** The first message. */
  readonly offer: Uint8Array;
  /** Reads the second message; `undefined` if it is not authentic. Another PSK may then be tried. */
  finish(
    answer: Uint8Array,
    psk: Uint8Array,
  ): { readonly payload: Uint8Array; readonly ciphers: Ciphers } | undefined;
}

/** Starts a handshake as its initiator. */
export function initiate(options: NoiseOptions = {}): Initiation {
  const { prologue = NOTHING, ephemeral = generateKeyPairSync("x25519"), greeting = NOTHING } = options;
  const own = bytesOf(ephemeral.publicKey);
  const first = mixEphemeral(initialState(prologue), own);
  const encrypted = encrypt(first, greeting);
  return {
    offer: Buffer.concat([own, encrypted]),
    finish(answer, psk) {
      const theirs = answer.subarray(0, KEY_BYTES);
      const shared = agree(ephemeral.privateKey, theirs);
      if (shared === undefined) return undefined;
      const second = mixPsk(mixKey(mixEphemeral(mixHash(first, encrypted), theirs), shared), psk);
      const payload = decrypt(second, answer.subarray(KEY_BYTES));
      const [sending, receiving] = split(second);
      return payload && { payload, ciphers: { sending, receiving } };
    },
  };
}

/** Answers the first message with the second, which hides `payload`; `undefined` if the offer is invalid. */
export function respond(
  { offer, psk, payload }: Readonly<Record<"offer" | "psk" | "payload", Uint8Array>>,
  { prologue = NOTHING, ephemeral = generateKeyPairSync("x25519") }: NoiseOptions = {},
): { readonly answer: Uint8Array; readonly ciphers: Ciphers } | undefined {
  const [theirs, encrypted] = [offer.subarray(0, KEY_BYTES), offer.subarray(KEY_BYTES)];
  const first = mixEphemeral(initialState(prologue), theirs);
  const shared = agree(ephemeral.privateKey, theirs);
  if (shared === undefined || decrypt(first, encrypted) === undefined) return undefined;
  const own = bytesOf(ephemeral.publicKey);
  const second = mixPsk(mixKey(mixEphemeral(mixHash(first, encrypted), own), shared), psk);
  const [receiving, sending] = split(second);
  return { answer: Buffer.concat([own, encrypt(second, payload)]), ciphers: { sending, receiving } };
}

/** The SymmetricState of section 5.2. It needs no nonce, because this pattern uses each key once. */
interface State {
  readonly hash: Uint8Array;
  readonly chainingKey: Uint8Array;
  readonly key: Uint8Array;
}

function initialState(prologue: Uint8Array): State {
  return mixHash({ hash: PROTOCOL_NAME, chainingKey: PROTOCOL_NAME, key: NOTHING }, prologue);
}

function mixHash(state: State, data: Uint8Array): State {
  return { ...state, hash: createHash("sha256").update(state.hash).update(data).digest() };
}

function mixKey(state: State, material: Uint8Array): State {
  const [chainingKey, key] = hkdf(state.chainingKey, material);
  return { ...state, chainingKey, key };
}

function mixEphemeral(state: State, publicKey: Uint8Array): State {
  return mixKey(mixHash(state, publicKey), publicKey);
}

function mixPsk(state: State, psk: Uint8Array): State {
  const [chainingKey, forHash, key] = hkdf(state.chainingKey, psk);
  return { ...mixHash(state, forHash), chainingKey, key };
}

function encrypt({ key, hash }: State, payload: Uint8Array): Uint8Array {
  return Buffer.concat(new CipherState(key).encrypt([payload], hash));
}

function decrypt({ key, hash }: State, message: Uint8Array): Uint8Array | undefined {
  return new CipherState(key).decrypt(message, hash);
}

/** The initiator's cipher, then the responder's. */
function split({ chainingKey }: State): readonly [CipherState, CipherState] {
  const [first, second] = hkdf(chainingKey, NOTHING);
  return [new CipherState(first), new CipherState(second)];
}

/** HKDF of section 4.3. */
function hkdf(chainingKey: Uint8Array, material: Uint8Array): readonly [Buffer, Buffer, Buffer] {
  const key = createHmac("sha256", chainingKey).update(material).digest();
  const output = (previous: Uint8Array, number: number): Buffer =>
    createHmac("sha256", key).update(previous).update(Uint8Array.of(number)).digest();
  const first = output(NOTHING, 1);
  const second = output(first, 2);
  return [first, second, output(second, 3)];
}

/** X25519; `undefined` if `theirs` is too short or of a small order. */
function agree(privateKey: KeyObject, theirs: Uint8Array): Uint8Array | undefined {
  try {
    const key = Buffer.concat([SPKI_PREFIX, theirs]);
    return diffieHellman({ privateKey, publicKey: createPublicKey({ key, type: "spki", format: "der" }) });
  } catch {
    return undefined;
  }
}

function bytesOf(publicKey: KeyObject): Uint8Array {
  return publicKey.export({ type: "spki", format: "der" }).subarray(SPKI_PREFIX.length);
}
