import { describe, expect, test } from "vitest";
import { OutputBufferLimit } from "../../../../src/io/flow-control/output-buffer-limit.ts";

class Reader {
  cutFor: string | undefined;

  terminate(reason: string): void {
    this.cutFor = reason;
  }
}

function make(count: number) {
  const clock = { nowMs: 0, wakes: 0 };
  const unread = new OutputBufferLimit(100, { nowMs: () => clock.nowMs, wake: () => void clock.wakes++ });
  const readers = Array.from({ length: count }, () => new Reader());
  const cut = () => readers.flatMap(({ cutFor }, index) => (cutFor === undefined ? [] : [index]));
  return { clock, unread, readers, cut };
}

describe("OutputBufferLimit", () => {
  test("isFull returns true above the limit, and false again after a client has read", () => {
    const { unread, readers } = make(2);

    unread.setBuffered(readers[0]!, 60);
    unread.setBuffered(readers[1]!, 40);
    expect(unread.isFull()).toBe(false);
    unread.setBuffered(readers[1]!, 41);
    expect(unread.isFull()).toBe(true);
    unread.setBuffered(readers[0]!, 0);

    expect(unread.isFull()).toBe(false);
  });

  test("isFull disconnects only the longest-stalled reader, after two seconds", () => {
    const { clock, unread, readers, cut } = make(3);
    for (const reader of readers) {
      unread.setBuffered(reader, 45);
      clock.nowMs += 100;
    }

    clock.nowMs = 1_999;
    expect([unread.isFull(), cut()]).toEqual([true, []]);
    clock.nowMs = 2_000;

    expect([unread.isFull(), cut()]).toEqual([false, [0]]);
    expect(readers[0]!.cutFor).toBe("slow reader");
  });

  test("isFull disconnects no reader within the limit, however long it stalls", () => {
    const { clock, unread, readers, cut } = make(2);
    for (const reader of readers) unread.setBuffered(reader, 50);

    clock.nowMs = 1_000_000;

    expect([unread.isFull(), cut()]).toEqual([false, []]);
  });

  test("wakes the waiting connections once a reader or a read has made room", () => {
    const { clock, unread, readers } = make(1);
    unread.setBuffered(readers[0]!, 200);
    unread.reserve(10);

    unread.setBuffered(readers[0]!, 90);
    expect(clock.wakes).toBe(0);
    unread.reserve(-10);
    unread.setBuffered(readers[0]!, 0);

    expect(clock.wakes).toBe(2);
  });

  test("isFull lets one more read start when the reservations have not changed for two seconds", () => {
    const { clock, unread } = make(0);
    unread.reserve(50);

    clock.nowMs = 1_999;
    expect(unread.isFull()).toBe(true);
    clock.nowMs = 2_000;
    expect(unread.isFull()).toBe(false);
    unread.reserve(1);

    expect(unread.isFull()).toBe(true);
  });

  test("counts only a shrinking buffer as a reader's progress", () => {
    const { clock, unread, readers, cut } = make(2);
    unread.setBuffered(readers[0]!, 60);
    unread.setBuffered(readers[1]!, 60);

    clock.nowMs = 1_500;
    unread.setBuffered(readers[0]!, 59);
    unread.setBuffered(readers[1]!, 61);
    clock.nowMs = 2_000;

    expect([unread.isFull(), cut()]).toEqual([false, [1]]);
  });
});
