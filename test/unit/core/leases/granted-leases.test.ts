import { beforeAll, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId, RingId } from "../../../../src/base/ids.ts";
import { GrantedLeases } from "../../../../src/core/leases/granted-leases.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { at, entry, makeFixture, version } from "../fixture.ts";
import { setTo, Trio } from "../trio.ts";

const B = "b" as MemberId;

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Coordinator a and replica c, which have just granted leases to b, the first replica of `key`. */
function granting() {
  const trio = new Trio(hashes);
  const asks = (ringId: RingId = trio.a.ring.id): boolean =>
    trio.a.grants.maybeGrant(B, { kind: "leasePing", sentMs: 0, ringId }, trio.now) !== undefined;
  expect(asks()).toBe(true);
  trio.node("c").grants.maybeGrant(B, { kind: "leasePing", sentMs: 0, ringId: trio.a.ring.id }, trio.now);
  return { trio, asks, key: trio.keyOf("b") };
}

/** Returns how long the reply takes. */
function waitFor(trio: Trio, id: number): number {
  const sinceMs = trio.now.monoMs;
  while (trio.reply(id) === undefined) trio.run(5);
  expect(trio.reply(id)?.kind).not.toBe("failed");
  return trio.now.monoMs - sinceMs;
}

test.each(["set", "clear"])("%s waits out the lease of a silent first replica, but only once", (call) => {
  const { trio, asks, key } = granting();
  const write = () => (call === "set" ? trio.write(key, setTo("v")) : trio.clear(key));
  trio.lost.add("b");

  expect(waitFor(trio, write())).toSatisfy((ms: number) => ms >= 400 && ms < 450);
  expect(asks()).toBe(false);
  expect(waitFor(trio, write())).toBeLessThan(100);
});

test("set stops waiting when the first replica's port refuses connections", () => {
  const { trio, key } = granting();
  trio.lose("b");
  const id = trio.write(key, setTo("v"));

  trio.a.grants.refused(B);

  expect(waitFor(trio, id)).toBe(5);
});

test("a retry that a majority has applied waits out the lease of an unreachable first replica", () => {
  const { trio, key } = granting();
  const operation = { opClient: 7, opSeq: 99 };
  for (const member of ["a", "c"]) trio.put(member, entry({ key, version: version(900), ...operation }));
  trio.lose("b");

  const id = trio.write(key, setTo("v"), { ...operation, attempt: 2, begunAt: 900 });

  expect(waitFor(trio, id)).toBeGreaterThanOrEqual(400);
});

test("maybeGrant withholds a revoked lease until the member has its hints", () => {
  const { trio, asks, key } = granting();
  trio.lose("b");
  waitFor(trio, trio.write(key, setTo("v")));
  trio.a.usable.add("b");
  trio.run(5_000);
  expect(asks()).toBe(false);

  trio.a.hints.replay(trio.now);
  trio.deliver();

  expect(asks()).toBe(true);
});

test("maybeGrant withholds a revoked lease while an acknowledged write is in flight to the member", () => {
  const { trio, asks, key } = granting();
  trio.held.add("b");
  // A large value gets more time before it is hinted.
  waitFor(trio, trio.write(key, setTo("v".repeat(999_000))));
  trio.a.grants.revoke(B, 0, at(0));
  expect(asks()).toBe(false);

  trio.release("b");

  expect(asks()).toBe(true);
});

test("maybeGrant withholds the lease of a member with another ring", () => {
  expect(granting().asks("0123456789abcdef" as RingId)).toBe(false);
});

function standalone(startedMs = Number.NEGATIVE_INFINITY) {
  const fixture = makeFixture(hashes);
  const member = { tripMs: 0, confirmedSeq: 0 };
  const grants = new GrantedLeases({
    ...{ ...fixture, startedMs, generation: () => 1, isRefusing: () => false, tripMs: () => member.tripMs },
    invalidationSync: { hasConfirmed: (_, seq) => member.confirmedSeq >= seq, sendUnconfirmed: () => {} },
  });
  const asks = (ms: number): boolean =>
    grants.maybeGrant(B, { kind: "leasePing", sentMs: 0, ringId: fixture.ring.id }, at(ms)) !== undefined;
  return { ...fixture, grants, member, asks };
}

test("maybeGrant withholds a revoked lease for as long as the member is slow", () => {
  const { grants, member, asks } = standalone();
  grants.revoke(B, 60, at(0));

  member.tripMs = 200;
  expect(asks(60_000)).toBe(false);
  member.tripMs = 1;

  expect(asks(60_250)).toBe(true);
});

test("maybeGrant withholds a revoked lease longer after each relapse, and briefly again after a calm", () => {
  const { grants, asks } = standalone();
  let nowMs = 0;

  const revokedMs = [0, 100, 4_000, 100, 5_000].map((calmMs) => {
    nowMs += calmMs;
    const sinceMs = nowMs;
    grants.revoke(B, 60, at(nowMs));
    while (!asks(nowMs)) nowMs++;
    return nowMs - sinceMs;
  });

  expect(revokedMs).toEqual([125, 500, 2_000, 2_000, 125]);
});

test("revokeForRemoval reports the rest of a lease until the member has confirmed the invalidation", () => {
  const { grants, store, member, asks } = standalone();
  asks(0);
  store.invalidate({ tags: [[7, version(0)]], prefixes: [], taggedVersion: 0 });
  const revoke = (ms: number): number => grants.revokeForRemoval({ members: [B], slots: [] }, at(ms));

  expect(revoke(100)).toBe(300);
  member.confirmedSeq = store.invalidations.seq;

  expect(revoke(110)).toBe(0);
});

test("revoke assumes a lease from the previous process after a start", () => {
  expect(standalone(1_000).grants.revoke(B, 0, at(1_100))).toBe(1_400);
});

test.each([
  { ends: "its lease has run out", ms: 400, isReported: false },
  { ends: "it has reported the new ring", ms: 20, isReported: true },
])("isHeldByFormer is true for a former first replica until $ends", ({ ms, isReported }) => {
  const { grants, ring, asks } = standalone();
  const members = ["a", "b"].map((id) => ({ id: id as MemberId, weight: id === "b" ? 4 : 1, zone: "" }));
  const previous = Ring.build(members, ringParameters(3), hashes);
  const slot = previous.ownedSlots(B).find((each) => ring.ownerOf(each) !== B) ?? slotOfKey("");
  asks(0);
  grants.ringChanged(ring, previous);
  expect(grants.isHeldByFormer(slot, at(10))).toBe(true);

  if (isReported) grants.noteRing(B, ring.id, at(ms));

  expect(grants.isHeldByFormer(slot, at(ms))).toBe(false);
});
