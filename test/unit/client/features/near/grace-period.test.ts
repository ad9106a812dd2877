// Which entries of the near cache `getOrSet` may use in an outage, on virtual time.

import { beforeEach, expect, test } from "vitest";
import { ChangeLogCursors } from "../../../../../src/client/features/near/change-log-cursors.ts";
import { NearCache } from "../../../../../src/client/features/near/near-cache.ts";
import { withMetadata } from "../../../../../src/core/shared/entry-metadata.ts";
import { TEST_HASHES } from "../../../../support/contract/store-contract.ts";

const [STALE_MS, GRACE_MS] = [50, 1_000];
const VALUE = { format: 2, value: Uint8Array.of(1), version: 1, expiresAt: 0 } as const;

let nowMs: number;
let changes: ChangeLogCursors;
let near: NearCache;

beforeEach(() => {
  nowMs = 1;
  changes = new ChangeLogCursors();
  near = new NearCache(
    { bytesMax: 10_000, staleMs: STALE_MS, graceMs: GRACE_MS },
    TEST_HASHES.hash32,
    () => nowMs,
    {
      changes,
      firstOf: () => "node",
      untilMs: (wallMs) => wallMs,
    },
  );
  changes.follow("node");
});

function poll(status: "lost" | "current", atMs: number): void {
  changes.told(
    "node",
    { kind: "followed", id: 0, term: 1, next: 0, status, ageMs: 0, changed: [] },
    atMs,
    atMs,
  );
  nowMs = atMs + 1;
}

function read(key: string, version = 1): void {
  const reply = { kind: "got", id: 0, found: true, ...VALUE, version } as const;
  near.reading(key, { want: "entry" }, { settle: () => {} }).settle(reply, "node");
}

test("inGrace returns an entry for graceMs after the last poll that confirmed it", () => {
  poll("lost", 1);
  read("key");
  poll("current", 5_000);

  nowMs = 5_000 + GRACE_MS - 1;
  expect([near.get("key"), near.inGrace("key")]).toMatchObject([undefined, { version: 1 }]);
  nowMs++;
  expect(near.inGrace("key")).toBeUndefined();
});

test("inGrace returns no entry that lapsed while its node answered, because polls had lost its changes", () => {
  poll("lost", 1);
  read("read");
  near.loading("loaded")(VALUE);
  poll("lost", 10);

  poll("current", STALE_MS);
  expect([near.inGrace("read"), near.inGrace("loaded")]).not.toContain(undefined);
  poll("current", 2 * STALE_MS);
  expect([near.inGrace("read"), near.inGrace("loaded")]).toEqual([undefined, undefined]);
});

test("a read replaces a loaded value of a higher version, which get never returns", () => {
  near.loading("key")({ ...VALUE, version: 9 });
  nowMs++;
  expect(near.get("key")).toBeUndefined();

  read("key", 2);

  expect([near.get("key"), near.inGrace("key")]).toMatchObject([{ version: 2 }, { version: 2 }]);
});

test.each([
  ["overwrite", "key"],
  ["clear", "k"],
  ["invalidate", ""],
] as const)("inGrace returns no entry once the client has begun to %s it", (access, key) => {
  const value = withMetadata(VALUE.value, VALUE.format, {
    staleMs: 0,
    loadMs: 0,
    tags: [{ hash: 7, text: Uint8Array.of(7) }],
  });
  near.loading("key")({ ...VALUE, format: 0, value });
  near.loading("other")(VALUE);

  near.changing({ access, key, tags: [7] });

  expect([near.inGrace("key"), near.inGrace("other")]).toMatchObject([undefined, { version: 1 }]);
});

test("inGrace returns no value whose load began before the client's own write", () => {
  const keep = near.loading("key");
  nowMs++;
  near.changing({ access: "overwrite", key: "key", tags: [] });

  keep(VALUE);

  expect(near.inGrace("key")).toBeUndefined();
});

test("inGrace returns no entry after its expiry", () => {
  near.loading("key")({ ...VALUE, expiresAt: 100 });

  nowMs = 99;
  expect(near.inGrace("key")).toBeDefined();
  nowMs = 100;
  expect(near.inGrace("key")).toBeUndefined();
});

test("inGrace returns an entry that get has found too old", () => {
  read("key");
  nowMs += STALE_MS;

  expect([near.get("key"), near.inGrace("key")]).toMatchObject([undefined, { version: 1 }]);
});
