import { describe, expect, test } from "vitest";
import { isMemberId } from "../../../src/base/ids.ts";
import { nameByAddress } from "../../../src/server/node-name.ts";

const LOOPBACK = { host: "127.0.0.1", port: 7400 };

describe("nameByAddress", () => {
  test.each([
    [LOOPBACK, undefined, "node-127.0.0.1-7400"],
    [{ host: "0.0.0.0", port: 7400 }, { host: "Cache-1.Example", port: 0 }, "node-cache-1.example-7400"],
    [{ host: "::1", port: 7401 }, undefined, "node---1-7401"],
  ])(
    "derives the name from the listen address %j and the advertised address %j",
    (listen, advertise, name) => {
      expect(nameByAddress(listen, advertise)).toBe(name);
    },
  );

  test("returns a valid, stable name for an overlong address", () => {
    const address = { host: "a".repeat(200), port: 7400 };
    const name = nameByAddress(LOOPBACK, address);

    expect(isMemberId(name)).toBe(true);
    expect(nameByAddress(LOOPBACK, address)).toBe(name);
    expect(nameByAddress(LOOPBACK, { ...address, port: 7401 })).not.toBe(name);
  });

  test("returns a different name on each call when the port is 0", () => {
    const names = [1, 2].map(() => nameByAddress({ host: "127.0.0.1", port: 0 }, undefined));

    expect(new Set(names).size).toBe(2);
  });
});
