// Tests the limit on what `cmsgpack.pack` and `struct.pack` allocate outside Lua's memory. The test uses no
// node, because on a busy machine a node's script time limit could trigger first.

import { expect, test } from "vitest";
import { SCRIPT_BYTES_MAX } from "../../../../../src/redis/scripts/limits.ts";
import { ByteWriter } from "../../../../../src/redis/scripts/lua/byte-writer.ts";
import { LuaBroken } from "../../../../../src/redis/scripts/lua/lua-stack.ts";

test("ByteWriter holds as much as a script may use, and no byte more", () => {
  const writer = new ByteWriter();

  writer.chars("x".repeat(SCRIPT_BYTES_MAX));

  expect(() => writer.byte(0)).toThrow(LuaBroken);
  expect(writer.length).toBe(SCRIPT_BYTES_MAX);
});
