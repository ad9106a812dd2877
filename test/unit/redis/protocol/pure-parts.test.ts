// Tests the pure helpers of the Redis protocol: glob patterns, numbers, reply encoding and the command table.

import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { COMMANDS, fitsArity, keyIndexes } from "../../../../src/redis/protocol/command-table.ts";
import { globPrefix, matchesGlob } from "../../../../src/redis/protocol/glob.ts";
import {
  addDecimals,
  type Decimal,
  formatDecimal,
  parseDecimal,
  parseInt64,
} from "../../../../src/redis/protocol/numbers.ts";
import {
  ErrorReply,
  ManyReplies,
  MapReply,
  NULL_ARRAY,
  OK,
  PushReply,
  type Reply,
  ReplyWriter,
  SetReply,
  VerbatimReply,
} from "../../../../src/redis/protocol/reply.ts";

/** Fakes a request with `length` arguments, all of them "1". */
const argumentsOf = (length: number) => ({ length, text: () => "1" });

describe("matchesGlob", () => {
  test.each([
    ["*", "", true],
    ["h?llo", "hello", true],
    ["h?llo", "hllo", false],
    ["h*llo", "heeello", true],
    ["h[ae]llo", "hallo", true],
    ["h[^e]llo", "hello", false],
    ["h[a-c]llo", "hbllo", true],
    ["h[c-a]llo", "hbllo", true],
    ["\\*", "*", true],
    ["\\*", "x", false],
    ["[\\]]", "]", true],
    ["a*b*c", "axxbxxc", true],
    ["a*b*c", "axxcxxb", false],
    ["", "", true],
    ["", "a", false],
    ["[abc", "b", true],
    ["a\\", "a\\", true],
  ])("matches %j against %j: %s", (pattern, text, isMatch) => {
    expect(matchesGlob(pattern, text)).toBe(isMatch);
  });

  test("returns within a second for patterns that invite backtracking", () => {
    const startMs = performance.now();

    expect(matchesGlob(`${"a*".repeat(5_000)}b`, "a".repeat(5_000))).toBe(false);
    // This match would take 20 s if the character class were scanned again for each input character.
    expect(matchesGlob(`*[${"a".repeat(100_000)}]z`, "q".repeat(30_000))).toBe(false);
    expect(performance.now() - startMs).toBeLessThan(1_000);
  });

  test("matches nothing that does not begin with the prefix", () => {
    fc.assert(
      fc.property(
        fc.string({ unit: fc.constantFrom("a", "b", "*", "?", "[", "]", "\\") }),
        fc.stringMatching(/^[ab]{0,6}$/),
        (pattern, text) => {
          if (matchesGlob(pattern, text)) expect(text.startsWith(globPrefix(pattern))).toBe(true);
        },
      ),
    );
  });
});

describe("numbers", () => {
  test.each([
    ["0", 0n],
    ["-1", -1n],
    ["9223372036854775807", 9223372036854775807n],
    ["9223372036854775808", undefined],
    ["01", undefined],
    ["+1", undefined],
    [" 1", undefined],
    ["-0", undefined],
    ["", undefined],
    ["1e3", undefined],
  ])("parseInt64 reads %j as %s", (text, value) => {
    expect(parseInt64(text)).toBe(value);
  });

  test.each([
    ["0.1", "0.2", "0.3"],
    ["3.0e3", "200", "3200"],
    ["1.5", "-1.5", "0"],
    ["-1", "0.5", "-0.5"],
    ["0.024390243902439025", "0", "0.02439024390243902"],
    ["17179869184", "1.5", "17179869185.5"],
  ])("adds %s and %s to %s", (a, b, sum) => {
    expect(formatDecimal(addDecimals(parseDecimal(a) as Decimal, parseDecimal(b) as Decimal))).toBe(sum);
  });

  test.each(["", "abc", "1.2.3", "1 ", "0x10", "nan", ".", "1e"])("parseDecimal refuses %j", (text) => {
    expect(parseDecimal(text)).toBeUndefined();
  });
});

describe("ReplyWriter", () => {
  const bytesOf = (reply: Reply, protocol: 2 | 3): string => {
    const writer = new ReplyWriter();
    writer.write(reply, protocol);
    return writer.take().toString();
  };

  test.each<[string, Reply, string, string]>([
    ["OK", OK, "+OK\r\n", "+OK\r\n"],
    ["an integer", -5, ":-5\r\n", ":-5\r\n"],
    ["a large integer", 2n ** 63n - 1n, ":9223372036854775807\r\n", ":9223372036854775807\r\n"],
    ["text", "grüß", "$6\r\ngrüß\r\n", "$6\r\ngrüß\r\n"],
    ["nothing", null, "$-1\r\n", "_\r\n"],
    ["no array", NULL_ARRAY, "*-1\r\n", "_\r\n"],
    ["an array", [1, ["a"]], "*2\r\n:1\r\n*1\r\n$1\r\na\r\n", "*2\r\n:1\r\n*1\r\n$1\r\na\r\n"],
    ["a map", new MapReply(["a", 1]), "*2\r\n$1\r\na\r\n:1\r\n", "%1\r\n$1\r\na\r\n:1\r\n"],
    ["a set", new SetReply([1]), "*1\r\n:1\r\n", "~1\r\n:1\r\n"],
    ["a push", new PushReply([1]), "*1\r\n:1\r\n", ">1\r\n:1\r\n"],
    ["several", new ManyReplies([1, 2]), ":1\r\n:2\r\n", ":1\r\n:2\r\n"],
    ["text for people", new VerbatimReply("a"), "$1\r\na\r\n", "=5\r\ntxt:a\r\n"],
    ["an error with line ends", new ErrorReply("ERR a\r\nb"), "-ERR a  b\r\n", "-ERR a  b\r\n"],
  ])("writes %s", (_name, reply, resp2, resp3) => {
    expect(bytesOf(reply, 2)).toBe(resp2);
    expect(bytesOf(reply, 3)).toBe(resp3);
  });

  test("takeParts returns large replies in order, in little more memory than they take", () => {
    const writer = new ReplyWriter();
    const values = ["a", "b", "c"].map((letter) => letter.repeat(500_000));
    for (const value of values) writer.write(Buffer.from(value), 2);
    const { length } = writer;

    const parts = writer.takeParts();

    expect(Buffer.concat(parts).toString()).toBe(values.map((value) => `$500000\r\n${value}\r\n`).join(""));
    expect([length, writer.length]).toEqual([1_500_033, 0]);
    expect(parts.reduce((sum, { buffer }) => sum + buffer.byteLength, 0)).toBeLessThan(1_501_000);
  });

  test("hands out what later replies do not change", () => {
    const writer = new ReplyWriter();
    writer.write("first", 2);
    const first = writer.take();
    for (let index = 0; index < 5_000; index++) writer.write("x".repeat(index % 60), 2);

    expect(first.toString()).toBe("$5\r\nfirst\r\n");
    expect(writer.length).toBeGreaterThan(100_000);
  });
});

describe("COMMANDS", () => {
  test("have names in lower case and keys within their arity", () => {
    for (const spec of COMMANDS.values()) {
      const count = Math.abs(spec.arity);
      expect(spec.name).toBe(spec.name.toLowerCase());
      expect(fitsArity(spec, count)).toBe(true);
      expect(fitsArity(spec, count - 1)).toBe(false);
      expect(fitsArity(spec, count + 1)).toBe(spec.arity < 0);
      for (const index of keyIndexes(spec, argumentsOf(count))) expect(index).toBeLessThan(count);
    }
  });

  test("find their keys", () => {
    const indexes = (name: string, count: number) => keyIndexes(COMMANDS.get(name)!, argumentsOf(count));

    expect(indexes("get", 2)).toEqual([1]);
    expect(indexes("mset", 7)).toEqual([1, 3, 5]);
    expect(indexes("del", 4)).toEqual([1, 2, 3]);
    expect(indexes("rename", 3)).toEqual([1, 2]);
    expect(indexes("ping", 1)).toEqual([]);
  });
});
