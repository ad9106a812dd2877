// The frame writer reuses the memory of large frames that were sent. No frame in use may be overwritten.

import { expect, test } from "vitest";
import { PackedWriter } from "../../../src/wire/column-packing.ts";

test("PackedWriter keeps a frame intact when later frames are released", () => {
  const writer = new PackedWriter();
  const write = (size: number, byte: number) => {
    writer.begin();
    writer.raw(new Uint8Array(size).fill(byte));
    return writer.finish();
  };
  writer.release(write(100_000, 1));
  write(63_000, 2);

  const kept = write(100, 3);
  writer.release(write(70_000, 4));
  write(100_000, 5);

  expect(kept).toEqual(new Uint8Array(100).fill(3));
});
