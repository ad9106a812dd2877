import { expect, test } from "vitest";
import { checkCollections } from "../../../src/cli/doctor/large-collection-check.ts";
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

test.each([
  [100, []],
  [110, ["a collection has 1.0 MiB and is rewritten 10 times a second"]],
])("checkCollections follows collections with hidden names from 100 to %i writes", (writesTotal, found) => {
  const sample = (writes: readonly number[]): ReadonlyMap<string, NodeStatus> => {
    const largeCollections = writes.map((count, id) => ({
      id,
      key: `k${id}`,
      bytes: 2 ** 20,
      writesTotal: count,
    }));
    const status = { largeCollections, store: {} } as unknown as NodeStatus;
    return new Map([["n1", filterStatus(status, { classes: ["admin"], prefixes: [""] })]]);
  };

  const findings = checkCollections(sample([1, 100]), sample([1, writesTotal]), 1_000);

  expect(findings.map(({ what }) => what)).toEqual(found);
});
