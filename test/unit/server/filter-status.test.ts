import { expect, test } from "vitest";
import type { NodeStatus } from "../../../src/core/status.ts";
import { filterStatus } from "../../../src/server/security/authorization.ts";

test.each([
  [["admin"], "", ""],
  [["admin", "read"], "%ns/globex:", ""],
  [["admin", "read"], "%ns/acme:", "%ns/acme/eu:{id}"],
] as const)("filterStatus gives a user of %j on %j the large slot's prefix %j", (classes, prefix, shown) => {
  const largeSlot = { slot: 7, entries: 900, keyPrefix: "%ns/acme/eu:{id}" };

  const status = filterStatus({ largeSlot } as NodeStatus, { classes, prefixes: [prefix] });

  expect(status).toEqual({ largeSlot: { ...largeSlot, keyPrefix: shown } });
});
