// Tests a valid credentials file that is briefly unreadable, for example because file descriptors ran out.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { fingerprint } from "../../../src/io/security/auth-proofs.ts";
import { Credentials } from "../../../src/server/security/credentials.ts";

const failing = vi.hoisted(() => ({ is: false, count: 0 }));
vi.mock("node:fs", async (original) => {
  const fs = await original<typeof import("node:fs")>();
  const readFileSync = ((...args: Parameters<typeof fs.readFileSync>) => {
    if (!failing.is) return fs.readFileSync(...args);
    failing.count++;
    throw Object.assign(new Error("EMFILE: too many open files"), { code: "EMFILE" });
  }) as typeof fs.readFileSync;
  return { ...fs, readFileSync };
});

const folder = mkdtempSync(join(tmpdir(), "ringhold-credentials-"));
afterAll(() => rmSync(folder, { recursive: true }));

test("Credentials reloads a changed file after running out of file descriptors", async () => {
  const secretFile = join(folder, "secret");
  writeFileSync(secretFile, "the old secret of the cluster\n");
  const nothing = () => {};
  let errors = 0;
  const logger = { error: () => errors++, warn: nothing, info: nothing, debug: nothing };
  const sources = { secret: undefined, secretFile, usersFile: undefined, tls: undefined };
  const credentials = new Credentials(sources, logger, 20);
  credentials.start(nothing);

  failing.is = true;
  writeFileSync(secretFile, "the new secret of the cluster\n");
  await vi.waitFor(() => expect(failing.count).toBeGreaterThan(2));
  failing.is = false;

  await vi
    .waitFor(
      () => expect(credentials.fingerprints).toEqual([fingerprint("the new secret of the cluster")]),
      2_000,
    )
    .finally(() => credentials.stop());
  // The error is logged once, however many times the read was retried.
  expect(errors).toBe(1);
});
