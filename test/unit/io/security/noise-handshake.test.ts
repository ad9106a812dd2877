import { createCipheriv, createPrivateKey, createPublicKey, randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { CipherState } from "../../../../src/io/security/cipher-state.ts";
import { initiate, respond } from "../../../../src/io/security/noise-handshake.ts";

/**
 * Noise_NNpsk2_25519_AESGCM_SHA256 from `vectors/cacophony.txt` of Cacophony, which its authors have released
 * into the public domain: https://github.com/haskell-cryptography/cacophony, commit 8ee9d41e.
 */
const VECTOR = {
  prologue: "4a6f686e2047616c74",
  psk: "54686973206973206d7920417573747269616e20706572737065637469766521",
  initiator: "893e28b9dc6ca8d611ab664754b8ceb7bac5117349a4439a6b0569da977c464a",
  responder: "bbdb4cdbd309f1a1f2e1456967fe288cadd6f712d65dc7b7793d5e63da6b375b",
  /** Payloads and ciphertexts. The sides take turns. */
  messages: [
    [
      "4c756477696720766f6e204d69736573",
      "ca35def5ae56cec33dc2036731ab14896bc4c75dbb07a61f879f8e3afa4c7944549b0edeb71a151500be4f4aed135263975b279d5fe21ece264f1ec3adc09285",
    ],
    [
      "4d757272617920526f746862617264",
      "95ebc60d2b1fa672c1f46a8aa265ef51bfe38e7ccb39ec5be34069f14480884314c03d6656fd93f69704a6afdacfe06a8dde564c658120536e28d2d345bcef",
    ],
    ["462e20412e20486179656b", "cb3f90eca42daa742e587a4b15d925bbe034272897e2854c38a22e"],
    ["4361726c204d656e676572", "34a9d00e66c653b36c0e4f095a7c52d8759673e17dd26054722900"],
    [
      "4a65616e2d426170746973746520536179",
      "7ea762eb5a4bd9c06005e720c01c2405e2fc01539be29847b6e3ec3c575f0e46e7",
    ],
    [
      "457567656e2042f6686d20766f6e2042617765726b",
      "3e42cde21b6a9517beefa279a9672f32ca63f7560f6e0c4a4e62ea75b993b473dccefc228e",
    ],
  ],
} as const;

const bytes = (text: string): Buffer => Buffer.from(text, "hex");
const hex = (value: Uint8Array | undefined): string | undefined =>
  value && Buffer.from(value).toString("hex");

function keyPair(secret: string) {
  const key = bytes(`302e020100300506032b656e04220420${secret}`);
  const privateKey = createPrivateKey({ key, type: "pkcs8", format: "der" });
  return { privateKey, publicKey: createPublicKey(privateKey) };
}

test("initiate and respond produce and read the messages of the published vector", () => {
  const [first, second, ...later] = VECTOR.messages;
  const [prologue, psk] = [bytes(VECTOR.prologue), bytes(VECTOR.psk)];

  const initiation = initiate({ prologue, ephemeral: keyPair(VECTOR.initiator), greeting: bytes(first[0]) });
  const response = respond(
    { offer: bytes(first[1]), psk, payload: bytes(second[0]) },
    { prologue, ephemeral: keyPair(VECTOR.responder) },
  )!;
  const finished = initiation.finish(bytes(second[1]), psk)!;

  expect([initiation.offer, response.answer, finished.payload].map(hex)).toEqual([
    first[1],
    second[1],
    second[0],
  ]);
  for (const [index, [payload, ciphertext]] of later.entries()) {
    const [from, to] = index % 2 === 0 ? [finished, response] : [response, finished];
    expect(hex(Buffer.concat(from.ciphers.sending.encrypt([bytes(payload)])))).toBe(ciphertext);
    expect(hex(to.ciphers.receiving.decrypt(bytes(ciphertext)))).toBe(payload);
  }
});

test("finish refuses another PSK, and an answer that is changed or cut at any byte", () => {
  const [psk, initiation] = [randomBytes(32), initiate()];
  const { answer } = respond({ offer: initiation.offer, psk, payload: Uint8Array.of(7) })!;

  expect(initiation.finish(answer, randomBytes(32))).toBeUndefined();
  for (const at of answer.keys()) {
    const changed = answer.map((byte, index) => (index === at ? byte ^ 0x80 : byte));
    expect([initiation.finish(changed, psk), initiation.finish(answer.subarray(0, at), psk)]).toEqual([
      undefined,
      undefined,
    ]);
  }
  expect(hex(initiation.finish(answer, psk)?.payload)).toBe("07");
});

test.each([
  ["is empty", Buffer.alloc(0)],
  ["has a key of a small order", Buffer.alloc(48)],
  ["has a wrong tag", randomBytes(48)],
])("respond refuses an offer that %s", (_, offer) => {
  expect(respond({ offer, psk: randomBytes(32), payload: Buffer.alloc(0) })).toBeUndefined();
});

test("CipherState replaces its key by Noise's REKEY after the limit of bytes, and keeps counting", () => {
  const [key, plain] = [randomBytes(32), randomBytes(100_000)];
  const [sending, receiving] = [new CipherState(key, 200_000), new CipherState(key, 200_000)];
  const encrypted = (under: Uint8Array, counter: string, data: Uint8Array): Buffer =>
    createCipheriv("aes-256-gcm", under, bytes(counter.padStart(24, "0"))).update(data);
  const nextKey = encrypted(key, "f".repeat(16), Buffer.alloc(32));

  for (const [counter, under] of [key, key, nextKey, nextKey].entries()) {
    const message = Buffer.concat(sending.encrypt([plain.subarray(0, 7), plain.subarray(7)]));

    expect(message.subarray(0, -16).equals(encrypted(under, `${counter}`, plain))).toBe(true);
    expect(plain.equals(receiving.decrypt(message)!)).toBe(true);
  }
});
