import { describe, expect, test } from "vitest";
import {
  areRivals,
  familyOf,
  foundedMsOf,
  isSameSplit,
  restartedId,
  successorId,
} from "../../../../src/base/connection/cluster-id.ts";

const ORIGINAL = "aaaaaaaa11111111";
const CHILD = successorId("bbbbbbbb22222222", ORIGINAL, 1_000);
const GRANDCHILD = successorId("cccccccc33333333", CHILD, 2_000);

describe("cluster IDs", () => {
  test("a successor names only its direct parent, and has a new family, so old snapshots are not loaded", () => {
    expect([isSameSplit(GRANDCHILD, CHILD), isSameSplit(GRANDCHILD, ORIGINAL)]).toEqual([true, false]);
    expect(familyOf(CHILD)).not.toBe(familyOf(ORIGINAL));
  });

  test("unrelated clusters are not rivals, nor is a cluster that was restarted from snapshots", () => {
    expect(areRivals(CHILD, "dddddddd44444444")).toBe(false);
    expect(areRivals(ORIGINAL, restartedId(ORIGINAL, "dddddddd44444444"))).toBe(false);
  });

  test("a restart keeps the family and the rank", () => {
    const restarted = restartedId(CHILD, "dddddddd44444444");

    expect([familyOf(restarted), foundedMsOf(restarted)]).toEqual([familyOf(CHILD), 1_000]);
    expect(restarted).not.toBe(CHILD);
  });
});
