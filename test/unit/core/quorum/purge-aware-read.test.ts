import { beforeAll, describe, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import { asPinned } from "../../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, version } from "../fixture.ts";
import { Trio } from "../trio.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const KEY = "k";
const SLOT = slotOfKey(KEY);

/** Stores a key on `holders`. Member b lacks it, and has evicted newer versions from the same slot. */
function trioWith(holders: readonly string[], { isPinned = false } = {}) {
  const trio = new Trio(hashes);
  const content = { format: 1, value: Uint8Array.of(1) } as const;
  const held = entry({ version: version(1), ...(isPinned ? asPinned(content) : content) });
  for (const holder of holders) trio.put(holder, held);
  const b = trio.node("b");
  b.store.raiseFloor(SLOT, version(5));
  const purgeAtB = (at: number) =>
    b.log.add({ slot: SLOT, hash: b.store.hashOf(KEY), version: version(at), origin: held.origin }, [
      "a",
      "c",
    ] as MemberId[]);
  const read = () => {
    const id = trio.get(KEY, "quorum");
    trio.run(3_000);
    const reply = trio.reply(id);
    return reply?.kind === "got" ? reply.found : reply?.kind;
  };
  return { trio, b, purgeAtB, read };
}

describe("A quorum read of a key that one replica lacks below its floor", () => {
  test("finds a write that the replica only missed, and stores it there, while the third replica is down", () => {
    const { trio, read } = trioWith(["a"]);
    trio.lose("c");

    expect(read()).toBe(true);
    expect(trio.entryIn("b", KEY)?.value).toEqual(Uint8Array.of(1));
  });

  test("misses a value that the replica has evicted, and removes the other copy", () => {
    const { trio, purgeAtB, read } = trioWith(["a"]);
    purgeAtB(1);
    trio.lose("c");

    expect(read()).toBe(false);
    expect(trio.entryIn("a", KEY)).toBeUndefined();
  });

  test.each([false, true])("misses a value whose delete the replica has purged (pinned: %s)", (isPinned) => {
    const { trio, purgeAtB, read } = trioWith(["a"], { isPinned });
    purgeAtB(3);
    trio.lose("c");

    expect(read()).toBe(false);
    expect(trio.entryIn("a", KEY)).toBeUndefined();
  });

  test("finds a value that a majority holds, whatever unacknowledged write the replica has purged", () => {
    const { purgeAtB, read } = trioWith(["a", "c"]);
    purgeAtB(3);

    expect(read()).toBe(true);
  });

  test("misses a value that a majority holds when the replica has purged an asynchronous delete of it", () => {
    const { trio, b, purgeAtB, read } = trioWith(["a", "c"]);
    purgeAtB(3);
    b.purges.wroteAsync(SLOT, version(3));

    trio.coordinator.reads.suspect(KEY);
    trio.run(2_000);

    expect(read()).toBe(false);
  });

  test.each([
    { isPinned: false, outcome: false, isKept: false },
    { isPinned: true, outcome: "failed", isKept: true },
  ])("when no replica knows the cause: $outcome (pinned: $isPinned)", ({ isPinned, outcome, isKept }) => {
    const { trio, b, read } = trioWith(["a", "c"], { isPinned });
    b.purges.inherit(SLOT, version(5));
    trio.lose("c");

    expect(read()).toBe(outcome);
    expect(trio.entryIn("a", KEY) !== undefined).toBe(isKept);
  });
});
