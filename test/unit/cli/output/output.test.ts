import { describe, expect, test } from "vitest";
import { valueText } from "../../../../src/cli/output/output.ts";

describe("valueText", () => {
  test("shows an object that looks like a Buffer's JSON as it is", () => {
    expect(valueText({ type: "Buffer", data: ["x"] })).toBe('{"type":"Buffer","data":["x"]}');
    expect(valueText({ bytes: Buffer.from("x") })).toBe('{"bytes":{"base64":"eA=="}}');
  });

  test("shows an error with its name, message, cause and properties, and a RegExp as its source", () => {
    const error = Object.assign(new TypeError("bad", { cause: new Error("why") }), { code: "E1" });

    expect(JSON.parse(valueText([error, /a+/i]))).toEqual([
      { name: "TypeError", message: "bad", code: "E1", cause: { name: "Error", message: "why" } },
      "/a+/i",
    ]);
  });

  test("shows the bytes of an ArrayBuffer and a DataView", () => {
    const { buffer } = Uint8Array.of(0, 120);

    expect(valueText([buffer, new DataView(buffer, 1)])).toBe('[{"base64":"AHg="},{"base64":"eA=="}]');
  });

  test.each([Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY])(
    "does not show %s as null, which is another value",
    (value) => {
      expect(valueText(value)).toBe(String(value));
    },
  );
});
