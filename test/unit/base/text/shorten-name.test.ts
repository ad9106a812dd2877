// Tests the shortening of long node and zone names, such as those that Kubernetes supplies.

import { describe, expect, test } from "vitest";
import { isMemberId } from "../../../../src/base/ids.ts";
import { shortenName } from "../../../../src/base/text/shorten-name.ts";

describe("shortenName", () => {
  test.each(["", "node-1", "a".repeat(64), `${"a".repeat(70)} b`])("leaves %j unchanged", (name) => {
    expect(shortenName(name)).toBe(name);
  });

  test("returns the same name in every release", () => {
    const name = "worker-17.general-purpose-pool.production.eu-central-1.cluster.internal";

    expect(shortenName(name)).toBe("worker-17.general-purpose-p-9c86adfe--central-1.cluster.internal");
  });

  test("keeps names distinct wherever they differ", () => {
    const names = Array.from({ length: 253 }, (_, index) => `${"a".repeat(index)}b`.padEnd(253, "a"));

    const shortened = [...names, "a".repeat(65)].map(shortenName);

    expect(new Set(shortened).size).toBe(254);
    expect(shortened.filter((name) => !isMemberId(name))).toEqual([]);
  });
});
