// @module-tag openssl

import { appendFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, expect, onTestFinished, test, vi } from "vitest";
import * as clock from "../../../../src/io/time/clock.ts";
import { Credentials } from "../../../../src/server/security/credentials.ts";
import { Authority, type Certificate } from "../../../support/authority.ts";

const DAY_MS = 86_400_000;
const folder = mkdtempSync(join(tmpdir(), "ringhold-expiry-"));
afterAll(() => rmSync(folder, { recursive: true }));
afterEach(() => void vi.restoreAllMocks());

function start(tls: Certificate) {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const credentials = new Credentials(
    { secret: undefined, secretFile: undefined, usersFile: undefined, tls },
    logger,
  );
  credentials.start(() => {});
  onTestFinished(() => credentials.stop());
  return { credentials, logger };
}

// The authority itself is valid for 30 days.
test.each([
  { days: 10, age: 7, subjects: [] },
  { days: 10, age: 7.6, subjects: ["CN=node"] },
  { days: 1 / 24, age: 46 / 1_440, subjects: ["CN=node"] },
  { days: 90, age: 23, subjects: ["CN=ca"] },
])(
  "Credentials warn of $subjects when a certificate for $days days is $age days old",
  ({ days, age, subjects }) => {
    const tls = new Authority(folder).issue("node", { days });
    const laterMs = Date.now() + age * DAY_MS;
    vi.spyOn(clock, "readNow").mockReturnValue({ monoMs: 0, wallMs: laterMs });

    const { logger } = start(tls);

    expect(logger.warn.mock.calls.map(([{ subject }]) => subject)).toEqual(subjects);
  },
);

test("Credentials warn of a CA when the node's short-lived certificate is fresh, but expires first", () => {
  const authority = new Authority(folder);
  const laterMs = Date.now() + 25 * DAY_MS;
  vi.spyOn(Date, "now").mockReturnValue(laterMs);
  vi.spyOn(clock, "readNow").mockReturnValue({ monoMs: 0, wallMs: laterMs });

  const { logger } = start(authority.issue("node", { days: 1 }));

  expect(logger.warn.mock.calls.map(([{ subject }]) => subject)).toEqual(["CN=ca"]);
});

test("reload keeps the certificate when an expired one replaces it, and ignores an unused expired CA", () => {
  const authority = new Authority(folder);
  const { credentials, logger } = start(authority.issue("node"));
  const good = credentials.tls;

  authority.issue("node", { days: -1 });
  credentials.reload();
  expect(credentials.tls).toBe(good);
  expect(logger.error.mock.calls[0]?.[0].reason).toContain("CN=node expired at");

  authority.issue("node", { days: 20 });
  appendFileSync(
    authority.caFile,
    readFileSync(new Authority(folder, "old", authority, { days: -1 }).caFile),
  );
  credentials.reload();
  expect((credentials.certificateExpiry!.expiresAt - Date.now()) / DAY_MS).toBeCloseTo(20, 1);
});
