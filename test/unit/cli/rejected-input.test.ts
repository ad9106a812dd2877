// Wrong flags and files get a message that names the cause, before any node is contacted.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { parseLine } from "../../../src/cli/import-export/jsonl-format.ts";
import { readUsersFile, userEntry } from "../../../src/server/security/users.ts";
import { closedAddress } from "../../support/closed-address.ts";
import { ringhold } from "../../support/run-command.ts";

const SECRET = "0123456789abcdef0123456789abcdef\n";
const USER = userEntry("app", [Buffer.from(SECRET)], { classes: ["read"], prefixes: [""] });
const folder = mkdtempSync(join(tmpdir(), "ringhold-input-"));
const file = join(folder, "file");

afterAll(() => rmSync(folder, { recursive: true }));

test.each([
  ["secret new FILE", "exists"],
  ["secret use FILE", "install one first"],
  ["secret remove FILE", "none to remove"],
  ["secret new FILE/secret", "cannot be written"],
  ["user list", "no users file given"],
  ["user set app --allow fly --prefix a --users-file FILE", "--allow takes"],
  ["user set a/b --allow read --prefix a --users-file FILE", "a user's name"],
  ["member set n1", "nothing to change"],
  ["member set n1 --zone a/b", "--zone takes only"],
  ["get key --tls-cert FILE", "go together"],
  ["get key --tls-ca FILE", "not in PEM format"],
])("ringhold %s exits with 2, leaves the file alone and says: %s", async (line, text) => {
  writeFileSync(file, SECRET, { mode: 0o600 });
  const words = line.split(" ").map((word) => word.replace("FILE", file));

  const result = await ringhold(words, { env: { RINGHOLD_URL: `ringhold://${await closedAddress()}` } });

  expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(text) });
  expect(readFileSync(file, "utf8")).toBe(SECRET);
});

test.each([
  ["users must be a list", {}],
  ["user app is listed twice", [USER, USER]],
  ["users[0] must be an object", ["app"]],
  ['unknown field "password"', [{ ...USER, password: "x" }]],
  ["users[0].name must be", [{ ...USER, name: "default" }]],
  ["classes must be among", [{ ...USER, classes: ["fly"] }]],
  ["prefixes must be strings", [{ ...USER, prefixes: [1] }]],
  ["a key is malformed", [{ ...USER, keys: ["secret"] }]],
  ["keys must be a list", [{ ...USER, keys: [] }]],
])("readUsersFile throws for a wrong file: %s", (text, users) => {
  writeFileSync(file, JSON.stringify({ users }));

  expect(() => readUsersFile(file)).toThrow(text);
});

test.each([
  ["1", "not a JSON object"],
  ['{"redisKey":1,"value":1}', '"redisKey" must be'],
  ['{"key":"k","value":1,"pinned":"yes"}', "neither true nor false"],
])("parseLine throws for %s: %s", (line, text) => {
  expect(() => parseLine(line)).toThrow(text);
});
