import { expect, test } from "vitest";
import { VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { setTo, Trio, textOf } from "../trio.ts";

test("A load in mode async is not stored when its coordinator has missed a delete", async () => {
  const trio = new Trio(await loadHashes());
  const key = trio.keyOf("a");
  trio.write(key, setTo("stale"));
  const base = trio.entryIn("a", key)!;
  for (const id of ["b", "c"])
    trio.put(id, { ...base, version: base.version + 1, opSeq: 99, value: undefined });
  trio.run(10);
  const value = withMetadata(Uint8Array.of(1), VALUE_FORMAT.bytes, {
    staleMs: 0,
    loadMs: 0,
    tags: [],
    since: base.version,
  });
  const content = { value, format: VALUE_FORMAT.msgpack, expiresAt: 0 };

  const id = trio.write(
    key,
    { type: "put", ...content, condition: "version", ifVersion: base.version },
    { write: "async" },
  );
  trio.run(200);

  expect(textOf(trio.reply(trio.get(key)))).toBeUndefined();
  expect(trio.reply(id)).toMatchObject({ outcome: false });
});
