// An entry with a long header stays whole, and away from the previous release.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { utf8Bytes } from "../../../../src/base/text/utf8.ts";
import { NO_PAYLOAD, packRecords } from "../../../../src/core/collections/collection-format.ts";
import { OUTLINE } from "../../../../src/core/collections/selection.ts";
import type { Message } from "../../../../src/core/messages/message.ts";
import { isInProtocol, PROTOCOL_3 } from "../../../../src/core/messages/protocol.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { isLargeCollection } from "../../../../src/core/store/patch-history.ts";
import { SegmentStore } from "../../../../src/core/store/segment-store.ts";
import { HEAD } from "../../../../src/core/store/value-head.ts";
import { TEST_HASHES } from "../../../support/contract/store-contract.ts";
import { entry, WALL_MS } from "../fixture.ts";

const LARGE_SET = packRecords("set", [[utf8Bytes("m".repeat(2 ** 20)), NO_PAYLOAD]]);
const TAG_COUNTS = [
  [255, false],
  [256, true],
] as const;

function tagged(value: Uint8Array, count: number): Uint8Array {
  const tags = Array.from({ length: count }, (_, hash) => ({ hash, text: Uint8Array.of(hash) }));
  return withMetadata(value, 0, { staleMs: 0, loadMs: 0, tags });
}

test.each(TAG_COUNTS)(
  "Store.peek with a selection returns a value with %i tags whole: %s",
  (count, isLong) => {
    const store = new SegmentStore({ bytesMax: 16 * 2 ** 20 }, TEST_HASHES);
    const isWhole = (key: string, value: Uint8Array, select: Uint8Array): boolean => {
      store.merge(slotOfKey(key), entry({ key, format: 0, value }), WALL_MS);
      return store.peek(slotOfKey(key), key, select)?.value?.length === value.length;
    };

    expect(isWhole("set", tagged(LARGE_SET, count), OUTLINE)).toBe(isLong);
    expect(isWhole("bytes", tagged(new Uint8Array(100_000), count), HEAD)).toBe(isLong);
    expect(isLargeCollection(entry({ format: 0, value: tagged(LARGE_SET, count) }))).toBe(!isLong);
  },
);

test.each(TAG_COUNTS)(
  "isInProtocol keeps a write with %i tags from the previous release: %s",
  (count, isLong) => {
    const value = tagged(NO_PAYLOAD, count);
    const changes = [
      { type: "set", format: 0, value },
      { type: "commit", items: [{ format: 0, value }] },
      { type: "increment", metadata: value },
    ];
    const writes = changes.map((change) => ({ kind: "write", change }));
    const messages = [...writes, ...writes.map((request) => ({ kind: "forward", request }))] as Message[];

    for (const message of messages)
      expect([isInProtocol(message, PROTOCOL_3 - 1), isInProtocol(message, PROTOCOL_3)]).toEqual([
        !isLong,
        true,
      ]);
  },
);
