// Tests the expiry field of imported entries: unambiguous formats are accepted, and others are rejected.

import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import type { ExpiryOptions } from "../../../../src/cli/import-export/entry-expiry.ts";
import { parseLine } from "../../../../src/cli/import-export/jsonl-format.ts";

const NOW_MS = Date.UTC(2027, 0, 1);

function expiry(fields: object, options: ExpiryOptions = {}): number | undefined {
  return parseLine(JSON.stringify({ key: "a", value: 1, ...fields }), { nowMs: NOW_MS, ...options })
    .expiresAt;
}

test("an instant is the same under every name and in every spelling", () => {
  const spelling = fc.constantFrom<(date: Date) => unknown>(
    (date) => date.toISOString(),
    (date) => date.toISOString().replace("T", " ").replace("Z", "000+00"),
    (date) => new Date(date.getTime() + 19_800_000).toISOString().replace("Z", "+05:30"),
    (date) => new Date(date.getTime() - 28_800_000).toISOString().replace(".000Z", " -0800"),
    (date) => date.toUTCString(),
    (date) => date.toString(),
    (date) => date.getTime(),
    (date) => date.getTime() / 1_000,
    (date) => String(date.getTime() / 1_000),
  );
  const name = fc.constantFrom("expiresAt", "expires_at", "ExpiresAt", "expire-at", "expires", "expiry");

  fc.assert(
    fc.property(fc.integer({ min: 1e9, max: 9e9 }), name, spelling, (seconds, field, spell) => {
      expect(expiry({ [field]: spell(new Date(seconds * 1_000)) })).toBe(seconds * 1_000);
    }),
    { numRuns: 500 },
  );
});

test.each<[object, ExpiryOptions, number | undefined]>([
  [{ ttl: "30s" }, {}, 30_000],
  [{ ttl: 30 }, { ttlUnit: "s" }, 30_000],
  [{ TTL: "30" }, { ttlUnit: "ms" }, 30],
  [{ ttl_seconds: 30 }, { ttlUnit: "ms" }, 30_000],
  [{ ttlMs: 30 }, {}, 30],
  [{ pttl: 30 }, {}, 30],
  [{ ttl: -1 }, {}, undefined],
  [{ ttl: null, expires_at: null }, {}, undefined],
  [{ expiresAt: "2027-01-02" }, {}, 86_400_000],
  [{ expiresAt: "2 January 2027" }, {}, 86_400_000],
  [{ expiresAt: "2027-01-01 00:01" }, { timeZone: "utc" }, 60_000],
  [{ ttl: 5, expiresAt: NOW_MS + 7 }, {}, 7],
])("%j with %j expires after %s ms", (fields, options, ms) => {
  expect(expiry(fields, options)).toBe(ms === undefined ? undefined : NOW_MS + ms);
});

test("a time without a zone is local where the user says so", () => {
  vi.stubEnv("TZ", "Asia/Tokyo");
  onTestFinished(() => void vi.unstubAllEnvs());

  expect(expiry({ expiresAt: "2027-01-01T09:00:00" }, { timeZone: "local" })).toBe(NOW_MS);
});

test.each([
  [
    { expiresAt: "03.04.2027" },
    'neither a date such as 2027-01-31T00:00:00Z nor a Unix time, received "03.04',
  ],
  [{ expiresAt: "03/04/2027" }, "neither a date"],
  [{ expiresAt: "room 12" }, "neither a date"],
  [{ expiry: 3600 }, "neither a date"],
  [{ expiresAt: "2027-02-30" }, "does not exist"],
  [{ expiresAt: "2027-01-01T25:00Z" }, "does not exist"],
  [{ expiresAt: "1 Okt 2027" }, "does not exist"],
  [{ expiresAt: "2027-01-01T09:00:00" }, "--time-zone"],
  [{ expiresAt: 0 }, "write null"],
  [{ expiresAt: 20270101 }, "not clearly Unix seconds or milliseconds"],
  [{ expiresAt: 253402300799 }, "not clearly Unix seconds or milliseconds"],
  [{ expiresAt: NOW_MS * 1_000 }, "not clearly Unix seconds or milliseconds"],
  [{ ttl: 30 }, "--ttl-unit"],
  [{ ttl: 0 }, "not a positive duration"],
  [{ ttl_seconds: NOW_MS / 1_000 }, "a Unix time"],
  [{ ttl: "1h", expires_at: NOW_MS }, "keep one"],
  [{ maxAge: 30 }, '"maxAge" is not understood'],
])("%j is refused with the reason", (fields, reason) => {
  expect(() => expiry(fields)).toThrow(reason);
});

test("an instant that looks like a duration gets a note", () => {
  const onNote = vi.fn();

  expiry({ expiresAt: 3600 }, { onNote });

  expect(onNote).toHaveBeenCalledWith(expect.stringContaining('"ttl" takes a duration'));
});
