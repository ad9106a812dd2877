// Checks that the time taken to reject a login leaks no information. It needs a mostly idle machine.
//
// @module-tag soak

import { randomBytes } from "node:crypto";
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

  interface Attempt {
    readonly name: string;
    readonly guess: Uint8Array;
  }
  type Check = (name: string, guess: Uint8Array) => unknown;

  /**
   * Times two kinds of attempts, in random order. Both go through one function and one buffer, because the
   * test can tell apart what differs by nanoseconds, such as two compiled functions or two alignments.
   */
  function timesOf(check: Check, kinds: readonly [Attempt, Attempt]): readonly [number[], number[]] {
    const times: [number[], number[]] = [[], []];
    const buffer = Buffer.alloc(kinds[0].guess.length);
    for (const random of randomBytes(2 * TRIES)) {
      const { name, guess } = kinds[random & 1]!;
      buffer.set(guess);
      const start = performance.now();
      check(name, buffer);
      const ms = performance.now() - start;
      times[random & 1]!.push(ms);
    }
    return times;
  }

  /** Returns the smallest t value of up to four rounds. Noise affects some rounds, but a real leak all. */
  function smallestT(check: Check, kinds: readonly [Attempt, Attempt]): number {
    let smallest = Number.POSITIVE_INFINITY;
    for (let round = 0; round < 4 && smallest >= T_MAX; round++)
      smallest = Math.min(smallest, Math.abs(welchT(...timesOf(check, kinds))));
    return smallest;
  }

  const guesses = (one: Uint8Array, other: Uint8Array) =>
    [
      { name: "ada", guess: one },
      { name: "ada", guess: other },
    ] as const;
  const names = (guess: Uint8Array) =>
    [
      { name: "ada", guess },
      { name: "bob", guess },
    ] as const;
  const spoiled = (bytes: Uint8Array, index: number) =>
    bytes.map((byte, at) => (at === index ? byte ^ 1 : byte));

  test("reveals neither which byte was wrong nor whether the user exists", () => {
    const right = proveUser("ada", ["secret of ada"], INPUT);
    const [first, last] = [spoiled(right, 0), spoiled(right, right.length - 1)];
    const cluster = proveSecrets(["a"], INPUT);
    const [firstOfCluster, lastOfCluster] = [spoiled(cluster, 0), spoiled(cluster, PROOF_BYTES - 1)];
    const users = new Map([["ada", ADA]]);
    const [near, far] = [Buffer.from("secret of adb"), Buffer.from("xecret of ada")];

    const byProof: Check = (name, guess) => userKeyProved(users.get(name), INPUT, guess);

    const values = {
      byteOfUsersProof: smallestT(byProof, guesses(first, last)),
      byteOfProof: smallestT(
        (_, guess) => secretsProved(["a"], INPUT, guess),
        guesses(firstOfCluster, lastOfCluster),
      ),
      user: smallestT(byProof, names(first)),
      password: smallestT((_, guess) => matchingSecrets(["secret of ada"], guess), guesses(near, far)),
      userOfPassword: smallestT((name, guess) => userKeyOf(users.get(name), name, guess), names(near)),
    };

    expect(
      Object.entries(values)
        .filter(([, t]) => !(t < T_MAX))
        .join("; "),
    ).toBe("");
  });

  test("differs measurably for a comparison that stops at the first wrong byte", () => {
    const secret = Buffer.alloc(4096, 7);
    const leaky: Check = (_, guess) => secret.every((byte, index) => byte === guess[index]);
    const [first, last] = [spoiled(secret, 0), spoiled(secret, 4095)];

    expect(Math.abs(welchT(...timesOf(leaky, guesses(first, last))))).toBeGreaterThan(T_MAX);
  });
});
