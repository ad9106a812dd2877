import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, describe, expect, test, vi } from "vitest";
import { createLogger } from "../../../../src/server/observability/logger.ts";
import { Credentials } from "../../../../src/server/security/credentials.ts";

const folder = mkdtempSync(join(tmpdir(), "ringhold-credentials-"));
const open: Credentials[] = [];
afterEach(() => {
  for (const credentials of open.splice(0)) credentials.stop();
  rmSync(folder, { recursive: true, force: true });
});

describe("Credentials", () => {
  test("reloads a file that changed between construction and start", async () => {
    const secretFile = join(folder, "secret");
    writeFileSync(secretFile, "the first secret of all\n");
    const sources = { secret: undefined, secretFile, usersFile: undefined, tls: undefined };
    const credentials = new Credentials(sources, createLogger("silent", "n1"), 5);
    open.push(credentials);
    // The file changes before `start`. A real node binds its ports during this interval.
    writeFileSync(secretFile, "the second secret, a longer one\n");
    const changed: string[] = [];

    credentials.start((part) => changed.push(part));

    await vi.waitFor(() => expect(changed).toEqual(["secrets"]));
    expect(credentials.secrets).toEqual(["the second secret, a longer one"]);
  });
});
