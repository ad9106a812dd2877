// Tests configuration files in the various formats that editors and tools save. Each must be read like the
// plain file, or cause an error that names the file and the cause.

import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { resolveClientOptions } from "../../../src/client/calls/options.ts";
import { readSecretFile } from "../../../src/server/security/secret.ts";
import { checkTls, readTlsFiles } from "../../../src/server/security/tls.ts";
import { readUsersFile, userEntry } from "../../../src/server/security/users.ts";
import { AUTHORITY, NODE_CERTIFICATE, NODE_KEY } from "../../support/certificates.ts";
import { savedForms } from "../../support/encodings.ts";

const folder = mkdtempSync(join(tmpdir(), "ringhold-saved-"));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

function saved(bytes: string | Uint8Array, name = "file"): string {
  const file = join(folder, name);
  writeFileSync(file, bytes);
  return file;
}

const SECRETS = ["the secret in use, für alle", "the old one, for a while"];
const SECRET_FILE = `# two of them\n${SECRETS.join("\n")}\n`;
const USERS_FILE = `${JSON.stringify(
  { users: [userEntry("ada", [SECRETS[0]!], { classes: ["read"], prefixes: ["straße:"] })] },
  undefined,
  2,
)}\n`;

describe("A secret file", () => {
  test.each(Object.entries(savedForms(SECRET_FILE)))("holds the same secrets with %s", (_form, bytes) => {
    expect(readSecretFile(saved(bytes)).ring()).toEqual(SECRETS);
  });

  test.each([
    ["Latin-1 letters", Buffer.from(SECRET_FILE, "latin1")],
    ["UTF-16 and no byte order mark", Buffer.from(SECRETS[1]!, "utf16le")],
    ["a Ctrl-Z", Buffer.from(`${SECRETS[1]}\x1a`)],
  ])("is refused when a secret has %s", (_what, bytes) => {
    const file = saved(bytes);

    expect(() => readSecretFile(file)).toThrow(`${file} has a secret that is not UTF-8 text`);
  });

  test("is accepted when only a comment has Latin-1 letters", () => {
    const file = saved(Buffer.from(`# für alle\n${SECRETS[1]}\n`, "latin1"));

    expect(readSecretFile(file).ring()).toEqual([SECRETS[1]]);
  });
});

describe("A users file", () => {
  test.each(Object.entries(savedForms(USERS_FILE)))("holds the same users with %s", (_form, bytes) => {
    const users = readUsersFile(saved(bytes));

    expect(users.get("ada")?.grants.prefixes).toEqual(["straße:"]);
  });

  test("is refused when it is encoded as Latin-1", () => {
    const file = saved(Buffer.from(USERS_FILE, "latin1"));

    expect(() => readUsersFile(file)).toThrow(`${file}: it is neither UTF-8 nor UTF-16: save it as UTF-8`);
  });

  test("is refused with the line where it stops being JSON", () => {
    const file = saved('{\n  "users": [\n  ],\n}\n');

    expect(() => readUsersFile(file)).toThrow(`${file}: it is not valid JSON (line 4)`);
  });
});

describe("Certificates", () => {
  const forms = Object.keys(savedForms(""));

  test.each(forms)("are accepted from files with %s", (form) => {
    const file = (text: string, name: string) => saved(savedForms(text)[form]!, name);
    const files = {
      certFile: file(NODE_CERTIFICATE, "cert"),
      keyFile: file(NODE_KEY, "key"),
      caFile: file(AUTHORITY, "ca"),
    };

    expect(() => readTlsFiles(files)).not.toThrow();
  });

  test.each([
    ["indented, as in a template string", (pem: string) => pem.replaceAll(/^/gm, "    ")],
    ["on one line, as in an environment variable", (pem: string) => pem.replaceAll("\n", "\\n")],
    ["as the bytes of a UTF-16 file", (pem: string) => Buffer.from(`\u{feff}${pem}`, "utf16le")],
  ])("are accepted when they are passed %s", (_how, form) => {
    const tls = { cert: form(NODE_CERTIFICATE), key: form(NODE_KEY), ca: form(AUTHORITY) };

    expect(checkTls(tls)).toBe(tls);
  });

  test("in DER format are refused with a message that asks for PEM", () => {
    const binary = new X509Certificate(AUTHORITY).raw;
    const caFile = saved(binary, "ca.cer");
    const files = { certFile: saved(NODE_CERTIFICATE, "cert"), keyFile: saved(NODE_KEY, "key"), caFile };

    expect(() => readTlsFiles(files)).toThrow(`tls.caFile ${caFile} cannot be used: it is not in PEM`);
    // Without this check, OpenSSL would silently load no CA, and then reject every node.
    expect(() => resolveClientOptions("localhost", { tls: { ca: binary } })).toThrow("tls.ca must be a PEM");
  });
});
