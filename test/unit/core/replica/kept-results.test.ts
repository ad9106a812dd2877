// What a replica keeps of the results of lists.

import { expect, test } from "vitest";
import { KeptResults } from "../../../../src/core/replica/kept-results.ts";

const list = (opSeq: number, key = "k") => ({ key, opClient: 1, opSeq });

test("find returns the results of each proposal, until the client's next list of the key", () => {
  const kept = new KeptResults();
  kept.keep(list(2), 10, Uint8Array.of(1));
  kept.keep(list(2), 11, Uint8Array.of(2));
  kept.keep(list(1), 12, Uint8Array.of(3));

  const before = [kept.find(list(2), 10), kept.find(list(2), 11), kept.find(list(1), 12)];
  kept.keep(list(3), 13, Uint8Array.of(4));

  expect(before).toEqual([Uint8Array.of(1), Uint8Array.of(2), undefined]);
  expect([kept.find(list(2), 11), kept.find(list(3), 11)]).toEqual([undefined, undefined]);
});

test("keep drops the oldest results beyond its bound, which one popular key does not reach", () => {
  const kept = new KeptResults();
  const results = new Uint8Array(512 * 1024);
  kept.keep(list(1, "old"), 1, Uint8Array.of(1));

  for (let seq = 2; seq < 42; seq++) kept.keep(list(seq), seq, results);
  const besideOneKey = kept.find(list(1, "old"), 1);
  for (let seq = 42; seq < 82; seq++) kept.keep(list(seq, `k${seq}`), seq, results);

  expect(besideOneKey).toBeDefined();
  expect(kept.find(list(1, "old"), 1)).toBeUndefined();
  expect(kept.find(list(81, "k81"), 81)?.length).toBe(results.length);
});
