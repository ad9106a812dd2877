// Which values a list of calls must send.

import { expect, test } from "vitest";
import { TrimmedList } from "../../../../src/client/order/trimmed-list.ts";
import { type Condition, deleteOf, type ListedCall } from "../../../../src/core/messages/values.ts";
import { type Metadata, withMetadata } from "../../../../src/core/shared/entry-metadata.ts";

function set(condition: Condition, metadata?: Partial<Metadata>): ListedCall {
  const bytes = new Uint8Array(100);
  const value = metadata ? withMetadata(bytes, 0, { staleMs: 0, loadMs: 0, tags: [], ...metadata }) : bytes;
  return { change: { type: "set", value, format: 0, ttlMs: 1_000, condition, ifVersion: 0 } };
}

test.each<[string, ListedCall[]]>([
  ["ifAbsent follows a negative value", [set("none", { isNegative: true }), set("absent")]],
  ["ifPresent follows a stale value", [set("none", { staleMs: 1_000 }), set("present")]],
  ["ifAbsent follows a conditional delete", [set("none"), { change: deleteOf(1) }, set("absent")]],
  ["ifAbsent follows ifPresent", [set("present"), set("absent")]],
])("TrimmedList sends every value when %s", (_, calls) => {
  const list = new TrimmedList();

  for (const call of calls) list.add(call);

  expect(list.calls).toEqual(calls);
});
