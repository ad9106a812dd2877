// Tests how a replica handles a write that a client sends to it directly, without a coordinator.

import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../src/base/hashing/hash.ts";
import { slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { Replicate } from "../../../../src/core/messages/replicas.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { BATCH_SEQ_MIN, PREPARED_UNTIL } from "../../../../src/core/store/entry.ts";
import { originOfClient } from "../../../../src/core/write/fast-path-handler.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { entry, sent, version } from "../fixture.ts";
import { setTo, Trio } from "../trio.ts";

const CLIENT = 7;
const LINK = 1;
let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** Returns a write as a client sends it directly to a replica, with a client-assigned version. */
function directWrite(trio: Trio, over: Partial<Entry> = {}, more: Partial<Replicate> = {}): Replicate {
  const stamped = {
    ...entry({ key: trio.keyOf("a"), version: version(1_000), opClient: CLIENT, opSeq: 1 }),
    ...{ origin: originOfClient(CLIENT) },
    ...over,
  };
  return { ...trio.a.replicate({ entry: stamped, id: 1_000 + stamped.opSeq }), ...more };
}

function take(trio: Trio, request: Replicate) {
  trio.coordinator.direct.take(LINK, request, trio.now);
  trio.deliver();
  return trio.reply(request.id);
}

function confirm(trio: Trio, upTo: number, lacking: readonly number[] = [], namedBefore = 0): void {
  trio.coordinator.direct.confirm(LINK, { kind: "confirm", id: 0, upTo, lacking, namedBefore }, trio.now);
}

describe("FastPathHandler.take", () => {
  test("stores the entry with the client's version", () => {
    const trio = new Trio(hashes);
    const request = directWrite(trio);

    expect(take(trio, request)).toMatchObject({ kind: "replicated", status: "stored", isInSync: true });
    expect(trio.entryIn("a", request.entry.key)).toEqual(request.entry);
  });

  test.each<[string, (trio: Trio) => void]>([
    ["has no membership lease", (trio) => Object.assign(trio, { hasLease: false })],
    ["does not know the time", (trio) => Object.assign(trio.a.change, { isTimeKnown: false })],
  ])("refuses a write while the node %s", (_, disturb) => {
    const trio = new Trio(hashes);
    const request = directWrite(trio);
    disturb(trio);

    expect(take(trio, request)).toMatchObject({ kind: "replicated", status: "ring" });
    expect(trio.entryIn("a", request.entry.key)).toBeUndefined();
  });

  test.each([
    ["newer", 100],
    ["stored", 600],
  ])(
    "answers %s, and flags no slot, %i ms after the first replica wrote the key in a batch",
    (status, ms) => {
      const trio = new Trio(hashes);
      const key = trio.keyOf("b");
      trio.put("a", entry({ key, version: version(1_000 - ms), opClient: 2, opSeq: BATCH_SEQ_MIN }));

      expect(take(trio, directWrite(trio, { key }))).toMatchObject({ status });
      expect(trio.a.slots.repairCount).toBe(0);
    },
  );

  test("flags its slot for repair after refusing a write, unless it is the first replica", () => {
    const trio = new Trio(hashes);
    trio.hasLease = false;
    const [own, other] = [trio.keyOf("a"), trio.keyOf("b")];

    take(trio, directWrite(trio, { key: own }));
    take(trio, directWrite(trio, { key: other }));

    expect(trio.a.slots.needsRepair(slotOfKey(own))).toBe(false);
    expect(trio.a.slots.needsRepair(slotOfKey(other))).toBe(true);
  });

  test("take refuses a key while this node coordinates a change of it", () => {
    const trio = new Trio(hashes);
    const request = directWrite(trio);
    trio.held.add("b").add("c");
    trio.write(request.entry.key, { type: "increment", by: 1, ttlMs: 0 });

    expect(take(trio, request)).toMatchObject({ kind: "replicated", status: "newer" });
  });

  test.each<[string, Partial<Entry>, Partial<Replicate>]>([
    ["in the name of a node", { origin: 1 }, {}],
    ["of no client", { opClient: 0, origin: originOfClient(0) }, {}],
    ["that stands for several", { opSeq: BATCH_SEQ_MIN }, {}],
    ["of a later attempt", { opAttempt: 2 }, {}],
    ["that is prepared for a transaction", { expiresAt: PREPARED_UNTIL }, {}],
    ["without a value", { value: undefined }, {}],
    ["that passes for a repair", {}, { purpose: "repair" }],
    ["over what it cannot know", {}, { over: 0 }],
    ["that is too large", { value: new Uint8Array(1_000_001) }, {}],
  ])("refuses a write %s", (_, over, more) => {
    const trio = new Trio(hashes);
    const request = directWrite(trio, over, more);

    expect(take(trio, request)).toMatchObject({ kind: "failed", code: "ERR_PROTOCOL", applied: "no" });
    expect(trio.entryIn("a", request.entry.key)).toBeUndefined();
  });

  test.each([
    { version: version(-1), expiresAt: 1, status: "ring" },
    { version: version(0), expiresAt: 1, status: "stored" },
    { version: version(-1), expiresAt: 0, status: "stored" },
  ])(
    "refuses only an expiring write whose version is a second old (status: $status)",
    ({ status, ...over }) => {
      const trio = new Trio(hashes);

      expect(take(trio, directWrite(trio, over))).toMatchObject({ kind: "replicated", status });
    },
  );

  test("refuses a version ahead of the cluster's time, even if it follows the stored one", () => {
    const trio = new Trio(hashes);
    const key = trio.keyOf("a");
    trio.put("a", entry({ key, version: version(3_600_000) }));

    const reply = take(trio, directWrite(trio, { key, version: version(3_600_001) }));

    expect(reply).toMatchObject({ kind: "replicated", status: "ring" });
  });

  test("is recognised by the coordinator of a retry, which completes it under its version", () => {
    const trio = new Trio(hashes);
    const { entry: stamped } = directWrite(trio);
    take(trio, directWrite(trio));

    const id = trio.write(stamped.key, setTo("v"), { opClient: CLIENT, opSeq: 1, attempt: 2 });
    trio.run(100);

    expect(trio.reply(id)).toMatchObject({ kind: "written", outcome: true });
    for (const member of ["a", "b", "c"])
      expect(trio.entryIn(member, stamped.key)?.value).toEqual(stamped.value);
  });
});

describe("FastPathHandler, for a client that is gone or slow", () => {
  const held = (trio: Trio) => trio.a.hints.targets();

  test("keeps nothing for writes that the client has confirmed", () => {
    const trio = new Trio(hashes);
    for (const opSeq of [1, 2, 3]) take(trio, directWrite(trio, { opSeq, key: trio.keyOf("a") + opSeq }));

    confirm(trio, 3);
    trio.coordinator.direct.closed(LINK, trio.now);

    expect(held(trio)).toEqual([]);
  });

  test("drops a confirmed write once all reports of incomplete writes have arrived", () => {
    const trio = new Trio(hashes);
    take(trio, directWrite(trio, { opSeq: 3 }));

    confirm(trio, 0, [1, 2]);
    confirm(trio, 3, [], 2);

    expect(held(trio)).toEqual([]);
  });

  test.each<[string, (trio: Trio) => void]>([
    ["its link is gone", (trio) => trio.coordinator.direct.closed(LINK, trio.now)],
    ["it names the write", (trio) => confirm(trio, 1, [1])],
    ["it names the write before it confirms it", (trio) => confirm(trio, 0, [1])],
    ["it confirms the write, and a message with a name was lost before", (trio) => confirm(trio, 1, [], 1)],
    [
      "it has not confirmed the write for 1.5 s",
      (trio) => {
        trio.run(1_600);
        trio.coordinator.direct.review(trio.now);
      },
    ],
  ])("passes the write on to the other replicas when %s", (_, end) => {
    const trio = new Trio(hashes);
    const request = directWrite(trio);
    take(trio, request);

    end(trio);
    trio.a.hints.replay(trio.now);
    trio.deliver();

    for (const member of ["b", "c"])
      expect(trio.entryIn(member, request.entry.key)?.version).toBe(request.entry.version);
  });
});

describe("while another node pre-copies the slot", () => {
  function preCopied(): Trio {
    const trio = new Trio(hashes);
    Object.assign(trio.a.change, { newcomers: ["d" as MemberId] });
    Object.assign(trio.a.view, { plannedRingId: "planned" });
    trio.a.usable.add("d");
    return trio;
  }

  function passedOn(trio: Trio): Entry[] {
    return sent(trio.a.outbox.take()).flatMap(([to, message]) =>
      to === "d" && message.kind === "replicate" ? [message.entry] : [],
    );
  }

  test("confirm passes on a write that all replicas have", () => {
    const trio = preCopied();
    const request = directWrite(trio);
    expect(take(trio, request)).toMatchObject({ status: "stored" });

    confirm(trio, 1);

    expect(passedOn(trio)).toEqual([request.entry]);
  });

  test.each<[string, (trio: Trio) => unknown]>([
    ["a replica has missed the write", (trio) => confirm(trio, 0, [1])],
    ["a report of missed writes was lost", (trio) => confirm(trio, 0, [], 1)],
    [
      "an unconfirmed write has replaced it",
      (trio) => take(trio, directWrite(trio, { opSeq: 2, version: version(1_001) })),
    ],
  ])("confirm passes on nothing if %s", (_, happen) => {
    const trio = preCopied();
    take(trio, directWrite(trio));
    happen(trio);

    confirm(trio, 1);

    expect(passedOn(trio)).toEqual([]);
  });

  test("take refuses a large value", () => {
    const trio = preCopied();

    expect(take(trio, directWrite(trio, { value: new Uint8Array(9_000) }))).toMatchObject({ status: "ring" });
  });
});
