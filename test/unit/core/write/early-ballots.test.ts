// Writes whose deadline passes while they wait for the previous round of their key.

import { expect, test } from "vitest";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import { stampOf } from "../../../../src/core/cluster/hybrid-clock.ts";
import type { Change } from "../../../../src/core/messages/values.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry } from "../fixture.ts";
import { setTo, Trio, textOf } from "../trio.ts";

const hashes = await loadHashes();
const INCREMENT = { type: "increment", by: 1, ttlMs: 0 } as const;

/** Queues `late` behind `first`, which the replicas store at once but acknowledge only in `finishRound`. */
function queueBehind(first: Change, late: Change, waitMs = 300) {
  const trio = new Trio(hashes);
  const key = trio.keyOf("a");
  const replicated = trio.coordinator.replicated.bind(trio.coordinator);
  const acks: Parameters<typeof replicated>[] = [];
  trio.coordinator.replicated = (...ack) => void acks.push(ack);
  trio.write(key, first);
  const id = trio.write(key, late, { opSeq: 900, notAfter: trio.now.monoMs + 120 });
  trio.run(waitMs);
  const finishRound = () => {
    trio.run(5);
    trio.coordinator.replicated = replicated;
    for (const [from, reply] of acks) replicated(from, reply, trio.now);
    trio.run(50);
    return trio.reply(id);
  };
  return { trio, key, finishRound };
}

test.each<[string, Change, Change, string | undefined]>([
  ["set", setTo("first"), setTo("late"), "late"],
  ["delete", setTo("first"), { type: "delete" }, undefined],
  ["increment", INCREMENT, INCREMENT, "2"],
])("%s succeeds without a prepare phase after a slow round of its key", (_name, first, late, text) => {
  const { trio, key, finishRound } = queueBehind(first, late);

  expect(finishRound()).toMatchObject({ kind: "written" });
  expect(trio.sent.map(({ message }) => message.kind)).not.toContain("promise");
  expect(textOf(trio.reply(trio.get(key)))).toBe(text);
});

test("set fails with applied: no after a round of over half a second", () => {
  const { finishRound } = queueBehind(setTo("first"), setTo("late"), 600);

  expect(finishRound()).toMatchObject({ code: "ERR_TIMEOUT", applied: "no" });
});

test.each(["abc", "bc"])("set does not undo a write that %s stored after its deadline", (members) => {
  const { trio, key, finishRound } = queueBehind(setTo("first"), setTo("late"));
  const value = new TextEncoder().encode("later");
  for (const member of members) trio.put(member, entry({ key, value, version: stampOf(trio.now.wallMs) }));

  expect(finishRound()).toMatchObject({ code: "ERR_TIMEOUT" });
  expect(textOf(trio.reply(trio.get(key)))).toBe("later");
});

test.each(["abc", "bc"])("set does not survive a clear that %s ran after its deadline", (members) => {
  const { trio, key, finishRound } = queueBehind(setTo("first"), setTo("late"));
  for (const member of members) trio.node(member).store.clear(slotOfKey(key), stampOf(trio.now.wallMs));

  expect(finishRound()).toMatchObject({ code: "ERR_TIMEOUT" });
  expect(textOf(trio.reply(trio.get(key)))).toBeUndefined();
});

test("set survives a clear that ran before it, although it shares a batch with a late write", () => {
  const { trio, key, finishRound } = queueBehind(setTo("first"), setTo("late"));
  for (const { store } of trio.nodes.values()) store.clear(slotOfKey(key), stampOf(trio.now.wallMs));

  const id = trio.write(key, setTo("new"));
  finishRound();

  expect(trio.reply(id)).toMatchObject({ kind: "written" });
  expect(textOf(trio.reply(trio.get(key)))).toBe("new");
});

test("increment is not applied once its retry has reached the other replicas", () => {
  const { trio, key, finishRound } = queueBehind(INCREMENT, INCREMENT);
  for (const member of "bc") trio.node(member).operations.fence(7, 900, 2);

  expect(finishRound()).toMatchObject({ code: "ERR_TIMEOUT", elsewhere: true });
  expect(textOf(trio.reply(trio.get(key)))).toBe("1");
});
