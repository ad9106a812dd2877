// One direction of an encrypted link: AES-256-GCM with a counter as the nonce. The counter is never sent, so
// a message that was changed, repeated, reordered or follows a dropped one fails to decrypt.
// Source: The Noise Protocol Framework, revision 34, sections 5.1 (CipherState) and 12.4 (AESGCM).
//
// Noise limits a message to 65,535 bytes, so that a receiver buffers little. A link has its own limits on
// frames, far below the 64 GiB that GCM allows, and encrypts each as one message.

import {
  createCipheriv,
  createDecipheriv,
  createSecretKey,
  type DecipherGCM,
  type KeyObject,
} from "node:crypto";
import { assert } from "../../base/assert.ts";

/** What encryption adds to a message. */
export const TAG_BYTES = 16;
export const KEY_BYTES = 32;

const ALGORITHM = "aes-256-gcm";
const NONCE_BYTES = 12;
/** After this many bytes, both sides replace the key. TLS 1.3 allows an AES-GCM key 90 times as many. */
const KEY_USE_BYTES_MAX = 2 ** 32;
/** Large data is processed in slices, whose buffers `malloc` reuses. Whole, it would get fresh pages. */
const SLICE_BYTES = 64 * 1024;
/** From this size, freeing a buffer costs less than leaving it to the garbage collector. */
const LARGE_BYTES = 16 * 1024;

export class CipherState {
  readonly #keyUseBytesMax: number;
  readonly #nonce = Buffer.alloc(NONCE_BYTES);
  #key: KeyObject;
  #count = 0;
  #usedBytes = 0;

  constructor(key: Uint8Array, keyUseBytesMax: number = KEY_USE_BYTES_MAX) {
    this.#key = createSecretKey(key);
    this.#keyUseBytesMax = keyUseBytesMax;
  }

  /** Encrypts the concatenated parts as the next message, and returns its parts. The last is the tag. */
  encrypt(parts: readonly Uint8Array[], associated?: Uint8Array): Buffer[] {
    const cipher = createCipheriv(ALGORITHM, this.#key, this.#nonce);
    if (associated !== undefined) cipher.setAAD(associated);
    const encrypted: Buffer[] = [];
    let length = TAG_BYTES;
    for (const part of parts) {
      for (let at = 0; at < part.length; at += SLICE_BYTES) encrypted.push(cipher.update(sliceOf(part, at)));
      length += part.length;
    }
    cipher.final();
    encrypted.push(cipher.getAuthTag());
    this.#advance(length);
    return encrypted;
  }

  /** Decrypts the next message; `undefined` if it is not authentic. One of 16 KiB or more is overwritten. */
  decrypt(message: Uint8Array, associated?: Uint8Array): Uint8Array | undefined {
    const tagAt = message.length - TAG_BYTES;
    if (tagAt < 0) return undefined;
    const decipher = createDecipheriv(ALGORITHM, this.#key, this.#nonce);
    decipher.setAuthTag(message.subarray(tagAt));
    if (associated !== undefined) decipher.setAAD(associated);
    const body = message.subarray(0, tagAt);
    const plain = tagAt < LARGE_BYTES ? decipher.update(body) : decryptInPlace(decipher, body);
    try {
      decipher.final();
    } catch {
      return undefined;
    }
    this.#advance(message.length);
    return plain;
  }

  #advance(messageBytes: number): void {
    // A million frames a second would take 285 years to get here.
    assert(++this.#count < Number.MAX_SAFE_INTEGER, "a nonce is never used twice");
    this.#nonce.writeUInt32BE(Math.floor(this.#count / 2 ** 32), 4);
    this.#nonce.writeUInt32BE(this.#count >>> 0, 8);
    this.#usedBytes += messageBytes;
    if (this.#usedBytes < this.#keyUseBytesMax) return;
    // REKEY of section 4.2: zeros, encrypted with the highest nonce.
    const lastNonce = Buffer.alloc(NONCE_BYTES).fill(0xff, 4);
    this.#key = createSecretKey(
      createCipheriv(ALGORITHM, this.#key, lastNonce).update(Buffer.alloc(KEY_BYTES)),
    );
    this.#usedBytes = 0;
  }
}

/** Frees a large result of a cipher now, where the runtime can. Nothing may read it any more. */
export function freeCipherOutput({ buffer, length }: Uint8Array): void {
  if (length >= LARGE_BYTES && length === buffer.byteLength)
    (buffer as { transfer?(length: number): unknown }).transfer?.(0);
}

function decryptInPlace(decipher: DecipherGCM, body: Uint8Array): Uint8Array {
  for (let at = 0; at < body.length; at += SLICE_BYTES) {
    const plain = decipher.update(sliceOf(body, at));
    body.set(plain, at);
    freeCipherOutput(plain);
  }
  return body;
}

function sliceOf(bytes: Uint8Array, at: number): Uint8Array {
  return bytes.length <= SLICE_BYTES ? bytes : bytes.subarray(at, at + SLICE_BYTES);
}
