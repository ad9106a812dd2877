import { expect, test } from "vitest";
import type { Change } from "../../../../src/core/messages/values.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { setTo, Trio } from "../trio.ts";

const hashes = await loadHashes();
const CHANGES: readonly Change[] = [setTo("2"), { type: "increment", by: 1, ttlMs: 0 }, { type: "delete" }];

/** Applies a write on `a` and `b` while `c` is silent, and then retries it in mode `all`. */
function retryWithoutThird(change: Change): { trio: Trio; retry: number } {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  trio.write(key, setTo("1"));
  trio.held.add("c");
  trio.write(key, change, { opSeq: 99 });
  const retry = trio.write(key, change, { opSeq: 99, attempt: 2, write: "all" });
  trio.run(300);
  return { trio, retry };
}

test.each(CHANGES)(
  "A retried $type to all replicas is acknowledged only when the last one has it",
  (change) => {
    const { trio, retry } = retryWithoutThird(change);
    expect(trio.reply(retry)).toBeUndefined();

    trio.release("c");
    trio.run(300);

    expect(trio.reply(retry)).toMatchObject({ kind: "written" });
  },
);

test.each(CHANGES)(
  "A retried $type to all replicas fails with maybe when one answers but lacks it",
  (change) => {
    const { trio, retry } = retryWithoutThird(change);

    trio.waiting.length = 0;
    trio.isLost = (to, { kind }) => to === "c" && kind !== "read";
    trio.release("c");
    trio.run(2_000);

    expect(trio.reply(retry)).toMatchObject({ kind: "failed", code: "ERR_TIMEOUT", applied: "maybe" });
  },
);

test.each(CHANGES)(
  "A retried $type to all replicas reaches one that lacks it and has promised a higher ballot",
  (change) => {
    const { trio, retry } = retryWithoutThird(change);
    const kept = trio.waiting.filter(({ message }) => message.kind === "promise" || message.kind === "read");
    trio.waiting.splice(0, Number.POSITIVE_INFINITY, ...kept);

    trio.release("c");
    trio.run(300);

    expect(trio.reply(retry)).toMatchObject({ kind: "written" });
  },
);

test("A retried set to all replicas waits for one that lacks it until the value is gone from all others", () => {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  const change = { ...setTo("1"), ttlMs: 500 };
  const expiredMs = trio.now.wallMs + change.ttlMs;
  trio.isLost = (to, { kind }) => to === "c" && kind !== "read";
  trio.write(key, change, { opSeq: 99 });
  const retry = trio.write(key, change, { opSeq: 99, attempt: 2, write: "all" });

  trio.a.store.sweep(expiredMs, 100);
  trio.run(20);
  expect(trio.reply(retry)).toBeUndefined();

  trio.run(300);
  expect(trio.entryIn("b", key)).toMatchObject({ value: undefined });
  expect(trio.reply(retry)).toMatchObject({ kind: "written" });
});
