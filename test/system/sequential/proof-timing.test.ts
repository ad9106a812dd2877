// Checks that the time taken to reject a login leaks no information. It needs a mostly idle machine.
//
// @module-tag soak

import { performance } from "node:perf_hooks";
import { describe, expect, test } from "vitest";
import {
  deriveUserKey,
  matchingSecrets,
  PROOF_BYTES,
  proveSecrets,
  proveUser,
  secretsProved,
  type User,
  userKeyOf,
  userKeyProved,
} from "../../../src/io/security/auth-proofs.ts";
import { welchT } from "../../support/welch.ts";

const INPUT = Uint8Array.from({ length: 600 }, (_, index) => index % 251);
const GRANTS = { classes: ["read"], prefixes: [""] } as const;
const ADA: User = { name: "ada", keys: [deriveUserKey("ada", "secret of ada")], grants: GRANTS };

describe("The time of a refusal", () => {
  const TRIES = 20_000;
  /** The threshold for Welch's t-test. Above it, two sets of timings differ with p < 0.00001. */
  const T_MAX = 4.5;

  /** Times two kinds of attempts. They are interleaved, so that background load affects both equally. */
  function timesOf(kinds: readonly [() => unknown, () => unknown]): readonly [number[], number[]] {
    const times: [number[], number[]] = [[], []];
    for (let index = 0; index < 2 * TRIES; index++) {
      const kind = (index * 7 + (index >> 3)) & 1;
      const start = performance.now();
      kinds[kind]!();
      times[kind]!.push(performance.now() - start);
    }
    return times;
  }

  /** Returns the smallest t value of up to four rounds. Noise affects some rounds, but a real leak all. */
  function smallestT(kinds: readonly [() => unknown, () => unknown]): number {
    let smallest = Number.POSITIVE_INFINITY;
    for (let round = 0; round < 4 && smallest >= T_MAX; round++)
      smallest = Math.min(smallest, Math.abs(welchT(...timesOf(kinds))));
    return smallest;
  }

  const spoiled = (bytes: Uint8Array, index: number) =>
    bytes.map((byte, at) => (at === index ? byte ^ 1 : byte));

  test("reveals neither which byte was wrong nor whether the user exists", () => {
    const right = proveUser("ada", ["secret of ada"], INPUT);
    const [first, last] = [spoiled(right, 0), spoiled(right, right.length - 1)];
    const cluster = proveSecrets(["a"], INPUT);
    const [firstOfCluster, lastOfCluster] = [spoiled(cluster, 0), spoiled(cluster, PROOF_BYTES - 1)];
    const users = new Map([["ada", ADA]]);
    const [near, far] = [Buffer.from("secret of adb"), Buffer.from("xecret of ada")];

    expect({
      byteOfUsersProof: smallestT([
        () => userKeyProved(ADA, INPUT, first),
        () => userKeyProved(ADA, INPUT, last),
      ]),
      byteOfProof: smallestT([
        () => secretsProved(["a"], INPUT, firstOfCluster),
        () => secretsProved(["a"], INPUT, lastOfCluster),
      ]),
      user: smallestT([
        () => userKeyProved(users.get("ada"), INPUT, first),
        () => userKeyProved(users.get("bob"), INPUT, first),
      ]),
      password: smallestT([
        () => matchingSecrets(["secret of ada"], near),
        () => matchingSecrets(["secret of ada"], far),
      ]),
      userOfPassword: smallestT([
        () => userKeyOf(users.get("ada"), "ada", near),
        () => userKeyOf(users.get("bob"), "bob", near),
      ]),
    }).toEqual({
      byteOfUsersProof: expect.toSatisfy((t: number) => t < T_MAX),
      byteOfProof: expect.toSatisfy((t: number) => t < T_MAX),
      user: expect.toSatisfy((t: number) => t < T_MAX),
      password: expect.toSatisfy((t: number) => t < T_MAX),
      userOfPassword: expect.toSatisfy((t: number) => t < T_MAX),
    });
  });

  test("differs measurably for a comparison that stops at the first wrong byte", () => {
    const secret = Buffer.alloc(4096, 7);
    const leaky = (guess: Uint8Array) => secret.every((byte, index) => byte === guess[index]);
    const [first, last] = [spoiled(secret, 0), spoiled(secret, 4095)];

    expect(Math.abs(welchT(...timesOf([() => leaky(first), () => leaky(last)])))).toBeGreaterThan(T_MAX);
  });
});
