import { expect, test } from "vitest";
import { Prng } from "../../../src/base/hashing/prng.ts";
import { drawOperations, parseMix, shareOf } from "../../../src/benchmarks/load/mix.ts";

test.each(["get:3,set:1", "get:0.75 set:.25", " set: 25%, get: 75%,", "get:3,delete:0,set:1"])(
  "parseMix reads %j as three gets to one set",
  (text) => {
    const mix = parseMix(text);

    expect(Object.keys(mix).sort()).toEqual(["get", "set"]);
    expect(shareOf(mix, "get")).toBe(0.75);
  },
);

test.each([
  ["", "needs a weight above 0"],
  ["get:0", "needs a weight above 0"],
  ["get", "must be a list"],
  ["get:-1", "must be a list"],
  ["get:0,5,set:0,5", "must be a list"],
  ["incr:1", "takes the operations"],
  ["get:1,get:2", "names get twice"],
])("parseMix refuses %j with the cause", (text, cause) => {
  expect(() => parseMix(text)).toThrow(`--mix ${cause}`);
});

test("drawOperations draws each operation by its weight when the weights do not add up to 100", () => {
  const drawn = Array.from({ length: 100_000 }, drawOperations({ get: 13, delete: 5, add: 2 }, new Prng(1)));

  for (const [operation, share] of Object.entries({ get: 0.65, delete: 0.25, add: 0.1 }))
    expect(drawn.filter((each) => each === operation).length / drawn.length).toBeCloseTo(share);
});
