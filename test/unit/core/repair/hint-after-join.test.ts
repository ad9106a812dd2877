import { expect, test } from "vitest";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { makeFixture } from "../fixture.ts";
import { setTo, Trio } from "../trio.ts";

const hashes = await loadHashes();

test("async set reaches the key's new replica when the ring changes before the old one answers", () => {
  const trio = new Trio(hashes, ["a", "b", "c"], { replicas: 2 });
  const key = trio.keyOf("a", "c");
  const { view, ring, hints } = trio.a;
  Object.assign(view, { ring: makeFixture(hashes, ["a", "b"], { replicas: 2 }).ring });
  trio.held.add("b");
  expect(trio.reply(trio.write(key, setTo("v"), { write: "async" }))).toMatchObject({ kind: "written" });

  Object.assign(view, { ring });
  trio.coordinator.ringChanged(trio.now);
  hints.replay(trio.now);
  trio.deliver();

  expect(trio.entryIn("c", key)?.value).toEqual(new TextEncoder().encode("v"));
});
