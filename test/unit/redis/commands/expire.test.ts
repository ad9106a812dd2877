import { describe, expect, test } from "vitest";
import { type Change, VALUE_FORMAT } from "../../../../src/core/messages/values.ts";
import { Call } from "../../../../src/redis/calls/command-call.ts";
import type { Context } from "../../../../src/redis/calls/command-context.ts";
import { KEY_COMMANDS } from "../../../../src/redis/commands/keys.ts";
import { EditQueue } from "../../../../src/redis/keyspace/edit-queue.ts";
import type { Keyspace } from "../../../../src/redis/keyspace/keyspace.ts";
import { COMMANDS } from "../../../../src/redis/protocol/command-table.ts";
import { Request } from "../../../../src/redis/protocol/request.ts";

const NOW_MS = 1_763_000_000_000;

/** Returns what a command of the EXPIRE family writes to an existing key. */
function writtenBy(name: string, ...words: string[]): Change[] {
  const changes: Change[] = [];
  const keyspace: Keyspace = {
    isPrivateView: true,
    get: (_key, _want, waiter) =>
      waiter.settle({
        ...{ kind: "got", id: 0, found: true, format: VALUE_FORMAT.text },
        ...{ value: Buffer.from("v"), version: 7, expiresAt: 0 },
      }),
    write: (_key, change) => changes.push(change),
  };
  const request = Request.of([name, "k", ...words].map((word) => Buffer.from(word)));
  const call = new Call(COMMANDS.get(name)!, request, keyspace, { callDone: () => {} });
  const services = { wallMs: () => NOW_MS, edits: new EditQueue() };
  KEY_COMMANDS[name]!(call, { services } as unknown as Context);
  return changes;
}

describe("The EXPIRE family", () => {
  test("sends an ordinary TTL as a duration, for the coordinator's clock", () => {
    expect(writtenBy("expire", "100")).toEqual([{ type: "touch", ttlMs: 100_000 }]);
    expect(writtenBy("pexpire", "100")).toEqual([{ type: "touch", ttlMs: 100 }]);
  });

  test("writes an instant for a ttl that another clock might put beyond the exact integers", () => {
    const ttlMs = Number.MAX_SAFE_INTEGER - 1 - NOW_MS;

    const [change, ...more] = writtenBy("pexpire", String(ttlMs));

    expect(more).toEqual([]);
    expect(change).toMatchObject({ type: "put", expiresAt: Number.MAX_SAFE_INTEGER - 1 });
  });
});
