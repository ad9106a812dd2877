// The bound on what `cmsgpack.pack` and `struct.pack` write outside Lua's memory. It is tested without
// a node, where a busy machine could reach a script's time limit first.

import { expect, test } from "vitest";
import { ByteWriter } from "../../src/redis/scripts/byte-writer.ts";
import { SCRIPT_BYTES_MAX } from "../../src/redis/scripts/limits.ts";
import { LuaBroken } from "../../src/redis/scripts/lua-stack.ts";

test("ByteWriter holds as much as a script may use, and no byte more", () => {
  const writer = new ByteWriter();

  writer.chars("x".repeat(SCRIPT_BYTES_MAX));

  expect(() => writer.byte(0)).toThrow(LuaBroken);
  expect(writer.length).toBe(SCRIPT_BYTES_MAX);
});
