import { expect, test } from "vitest";
import { asciiBytes, asciiText } from "../../../../src/base/text/ascii.ts";

test("ASCII text becomes one byte for each character, and comes back", () => {
  const text = "-12.5e+30 \0tx:node~1";

  expect(asciiBytes(text)).toEqual(new TextEncoder().encode(text));
  expect(asciiText(asciiBytes(text))).toBe(text);
  expect(asciiText(new Uint8Array(0))).toBe("");
});
