import { describe, expect, test } from "vitest";
import type { JournalEntry } from "../../../../src/dashboard/node-and-cluster-reports.ts";
import { MergedEvents } from "../../../../src/server/dashboard/merged-events.ts";

const journalOf = (id: string, journal: readonly JournalEntry[]) => ({ id, journal });
const dead = (atMs: number): JournalEntry => ({ atMs, member: "n3", what: "is dead", degree: "news" });
const moved = (atMs: number): JournalEntry => ({ ...dead(atMs), what: "has weight 2" });

describe("MergedEvents", () => {
  test("makes one line of what several nodes saw at about the same time", () => {
    const merged = new MergedEvents();

    merged.add([journalOf("n1", [moved(2_000), moved(90_000)]), journalOf("n2", [moved(1_500)])]);

    expect(merged.events.map(({ atMs, by }) => [atMs, by])).toEqual([
      [90_000, ["n1"]],
      [1_500, ["n2", "n1"]],
    ]);
  });

  test("keeps a second death that follows the first within seconds", () => {
    const merged = new MergedEvents();
    const joined = (atMs: number) => ({ ...dead(atMs), what: "joined the ring", degree: "good" }) as const;
    const [n1, n2] = [
      [dead(1_000), joined(3_000), dead(5_000)],
      [dead(1_100), joined(2_900), dead(5_100)],
    ];

    merged.add([journalOf("n1", n1), journalOf("n2", n2)]);

    expect(merged.events.map(({ atMs, by }) => [atMs, by.length])).toEqual([
      [5_000, 2],
      [2_900, 2],
      [1_000, 2],
    ]);
  });

  test("keeps two deaths apart that different nodes saw, if the member was alive between them", () => {
    const merged = new MergedEvents();
    const alive = { ...dead(3_000), what: "is alive", degree: "good" } as const;
    merged.add([journalOf("n1", [dead(1_000), alive])]);

    merged.add([journalOf("n2", [dead(5_000)])]);

    expect(merged.events.map(({ what }) => what)).toEqual(["is dead", "is alive", "is dead"]);
  });

  test("names the reporting node in an event about that node itself", () => {
    const merged = new MergedEvents();

    merged.add([journalOf("n1", [{ atMs: 1, member: "", what: "started", degree: "news" }])]);

    expect(merged.events).toMatchObject([{ member: "n1", what: "started" }]);
  });

  test.each([
    ["n1", 4_000],
    ["n1", 50_000],
    ["n4", 50_000],
  ])("lists a death once when %s starts and learns of it at %i ms", (id, atMs) => {
    const merged = new MergedEvents();
    merged.add([journalOf("n1", [dead(1_000)]), journalOf("n2", [dead(1_100)])]);

    merged.add([journalOf(id, [dead(atMs)])]);

    expect(merged.events).toMatchObject([{ atMs: 1_000 }]);
  });

  test("finds nothing new when a node repeats its journal", () => {
    const merged = new MergedEvents();
    merged.add([journalOf("n2", [moved(1)])]);

    expect(merged.add([journalOf("n2", [moved(1)])])).toBe(false);
    expect(merged.events).toHaveLength(1);
  });
});
