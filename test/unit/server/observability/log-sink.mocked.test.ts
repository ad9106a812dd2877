// Tests the writer of log lines, against a fake file that accepts only as many bytes as the test allows.

import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { LogSink } from "../../../../src/server/observability/log-sink.ts";

vi.mock("../../../../src/io/time/real-timers.ts", () => import("../../../support/global-timers.ts"));

/** A fake file that accepts a limited number of bytes, and then throws as a full pipe or disk does. */
class LimitedFile {
  text = "";
  room = Number.POSITIVE_INFINITY;

  readonly write = (bytes: Uint8Array): number => {
    if (this.room === 0) throw Object.assign(new Error("no"), { code: "EAGAIN" });
    const taken = Buffer.from(bytes.subarray(0, this.room));
    this.room -= taken.length;
    this.text += taken.toString();
    return taken.length;
  };
}

function newSink() {
  const file = new LimitedFile();
  const sink: LogSink = new LogSink(file.write, (lines) => sink.write(`${lines} missing\n`));
  return { file, sink };
}

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

describe("LogSink", () => {
  test("writes each line at once", () => {
    const { file, sink } = newSink();

    sink.write("one\n");

    expect(file.text).toBe("one\n");
  });

  test("keeps lines complete and in order after partial writes", () => {
    const { file, sink } = newSink();
    file.room = 6;
    for (const line of ["one\n", "two\n", "three\n"]) sink.write(line);
    expect(file.text).toBe("one\ntw");

    file.room = 3;
    sink.write("four\n");
    file.room = 100;
    sink.write("five\n");

    expect(file.text).toBe("one\ntwo\nthree\nfour\nfive\n");
  });

  test("retries a blocked line within a second, even without new lines", () => {
    const { file, sink } = newSink();
    file.room = 0;
    sink.write("last\n");
    vi.advanceTimersByTime(3_000);

    file.room = 100;
    vi.advanceTimersByTime(1_000);

    expect(file.text).toBe("last\n");
    expect(vi.getTimerCount()).toBe(0);
  });

  test("drops lines beyond its buffer, and reports their number at the gap", () => {
    const { file, sink } = newSink();
    const line = `${"x".repeat(1023)}\n`;
    file.room = 0;
    for (let count = 0; count < 100; count++) sink.write(line);

    file.room = Number.POSITIVE_INFINITY;
    sink.write("next\n");

    expect(file.text).toBe(`${line.repeat(64)}36 missing\nnext\n`);
  });

  test("reports dropped lines even when no further line is written", () => {
    const { file, sink } = newSink();
    file.room = 0;
    for (let count = 0; count < 3; count++) sink.write("x".repeat(60_000));

    file.room = Number.POSITIVE_INFINITY;
    vi.advanceTimersByTime(1_000);

    expect(file.text.slice(60_000)).toBe("2 missing\n");
  });

  test("writes a line that is longer than its buffer", () => {
    const { file, sink } = newSink();

    sink.write("x".repeat(100_000));

    expect(file.text).toHaveLength(100_000);
  });
});
