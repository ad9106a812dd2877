import { describe, expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { DiscoverySchedule } from "../../../../src/core/membership/discovery-schedule.ts";
import type { DiscoveryResult, NodeIdentity } from "../../../../src/core/state-machine.ts";

const id = (name: string) => name as MemberId;

function contactsOf(...seeds: string[]): DiscoverySchedule {
  return new DiscoverySchedule({ seeds, healIntervalMs: 2_000 }, new Prng(3), 0);
}

function introductionOf(name: string, patch: Partial<NodeIdentity> = {}): NodeIdentity {
  return { id: id(name), generation: 1, address: `${name}:1`, clusterId: "", ...patch };
}

const sightOf = (at: string, ...names: string[]): DiscoveryResult => {
  return { at, met: names.map((name) => introductionOf(name)), isWhole: names.length > 0 };
};

/** Returns the start times of the discovery rounds, when each round takes 5 ms and finds no node. */
function looksUntil(contacts: DiscoverySchedule, untilMs: number, isAlone: boolean): number[] {
  const at: number[] = [];
  for (let nowMs = 0; nowMs < untilMs; nowMs++) {
    if (!contacts.beginsLook(nowMs)) continue;
    at.push(nowMs);
    nowMs += 5;
    contacts.looked([], isAlone, nowMs);
  }
  return at;
}

describe("DiscoverySchedule", () => {
  test("DiscoverySchedule starts a round at once, and backs off while rounds find nothing", () => {
    const at = looksUntil(contactsOf("a:1"), 1_200_000, true);
    const gaps = at.slice(1).map((atMs, index) => atMs - at[index]!);

    expect(at[0]).toBe(0);
    expect(Math.min(...gaps)).toBeGreaterThanOrEqual(250);
    expect(Math.max(...gaps)).toBeLessThanOrEqual(16_506);
    for (const [index, gap] of gaps.entries())
      expect(gap).toBeLessThanOrEqual(Math.max(281, at[index]! * 0.1376 + 7));
    expect(gaps.at(-1)).toBeGreaterThanOrEqual(15_000);
  });

  test("DiscoverySchedule backs off to one round a minute for missing seeds", () => {
    const at = looksUntil(contactsOf("a:1", "b:1"), 3_600_000, false);

    expect(at.length).toBeLessThan(100);
    expect(at.at(-1)! - at.at(-2)!).toBeGreaterThanOrEqual(60_000);
  });

  test("DiscoverySchedule does not back off while the only seed is missing", () => {
    const at = looksUntil(contactsOf("a:1"), 3_600_000, false);

    expect(at.at(-1)! - at.at(-2)!).toBeLessThan(2_500);
  });

  test("DiscoverySchedule runs one round at a time", () => {
    const contacts = contactsOf("a:1");

    expect([contacts.beginsLook(0), contacts.beginsLook(60_000)]).toEqual([true, false]);
    expect(contacts.lookDeadlineMs).toBe(Number.POSITIVE_INFINITY);
    contacts.looked([], true, 60_000);
    expect(contacts.lookDeadlineMs).toBeGreaterThan(60_000);
  });

  test("discoveryAddresses includes a node that made contact, until it is discovered or 30 s pass", () => {
    const contacts = contactsOf("a:1", "a:1", "b:1");
    contacts.called(introductionOf("k"), 0);

    expect(contacts.discoveryAddresses(29_999)).toEqual(["a:1", "b:1", "k:1"]);
    expect(contacts.discoveryAddresses(30_000)).toEqual(["a:1", "b:1"]);
    contacts.looked([sightOf("a:1", "k"), sightOf("b:1")], true, 10);
    expect(contacts.discoveryAddresses(20)).toEqual(["a:1", "b:1"]);
  });

  test("DiscoverySchedule starts a round at once when contacted by a new node or one with a cluster", () => {
    const contacts = contactsOf("a:1");
    contacts.beginsLook(0);
    contacts.looked([], true, 0);
    const isDue = (by: NodeIdentity) => {
      contacts.called(by, 10);
      const wasDue = contacts.beginsLook(10);
      if (wasDue) contacts.looked([], true, 10);
      return wasDue;
    };

    expect(isDue(introductionOf("k"))).toBe(true);
    expect(isDue(introductionOf("k"))).toBe(false);
    expect(isDue(introductionOf("k", { clusterId: "g" }))).toBe(true);
    expect(isDue(introductionOf("k", { clusterId: "g", generation: 2 }))).toBe(true);
  });

  test("missing returns every DNS name, and an IP address only while its member is away", () => {
    const contacts = contactsOf("a:1", "all:1", "127.0.0.2:1");
    const missing = (...live: string[]) => contacts.missing((who) => live.includes(who));

    contacts.looked([sightOf("all:1", "a", "b"), sightOf("127.0.0.2:1", "b")], false, 0);

    expect(missing("a", "a:1", "b")).toEqual(["all:1"]);
    expect(missing("a", "a:1")).toEqual(["all:1", "127.0.0.2:1"]);
  });

  test("DiscoverySchedule reports the awaited seeds after 2 s, then at doubling intervals up to a minute", () => {
    const contacts = contactsOf("a:1", "b:1");
    contacts.looked([sightOf("a:1", "a"), sightOf("b:1")], true, 0);

    const at = Array.from({ length: 200_000 }, (_, nowMs) => nowMs).filter(
      (nowMs) => contacts.waitingFor(nowMs)?.join() === "b:1",
    );

    expect(at).toEqual([2_000, 6_000, 14_000, 30_000, 62_000, 122_000, 182_000]);
  });

  test("healDue returns one dead member per interval, and eventually each of them", () => {
    const contacts = contactsOf();
    const tried = new Map<string, number>();
    for (let nowMs = 0; nowMs < 60_000; nowMs++) {
      const member = contacts.healDue([id("x"), id("y")], nowMs);
      if (member !== undefined) tried.set(member, (tried.get(member) ?? 0) + 1);
    }

    expect([...tried.keys()].sort()).toEqual(["x", "y"]);
    expect([...tried.values()].reduce((sum, count) => sum + count)).toBe(30);
  });
});
