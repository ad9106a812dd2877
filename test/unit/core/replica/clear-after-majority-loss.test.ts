import { describe, expect, test } from "vitest";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import {
  forgettingVersion,
  mayBeHeldUnseen,
} from "../../../../src/core/replica/clear-after-majority-loss.ts";
import { asPinned, LOCK_KEPT_MS, withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { WALL_MS } from "../fixture.ts";

const LEASE_MS = 10_000;
const ttlMs = LEASE_MS + LOCK_KEPT_MS;
const bytes = new Uint8Array(4);
const exempt = withMetadata(bytes, 2, { staleMs: 0, loadMs: 0, tags: [], isEvictionExempt: true });
const plain = { format: 2, value: bytes } as const;
const lock = { ...asPinned(plain), value: exempt, ttlMs };
const forgotten = forgettingVersion(WALL_MS);

describe("a slot that was cleared after the loss of a majority", () => {
  test("grants a lock only after one lease", () => {
    expect(mayBeHeldUnseen(forgotten, lock, WALL_MS + LEASE_MS - 1)).toBe(true);
    expect(mayBeHeldUnseen(forgotten, lock, WALL_MS + LEASE_MS)).toBe(false);
  });

  test.each([
    ["a plain value", plain],
    ["a pinned value", asPinned(plain)],
  ])("accepts %s at once", (_name, value) => {
    expect(mayBeHeldUnseen(forgotten, { ...value, ttlMs }, WALL_MS)).toBe(false);
  });

  test("differs from a cleared slot, which grants a lock at once", () => {
    expect(mayBeHeldUnseen(stampOf(WALL_MS), lock, WALL_MS)).toBe(false);
  });
});
