import { describe, expect, test } from "vitest";
import { PartialFrameLimit } from "../../../../src/io/flow-control/partial-frame-limit.ts";

const KIB = 1024;

class Writer {
  unfinished = { bytes: 0, since: 0 };
  cutFor: string | undefined;

  terminate(reason: string): void {
    this.cutFor = reason;
  }
}

function make(...kibibytes: readonly number[]) {
  const input = new PartialFrameLimit(100 * KIB);
  const writers = kibibytes.map((count) => {
    const writer = new Writer();
    writer.unfinished = { bytes: count * KIB, since: 0 };
    return writer;
  });
  const look = (nowMs: number): readonly number[] => {
    const there = writers.filter(({ cutFor }) => cutFor === undefined);
    input.poll(there, nowMs);
    return writers.flatMap(({ cutFor }, index) => (cutFor === "slow writer" ? [index] : []));
  };
  return { writers, look };
}

describe("PartialFrameLimit", () => {
  test("disconnects no writer within the limit, however long a frame takes", () => {
    const { look } = make(60, 40);

    expect(look(0)).toEqual([]);
    expect(look(60_000)).toEqual([]);
  });

  test("disconnects the writers of the oldest frames after a second, until the rest fit the limit", () => {
    const { writers, look } = make(0, 50, 60);
    expect(look(0)).toEqual([]);
    writers[0]!.unfinished = { bytes: 90 * KIB, since: 0 };

    expect(look(500)).toEqual([]);
    expect(look(999)).toEqual([]);
    // The two oldest frames (50 and 60 KiB) are cut. Cutting one would leave 150 KiB, over the limit of 100.
    expect(look(1_000)).toEqual([1, 2]);
    expect(look(9_000)).toEqual([1, 2]);
  });

  test("restarts a writer's time with each new frame", () => {
    const { writers, look } = make(200);
    look(0);
    writers[0]!.unfinished = { bytes: 200 * KIB, since: 7 };

    expect(look(1_000)).toEqual([]);
    expect(look(2_000)).toEqual([0]);
  });
});
