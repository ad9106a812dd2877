// Tests which certificates a node accepts from a peer, with generated certificates and real TLS handshakes.
// @module-tag posix
// @module-tag openssl

import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import type { AddressInfo, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, createServer, type Server, TLSSocket } from "node:tls";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isCertifiedFor, nodeCertificateFault } from "../../../../src/io/security/node-certificate.ts";
import { tlsServerOptions } from "../../../../src/server/security/tls.ts";
import { Authority, pemOf, type Subject } from "../../../support/authority.ts";

const folder = mkdtempSync(join(tmpdir(), "ringhold-certificate-"));
let authority: Authority;
let stranger: Authority;
let ca: string;
const SERVER_ONLY: Subject = { usages: ["serverAuth"] };
let server: Server;

beforeAll(async () => {
  authority = new Authority(folder);
  stranger = new Authority(folder, "stranger");
  ca = pemOf(authority.issue("server")).ca;
  server = createServer(tlsServerOptions(pemOf(authority.issue("server"))));
  await once(server.listen(0, "127.0.0.1"), "listening");
});
afterAll(() => {
  server.close();
  rmSync(folder, { recursive: true });
});

/** Connects with a new certificate and the CA certificates in `shownToo`. Returns the server's objection. */
async function faultOf(issuer: Authority, subject: Subject, shownToo: readonly Authority[] = []) {
  const { cert, key } = pemOf(issuer.issue("shown", subject));
  const chain = [cert, ...shownToo.map((each) => pemOf(each.issue("any")).ca)].join("");
  const { port } = server.address() as AddressInfo;
  const socket = connect({ host: "127.0.0.1", port, cert: chain, key, rejectUnauthorized: false });
  socket.on("error", () => {});
  const [accepted] = await once(server, "secureConnection");
  const fault = nodeCertificateFault(accepted, ca);
  socket.destroy();
  return fault;
}

describe("nodeCertificateFault", () => {
  test.each<[string, Subject]>([
    ["for servers and clients", {}],
    ["for servers only", SERVER_ONLY],
    ["for anything", { usages: [] }],
  ])("returns undefined for a certificate %s", async (_name, subject) => {
    expect(await faultOf(authority, subject)).toBeUndefined();
  });

  test.each<[string, Subject, string]>([
    ["for clients only", { usages: ["clientAuth"] }, "usage"],
    ["for e-mail", { usages: ["emailProtection"] }, "usage"],
    ["for servers that has expired", { ...SERVER_ONLY, days: -1 }, "date"],
  ])("returns the fault of a certificate %s", async (_name, subject, fault) => {
    expect(await faultOf(authority, subject)).toBe(fault);
  });

  test("returns untrusted for a server certificate of another CA, whatever chain comes with it", async () => {
    // A forged certificate authority with the same name as the real one.
    const forger = new Authority(mkdtempSync(join(folder, "forger-")));

    for (const other of [stranger, forger]) {
      for (const shownToo of [[], [other], [other, authority]])
        expect(await faultOf(other, SERVER_ONLY, shownToo)).toBe("untrusted");
    }
  });

  test("accepts intermediate CAs only when the peer sends the whole chain", async () => {
    const middle = new Authority(folder, "middle", authority, SERVER_ONLY);
    const low = new Authority(folder, "low", middle, SERVER_ONLY);

    expect(await faultOf(middle, SERVER_ONLY, [middle])).toBeUndefined();
    expect(await faultOf(low, SERVER_ONLY, [low, middle])).toBeUndefined();
    expect(await faultOf(middle, SERVER_ONLY)).toBe("untrusted");
    expect(await faultOf(low, SERVER_ONLY, [low])).toBe("untrusted");
  });

  test.each<[string, Subject]>([
    ["is no authority", { extensions: ["basicConstraints=critical,CA:FALSE"] }],
    ["may sign for clients only", { usages: ["clientAuth"] }],
    ["has expired", { days: -1 }],
    ["may sign for other names only", { extensions: ["nameConstraints=permitted;DNS:other.example"] }],
  ])("rejects an intermediate CA that %s", async (name, subject) => {
    const middle = new Authority(folder, name.replaceAll(" ", "-"), authority, subject);

    expect(await faultOf(middle, SERVER_ONLY, [middle])).toMatch(/untrusted|date/);
  });

  test("returns missing when the peer shows no certificate", () => {
    expect(nodeCertificateFault(Object.create(TLSSocket.prototype) as Socket, ca)).toBe("missing");
  });
});

/** Fakes a TLS socket whose peer has presented a certificate for these names. */
function shown(subjectaltname: string): Socket {
  const getPeerCertificate = () => ({ subject: { CN: "node" }, subjectaltname });
  return Object.assign(Object.create(TLSSocket.prototype) as Socket, { getPeerCertificate });
}

describe("isCertifiedFor", () => {
  test("compares the host with the certificate's names", () => {
    const socket = shown("DNS:a.example, IP Address:127.0.0.1, IP Address:0:0:0:0:0:0:0:1");

    for (const address of ["a.example:7400", "127.0.0.1:1", "[::1]:7400"])
      expect(isCertifiedFor(socket, address)).toBe(true);
    for (const address of ["b.example:7400", "127.0.0.2:1", "[::2]:7400"])
      expect(isCertifiedFor(socket, address)).toBe(false);
  });

  test("treats a malformed address as not certified", () => {
    const socket = shown("DNS:a.example");

    for (const address of ["", "a.example:99999", ":::", "[::", "a.example:x", "%zz"])
      expect(isCertifiedFor(socket, address)).toBe(false);
  });
});
