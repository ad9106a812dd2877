import type { Socket } from "node:net";
import { describe, expect, test } from "vitest";
import { PROTOCOL_MAX } from "../../../../src/core/messages/protocol.ts";
import {
  AcceptorHandshake,
  type AcceptorProof,
  DialerHandshake,
  type DialerProof,
  type HandshakeStep,
} from "../../../../src/io/links/link-handshake.ts";
import { loopbackName } from "../../../../src/io/network/loopback.ts";
import { deriveUserKey, fingerprint, type User } from "../../../../src/io/security/auth-proofs.ts";
import { initiate } from "../../../../src/io/security/noise-handshake.ts";
import { decodeHandshake, encodeHandshake, type Hello } from "../../../../src/wire/handshake.ts";
import { CLIENT, NODE, OTHER_NODE } from "./link-fixture.ts";

/** Returns the frame of a handshake step, which must have one. */
function frameOf(step: HandshakeStep): Uint8Array {
  if (step.frame === undefined) throw new Error(`no frame: ${JSON.stringify(step)}`);
  return step.frame;
}

/** Runs a handshake up to the point where the connecting side has produced its proof. */
function begin(secrets: { readonly dialer: string; readonly acceptor: string }, loopback = "") {
  const dialer = new DialerHandshake(OTHER_NODE, "peer", { secret: secrets.dialer, loopback });
  const acceptor = new AcceptorHandshake(NODE, "peer", { secret: secrets.acceptor, loopback });
  const challenge = frameOf(acceptor.receive(dialer.hello));
  const proof = frameOf(dialer.receive(challenge));
  return { dialer, acceptor, challenge, proof };
}

const SAME = { dialer: "sesame", acceptor: "sesame" };

describe("the handshake with a secret", () => {
  test("gives each side the other's identity", () => {
    const { dialer, acceptor, proof } = begin(SAME);

    const accepted = acceptor.receive(proof);
    const ready = dialer.receive(frameOf(accepted));

    expect(accepted).toMatchObject({ kind: "done", remote: { id: "n2" } });
    expect(ready).toMatchObject({ kind: "done", remote: { id: "n1" } });
  });

  test("returns the same refusal for every wrong proof", () => {
    const refusals = [
      (proof: Uint8Array) => proof.map((byte, index) => (index === proof.length - 1 ? byte ^ 1 : byte)),
      (proof: Uint8Array) => proof.map((byte, index) => (index === proof.length - 32 ? byte ^ 1 : byte)),
      () => begin(SAME).proof,
      () => begin({ dialer: "other", acceptor: "sesame" }).proof,
    ].map((forge) => {
      const { acceptor, proof } = begin(SAME);
      return acceptor.receive(forge(proof));
    });

    for (const refusal of refusals) expect(refusal).toEqual(refusals[0]);
    expect(refusals[0]).toMatchObject({
      kind: "refused",
      code: "ERR_UNAUTHORIZED",
      reason: "The secrets of the two sides differ",
    });
  });

  test("accepts no proof that was made under another name or for another path", () => {
    const { proof } = begin(SAME);
    const renamed = new AcceptorHandshake(NODE, "peer", { secret: "sesame" });
    renamed.receive(new DialerHandshake({ ...OTHER_NODE, id: "n9" }, "peer", { secret: "sesame" }).hello);
    const dialer = new DialerHandshake(OTHER_NODE, "gossip", { secret: "sesame" });
    const elsewhere = new AcceptorHandshake(NODE, "peer", { secret: "sesame" });
    const crossed = dialer.receive(frameOf(elsewhere.receive(dialer.hello)));

    expect(renamed.receive(proof)).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
    expect(elsewhere.receive(frameOf(crossed))).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
  });

  test("refuses an acceptor's reply that was altered or replayed", () => {
    const { dialer, acceptor, proof } = begin(SAME, "loopback");
    const ready = frameOf(acceptor.receive(proof));
    const forged = new Uint8Array(ready);
    // Change the node ID inside the acceptor's welcome message.
    const index = Buffer.from(forged).indexOf("n1");
    forged[index + 1] = "7".charCodeAt(0);

    expect(dialer.receive(forged)).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
    expect(begin(SAME).dialer.receive(ready)).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
  });

  test("refuses an acceptor that sends no challenge", () => {
    const open = new AcceptorHandshake(NODE, "client");
    const unsecured = new DialerHandshake(CLIENT, "client");
    const ready = frameOf(open.receive(unsecured.hello));

    expect(new DialerHandshake(CLIENT, "client", { secret: "sesame" }).receive(ready)).toMatchObject({
      kind: "refused",
      code: "ERR_UNAUTHORIZED",
    });
  });

  test("reports a cluster mismatch only after the proof, without revealing the acceptor's identity", () => {
    const dialer = new DialerHandshake({ ...OTHER_NODE, clusterName: "other" }, "peer", { secret: "sesame" });
    const acceptor = new AcceptorHandshake(NODE, "peer", { secret: "sesame" });

    const challenge = acceptor.receive(dialer.hello);
    const refused = acceptor.receive(frameOf(dialer.receive(frameOf(challenge))));

    expect(challenge.kind).toBe("send");
    expect(refused).toMatchObject({
      kind: "refused",
      code: "ERR_PROTOCOL",
      reason: expect.stringMatching(/"test" at node n1 .*"other" at node n2/),
    });
    expect(dialer.receive(frameOf(refused))).toMatchObject({
      kind: "refused",
      reason: 'It belongs to another cluster, not the one with the name "other"',
    });
    // The refusal must not reveal the acceptor's cluster name, node ID, address or cluster ID.
    for (const word of ["test", "n1", "7401", "genesis-1"])
      expect(Buffer.from(frameOf(refused)).includes(word)).toBe(false);
  });

  test("refuses an early proof or a second hello without a reply", () => {
    const { acceptor, dialer, proof } = begin(SAME);
    const fresh = new AcceptorHandshake(NODE, "peer", { secret: "sesame" });

    expect(acceptor.receive(dialer.hello)).toMatchObject({ kind: "refused", frame: undefined });
    expect(fresh.receive(proof)).toMatchObject({ kind: "refused", frame: undefined });
  });
});

describe("the handshake without a secret", () => {
  test("takes one round trip", () => {
    const dialer = new DialerHandshake(CLIENT, "client");
    const acceptor = new AcceptorHandshake(NODE, "client");

    const accepted = acceptor.receive(dialer.hello);

    expect(accepted).toMatchObject({ kind: "done", remote: { clientId: 77, protocol: PROTOCOL_MAX } });
    expect(dialer.receive(frameOf(accepted))).toMatchObject({ kind: "done", remote: { id: "n1" } });
  });

  test("refuses a challenge with ERR_PROTOCOL", () => {
    const dialer = new DialerHandshake(CLIENT, "client");

    expect(dialer.receive(begin(SAME).challenge)).toMatchObject({ kind: "refused", code: "ERR_PROTOCOL" });
  });
});

describe("the handshake with several secrets", () => {
  const meet = (dialerSecrets: readonly string[], acceptorSecrets: readonly string[]) => {
    const dialer = new DialerHandshake(OTHER_NODE, "peer", { secret: dialerSecrets });
    const acceptor = new AcceptorHandshake(NODE, "peer", { secret: acceptorSecrets });
    const accepted = acceptor.receive(frameOf(dialer.receive(frameOf(acceptor.receive(dialer.hello)))));
    return { accepted, ready: accepted.frame === undefined ? accepted : dialer.receive(accepted.frame) };
  };

  test.each([
    [["old"], ["old"]],
    [["old"], ["old", "new"]],
    [
      ["old", "new"],
      ["new", "old"],
    ],
    [["new", "old"], ["old"]],
    [["new", "old"], ["new"]],
    [
      ["a", "b", "c", "new"],
      ["new", "d"],
    ],
  ])("succeeds between %j and %j, which share a secret", (dialerSecrets, acceptorSecrets) => {
    const { accepted, ready } = meet(dialerSecrets, acceptorSecrets);

    expect([accepted.kind, ready.kind]).toEqual(["done", "done"]);
  });

  test("refuses sides that have none in common", () => {
    expect(meet(["old"], ["new"]).accepted).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
    expect(meet(["a", "b"], ["c", "d"]).accepted).toMatchObject({
      kind: "refused",
      code: "ERR_UNAUTHORIZED",
    });
  });

  test("tells each side which of its secrets the other proved", () => {
    const { accepted, ready } = meet(["old", "new"], ["new", "other"]);

    const provedBy = [fingerprint("new")];
    expect(accepted).toMatchObject({ remote: { access: { user: "", grants: undefined, provedBy } } });
    expect(ready).toMatchObject({ remote: { access: { provedBy } } });
  });
});

describe("the handshake of a user", () => {
  const GRANTS = { classes: ["read", "write"], prefixes: ["api:"] } as const;
  const USER: User = { name: "api", keys: [deriveUserKey("api", "hers")], grants: GRANTS };
  const findUser = (name: string) => (name === "api" ? USER : undefined);

  function meet(user: string, secret: string | readonly string[], path: "client" | "peer" = "client") {
    const dialer = new DialerHandshake(path === "client" ? CLIENT : OTHER_NODE, path, { user, secret });
    const acceptor = new AcceptorHandshake(NODE, path, { secret: "sesame", findUser });
    const accepted = acceptor.receive(frameOf(dialer.receive(frameOf(acceptor.receive(dialer.hello)))));
    return {
      accepted,
      dialer,
      ready: accepted.frame === undefined ? accepted : dialer.receive(accepted.frame),
    };
  }

  test("binds the user and its grants to the link, and tells the user what they are", () => {
    const { accepted, ready } = meet("api", "hers");

    expect(accepted).toMatchObject({ kind: "done", remote: { access: { user: "api", grants: GRANTS } } });
    expect(ready).toMatchObject({
      kind: "done",
      remote: { id: "n1", access: { user: "api", grants: GRANTS } },
    });
  });

  test("succeeds when one of the client's secrets is the user's", () => {
    expect(meet("api", ["next", "hers"]).ready.kind).toBe("done");
  });

  test("refuses a wrong secret, an unknown user, the cluster's secret and another user's alike", () => {
    const refusals = [
      meet("api", "his"),
      meet("nobody", "hers"),
      meet("api", "sesame"),
      meet("nobody", "sesame"),
    ];

    for (const { accepted } of refusals) expect(accepted).toEqual(refusals[0]!.accepted);
    expect(refusals[0]!.accepted).toMatchObject({
      kind: "refused",
      code: "ERR_UNAUTHORIZED",
      reason: "Wrong user name or secret",
    });
  });

  test("is refused on the peer path, even with the right secret", () => {
    expect(meet("api", "hers", "peer").accepted).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
  });

  test("refuses a node's reply that belongs to another handshake", () => {
    const { dialer } = meet("api", "hers");
    const impostor = new AcceptorHandshake(NODE, "client", { secret: "sesame", findUser });
    const other = new DialerHandshake(CLIENT, "client", { user: "api", secret: "hers" });
    const ready = impostor.receive(frameOf(other.receive(frameOf(impostor.receive(other.hello)))));

    // The dialer must reject a reply that belongs to another handshake.
    expect(dialer.receive(frameOf(ready))).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
  });
});

describe("the choice of encryption", () => {
  const user: User = {
    name: "api",
    keys: ["old", "hers"].map((secret) => deriveUserKey("api", secret)),
    grants: { classes: ["read"], prefixes: ["tenant:"] },
  };
  const binding = Uint8Array.of(1);

  function meet(mine: DialerProof, theirs: AcceptorProof, change = (hello: Hello) => hello) {
    const dialer = new DialerHandshake(CLIENT, "client", { secret: "sesame", ...mine });
    const acceptor = new AcceptorHandshake(NODE, "client", {
      secret: "sesame",
      findUser: () => user,
      ...theirs,
    });
    const hello = encodeHandshake(change(decodeHandshake(dialer.hello) as Hello));
    const accepted = acceptor.receive(frameOf(dialer.receive(frameOf(acceptor.receive(hello)))));
    return { accepted, dialled: dialer.receive(frameOf(accepted)) };
  }

  test.each<[string, DialerProof, AcceptorProof]>([
    ["neither side is on loopback", {}, {}],
    ["only the dialer is on loopback", { loopback: "a" }, {}],
    ["only the acceptor is on loopback", {}, { loopback: "a" }],
    ["the sides are on different loopback connections", { loopback: "a" }, { loopback: "b" }],
    ["the sides share only their later secrets", { secret: ["x", "sesame"] }, { secret: ["y", "sesame"] }],
    ["the sides prefer different secrets", { secret: ["x", "y"] }, { secret: ["y", "x"] }],
    ["a user logs in with one of two secrets", { user: "api", secret: ["next", "hers"] }, {}],
  ])("gives both sides matching ciphers when %s", (_, mine, theirs) => {
    const { accepted, dialled } = meet(mine, theirs);
    if (accepted.kind !== "done" || dialled.kind !== "done") throw new Error("the handshake failed");

    const message = Buffer.concat(dialled.ciphers!.sending.encrypt([Uint8Array.of(7)]));

    expect([...accepted.ciphers!.receiving.decrypt(message)!]).toEqual([7]);
    expect(Buffer.from(accepted.frame!).toString("latin1")).not.toMatch(/tenant:|genesis/);
  });

  test.each([
    ["on one loopback connection", { loopback: "a" }],
    ["under TLS", { binding }],
  ])("gives no ciphers %s", (_, facts) => {
    const plain = { kind: "done", ciphers: undefined };

    expect(meet(facts, facts)).toMatchObject({ accepted: plain, dialled: plain });
  });

  const LONG = "fe80:1111:2222:3333:4444:5555:6666:7777%enx001122334455";
  test.each([
    ["10.0.0.1", "10.0.0.1", 50_000, false],
    [LONG, LONG, 50_000, false],
    ["10.0.0.1", "10.0.0.2", 50_000, true],
    // The node sees the port of a proxy.
    ["10.0.0.1", "10.0.0.1", 50_001, true],
    [LONG, LONG, 50_001, true],
  ])("from port 50000 of %s to %s, which sees port %i, encrypts: %s", (from, to, remotePort, isEncrypted) => {
    const mine = { localAddress: from, localPort: 50_000, remoteAddress: to, remotePort: 7400 };
    const theirs = { localAddress: to, localPort: 7400, remoteAddress: from, remotePort };

    const { accepted } = meet(
      { loopback: loopbackName(mine as Socket) },
      { loopback: loopbackName(theirs as Socket) },
    );

    expect(decodeHandshake(frameOf(accepted))?.type).toBe(isEncrypted ? "encrypted" : "ready");
  });

  test.each<[string, (hello: Hello) => Hello]>([
    ["loses its offer", (hello) => ({ ...hello, encryption: undefined })],
    ["poses as the previous release", (hello) => ({ ...hello, protocolMax: 2, encryption: undefined })],
    ["claims loopback", (hello) => ({ ...hello, encryption: { ...hello.encryption!, loopback: "a" } })],
    [
      "gets another's offer",
      (hello) => ({ ...hello, encryption: { offer: initiate().offer, loopback: "" } }),
    ],
  ])("refuses the link if the hello %s on its way", (_, change) => {
    const refused = { kind: "refused", code: "ERR_UNAUTHORIZED" };

    for (const mine of [{}, { user: "api", secret: "hers" }])
      expect(meet(mine, { loopback: "a" }, change)).toMatchObject({ accepted: refused, dialled: refused });
  });

  test("refuses a plain or encrypted answer that was recorded on another connection", () => {
    for (const loopback of ["a", ""]) {
      const recorded = frameOf(meet({ loopback }, { loopback }).accepted);
      const { dialer } = begin(SAME);

      expect(dialer.receive(recorded)).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
    }
  });
});

describe("the handshake under TLS", () => {
  test("accepts no proof that was made for another connection", () => {
    const dialer = new DialerHandshake(OTHER_NODE, "peer", { secret: "sesame", binding: Uint8Array.of(1) });
    const acceptor = new AcceptorHandshake(NODE, "peer", { secret: "sesame", binding: Uint8Array.of(2) });

    const answer = acceptor.receive(frameOf(dialer.receive(frameOf(acceptor.receive(dialer.hello)))));

    expect(answer).toMatchObject({ kind: "refused", code: "ERR_UNAUTHORIZED" });
  });
});
