import { describe, expect, test } from "vitest";
import {
  deriveUserKey,
  isNodeOfUser,
  PROOF_BYTES,
  proveNode,
  proveSecrets,
  proveUser,
  SECRETS_MAX,
  secretsProved,
  type User,
  userKeyOf,
  userKeyProved,
} from "../../../../src/io/security/auth-proofs.ts";

const INPUT = Uint8Array.from({ length: 600 }, (_, index) => index % 251);
const GRANTS = { classes: ["read"], prefixes: [""] } as const;
const ADA: User = { name: "ada", keys: [deriveUserKey("ada", "secret of ada")], grants: GRANTS };

describe("proveSecrets and secretsProved", () => {
  test("return the shared secrets in the verifier's order", () => {
    const proof = proveSecrets(["b", "a", "x"], INPUT);

    expect(secretsProved(["a", "b", "c"], INPUT, proof)).toEqual(["a", "b"]);
  });

  test.each([
    ["another handshake's proof", proveSecrets(["a"], INPUT.slice(1))],
    ["nothing", new Uint8Array(0)],
    ["half a proof", proveSecrets(["a"], INPUT).slice(0, 16)],
    ["a proof and a byte", Buffer.concat([proveSecrets(["a"], INPUT), Uint8Array.of(0)])],
    ["more proofs than there may be", new Uint8Array(PROOF_BYTES * (SECRETS_MAX + 1))],
  ])("accept no secret when given %s", (_name, proof) => {
    expect(secretsProved(["a"], INPUT, proof)).toEqual([]);
  });
});

describe("proveUser and userKeyProved", () => {
  test("prove the user to the node, and the node to the user", () => {
    const key = userKeyProved(ADA, INPUT, proveUser("ada", ["secret of ada"], INPUT));

    expect(key).toBe(ADA.keys[0]);
    expect(isNodeOfUser("ada", ["secret of ada"], INPUT, proveNode(key!, INPUT))).toBe(true);
    expect(isNodeOfUser("ada", ["secret of bob"], INPUT, proveNode(key!, INPUT))).toBe(false);
  });

  test("reject a proof made from the keys that a node stores", () => {
    const [key] = ADA.keys;
    for (const stolen of [key!.stored, key!.server])
      expect(userKeyProved(ADA, INPUT, proveUser("ada", [stolen], INPUT))).toBeUndefined();
    // The key that the node stores is not accepted as a proof itself either.
    expect(userKeyProved(ADA, INPUT, key!.stored)).toBeUndefined();
  });

  test("bind the secret to the name", () => {
    const bob: User = { ...ADA, name: "bob", keys: ADA.keys };

    expect(userKeyProved(bob, INPUT, proveUser("bob", ["secret of ada"], INPUT))).toBeUndefined();
  });

  test("deny everything to a user that does not exist", () => {
    expect(userKeyProved(undefined, INPUT, proveUser("ada", ["secret of ada"], INPUT))).toBeUndefined();
    expect(userKeyOf(undefined, "ada", Buffer.from("secret of ada"))).toBeUndefined();
    expect(userKeyOf(ADA, "ada", Buffer.from("secret of ada"))).toBe(ADA.keys[0]);
  });
});
