// Challenge-response for HTTP, with which commands read a node's status without sending their secret:
//
//   Ringhold-Challenge: 1798761600000
//   Authorization: Ringhold 1798761600000:USER:PROOF
//
// The proof is that of a link's handshake (`auth-proofs.ts`), over the request's target and the node's time.
// A recorded one lets its finder read the same page for a minute, and nothing else. The challenge is no
// nonce, because a load balancer may lead the second request to another node. It has a header of its own,
// because wget gives up at an unknown scheme in `WWW-Authenticate`.

import { proveSecrets, proveUser, type SecretList } from "./auth-proofs.ts";

export const CHALLENGE_HEADER = "ringhold-challenge";
/** How far a proof's time may be from the node's. The nodes behind a load balancer may differ a little. */
const AGE_MS_MAX = 60_000;

export interface HttpLogin {
  /** `undefined` for the cluster's secret. */
  readonly user: string | undefined;
  readonly secrets: SecretList;
}

export interface HttpProof {
  /** "" for the cluster's secret. */
  readonly user: string;
  readonly input: Uint8Array;
  readonly proof: Uint8Array;
}

export function challengeAt(nowMs: number): string {
  return String(Math.floor(nowMs));
}

/** Returns the `Authorization` header for `target`; `undefined` without a valid challenge. */
export function answerChallenge(
  time: string,
  target: string,
  { user, secrets }: HttpLogin,
): string | undefined {
  if (!/^\d{1,16}$/.test(time)) return undefined;
  const input = inputOf(Number(time), target);
  const proof = user === undefined ? proveSecrets(secrets, input) : proveUser(user, secrets, input);
  return `Ringhold ${time}:${encodeURIComponent(user ?? "")}:${Buffer.from(proof).toString("base64url")}`;
}

/** Reads an `Authorization` header; `undefined` if it is of another scheme, or too old. */
export function proofIn(header: string, target: string, nowMs: number): HttpProof | undefined {
  const [, time, user = "", proof = ""] = /^Ringhold (\d{1,16}):([^:]*):([\w-]*)$/.exec(header) ?? [];
  if (time === undefined || Math.abs(nowMs - Number(time)) > AGE_MS_MAX) return undefined;
  return { user, input: inputOf(Number(time), target), proof: Buffer.from(proof, "base64url") };
}

/** No handshake's input begins like this one, so a false node cannot obtain a proof that opens a link. */
function inputOf(timeMs: number, target: string): Uint8Array {
  return Buffer.from(`ringhold http 1\n${timeMs}\n${target}`);
}
