import { beforeEach, describe, expect, test } from "vitest";
import { Outbox } from "../../../../src/core/cluster/outbox.ts";
import { LoadLeases } from "../../../../src/core/loading/load-leases.ts";
import { PROTOCOL_3 } from "../../../../src/core/messages/protocol.ts";
import type { ClaimReply } from "../../../../src/core/messages/replies.ts";
import type { ClaimRequest } from "../../../../src/core/messages/requests.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import type { Now } from "../../../../src/core/state-machine.ts";
import { value } from "../../../support/contract/store-contract.ts";

const T0 = 1_700_000_000_000;
const at = (ms: number): Now => ({ monoMs: ms, wallMs: T0 + ms });

/** An entry that is fresh for 100 ms, and may then be served stale for another 900 ms. */
const STALE_LATER = value("k", 5, {
  format: 0,
  value: withMetadata(new Uint8Array([1]), 2, { staleMs: 900, loadMs: 0, tags: [] }),
  expiresAt: T0 + 1_000,
});

describe("LoadLeases", () => {
  let held: Entry | undefined;
  let isKnown: boolean;
  let loads: LoadLeases;
  let outbox: Outbox;
  let version: number;
  const replies = (): [client: number, status: string, found: boolean][] =>
    outbox.take().flatMap((effect) => {
      if (effect.kind !== "reply" || effect.message.kind !== "claimed") return [];
      const { status, found } = effect.message as ClaimReply;
      return [[effect.client, status, found]];
    });
  const claim = (client: number, ms: number, over: Partial<ClaimRequest> = {}) =>
    loads.claim(
      client,
      { kind: "claim", id: client, key: "k", isEarly: false, waitMs: 1_000, notAfter: 0, ...over },
      at(ms),
    );

  beforeEach(() => {
    held = undefined;
    isKnown = true;
    version = 100;
    outbox = new Outbox(() => undefined);
    loads = new LoadLeases({
      outbox,
      isReplica: () => true,
      writePlaceholder: (_key, now, then) => then(++version, now),
      find: (_key, now, then) => then(isKnown ? { entry: held } : undefined, now),
    });
  });

  test.each([
    ["all waiters after a load that failed", 500, [2, 3], 101],
    ["the next waiter after a load that was abandoned", 1, [2], 101],
    ["the next waiter, with a new placeholder, after a store that failed", 0, [2], 102],
  ])("release passes the lease to %s", (_, restMs, clients, placeholder) => {
    for (const client of [1, 2, 3]) claim(client, 0);
    replies();

    loads.release(1, { kind: "release", id: 0, key: "k", version: 101, restMs }, at(10));

    expect(replies()).toEqual(clients.map((client) => [client, "yours", false]));
    expect(version).toBe(placeholder);
  });

  test("claim returns an entry with a long header to no client of the previous release", () => {
    const tags = Array.from({ length: 256 }, (_, hash) => ({ hash, text: Uint8Array.of(hash) }));
    const bytes = withMetadata(Uint8Array.of(1), 2, { staleMs: 0, loadMs: 0, tags });
    held = value("k", 5, { format: 0, value: bytes });
    loads.opened(1, PROTOCOL_3 - 1);
    loads.opened(2, PROTOCOL_3);

    for (const client of [1, 2]) claim(client, 0);

    expect(outbox.take()).toMatchObject([{ message: { kind: "failed" } }, { message: { status: "fresh" } }]);
  });

  test("claim fails for the holder and its waiters, and says nothing before, when no quorum stores the placeholder", () => {
    const writes: ((result: "noQuorum", now: Now) => void)[] = [];
    loads = new LoadLeases({
      outbox,
      isReplica: () => true,
      writePlaceholder: (_key, _now, then) => writes.push(then),
      find: (_key, now, then) => then({ entry: undefined }, now),
    });
    for (const client of [1, 2]) claim(client, 0, { waitMs: 50 });

    loads.tick(at(100));
    for (const then of writes) then("noQuorum", at(200));

    expect(outbox.take()).toMatchObject(
      [1, 2].map((client) => ({ client, message: { code: "ERR_NO_QUORUM" } })),
    );
  });

  test("lets a client take over a load without a new placeholder", () => {
    claim(1, 0);

    claim(2, 10, { isEarly: true, waitMs: 1 });

    expect([replies()[1], version]).toEqual([[2, "yours", false], 101]);
  });

  test("lets a silent client keep the lease while no other client waits", () => {
    claim(1, 0);
    loads.tick(at(5_000));

    claim(1, 5_000, { waitMs: 0 });

    expect(replies()[1]).toEqual([1, "taken", false]);
  });

  test("grants the lease to one client, and sends the others the value once it is stored", () => {
    for (const client of [1, 2, 3]) claim(client, 0);
    const before = replies();
    held = value("k", 102);
    loads.stored("k", 102, at(50));

    expect(before).toEqual([[1, "yours", false]]);
    expect(replies()).toEqual([
      [2, "fresh", true],
      [3, "fresh", true],
    ]);
  });

  test("serves a stale value at once, and has one client reload it", () => {
    held = STALE_LATER;

    claim(1, 50);
    claim(1, 200);
    claim(2, 200);

    expect(replies()).toEqual([
      [1, "fresh", true],
      [1, "yours", true],
      [2, "taken", true],
    ]);
  });

  test("lets one client reload a fresh value early", () => {
    held = STALE_LATER;

    claim(1, 50, { isEarly: true });
    claim(2, 50, { isEarly: true });

    expect(replies()).toEqual([
      [1, "yours", true],
      [2, "fresh", true],
    ]);
  });

  test.each([
    [
      "gives it back",
      () => loads.release(1, { kind: "release", id: 0, key: "k", version: 101, restMs: 0 }, at(10)),
    ],
    ["is gone", () => loads.closed(1, at(10))],
    ["is too late, for something newer was stored", () => loads.stored("k", 105, at(10))],
  ])("grants the lease to the next waiter when its holder %s", (_, end) => {
    for (const client of [1, 2, 3]) claim(client, 0);
    outbox.take();

    end();

    expect(replies()).toEqual([[2, "yours", false]]);
  });

  test("revokes the lease only when its holder has been silent for over a second", () => {
    claim(1, 0);
    claim(2, 0, { waitMs: 9_000 });
    outbox.take();

    for (let ms = 250; ms <= 2_000; ms += 250) {
      loads.heard(1, at(ms));
      loads.tick(at(ms));
    }
    const whileHeard = replies();
    loads.heard(2, at(2_900));
    loads.tick(at(3_001));

    expect([whileHeard, replies()]).toEqual([[], [[2, "yours", false]]]);
  });

  test("replies that another client is loading when a wait times out", () => {
    claim(1, 0);
    claim(2, 0, { waitMs: 40 });
    claim(3, 0, { waitMs: 0 });
    loads.heard(1, at(50));
    loads.tick(at(50));

    expect(replies()).toEqual([
      [1, "yours", false],
      [3, "taken", false],
      [2, "taken", false],
    ]);
  });

  test("backs off after a failed load only while a stale value can be served", () => {
    held = STALE_LATER;
    claim(1, 200);
    loads.release(1, { kind: "release", id: 0, key: "k", version: 5, restMs: 300 }, at(210));
    claim(2, 220);
    held = undefined;
    claim(2, 230);

    expect(replies()).toEqual([
      [1, "yours", true],
      [2, "taken", true],
      [2, "yours", false],
    ]);
  });

  test("claim fails, so that the client asks another node, when the entry cannot be read", () => {
    isKnown = false;

    claim(1, 0);

    expect(outbox.take()).toMatchObject([{ message: { code: "ERR_NO_QUORUM", elsewhere: true } }]);
    expect(loads.count).toBe(0);
  });

  test("forgets a key when its last load ends", () => {
    claim(1, 0);
    held = value("k", 102);
    loads.stored("k", 102, at(5));

    expect(loads.count).toBe(0);
  });
});
