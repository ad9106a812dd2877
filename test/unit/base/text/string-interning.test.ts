import { expect, test } from "vitest";
import { interned } from "../../../../src/base/text/string-interning.ts";

test.each(["node-1", "10.0.0.1:7400", "", "7", "007", "1e3", "-0", "__proto__", "constructor"])(
  "interned leaves the name %j as it is",
  (name) => {
    expect(interned(name)).toBe(name);
  },
);
