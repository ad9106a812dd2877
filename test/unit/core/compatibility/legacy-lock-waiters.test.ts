import { beforeEach, describe, expect, test } from "vitest";
import { Outbox } from "../../../../src/core/cluster/outbox.ts";
import { LegacyLockWaiters } from "../../../../src/core/compatibility/legacy-lock-waiters.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { withMetadata } from "../../../../src/core/shared/entry-metadata.ts";
import type { ClientHandle } from "../../../../src/core/state-machine.ts";
import type { Store } from "../../../../src/core/store/store.ts";

const [ADA, BOB] = [1 as ClientHandle, 2 as ClientHandle];
const NOW = { monoMs: 1_000, wallMs: 1_800_000_000_000 };
const LATER = { ...NOW, monoMs: 1_600 };

let held: Entry | undefined;
let turns: LegacyLockWaiters;
let outbox: Outbox;

beforeEach(() => {
  held = tagged(1, 7);
  outbox = new Outbox(() => undefined);
  turns = new LegacyLockWaiters({ peek: () => held } as Partial<Store> as Store, outbox);
});

function tagged(version: number, tag: number): Entry {
  const tags = [{ hash: tag, text: new Uint8Array(1) }];
  const value = withMetadata(Uint8Array.of(version), 2, { staleMs: 0, loadMs: 0, tags });
  const operation = { opClient: 0, opSeq: 0, opAttempt: 0 };
  return { key: "k", version, origin: 1, expiresAt: 0, format: 0, value, ...operation };
}

function wait(client: ClientHandle, tag: number): void {
  turns.wait(client, { kind: "await", id: tag, key: "k", tag, waitMs: 500, notAfter: 0 }, NOW);
}

/** Returns the replies to lock waiters, each as [client, whether it is next, version, ...value]. */
function told() {
  return outbox.take().map((effect) => {
    if (effect.kind !== "reply" || effect.message.kind !== "awaited") throw new Error(effect.kind);
    const { isTurn, version, value } = effect.message;
    return [effect.client, isTurn, version, ...value];
  });
}

describe("LegacyLockWaiters", () => {
  test("sends the new entry only to the waiter that it names", () => {
    wait(ADA, 8);
    wait(BOB, 9);

    turns.stored(tagged(2, 9));

    expect(told()).toEqual([[BOB, true, 2, 2]]);
  });

  test("replies at once when the entry already names the waiter, or is missing", () => {
    wait(ADA, 7);
    held = undefined;
    wait(BOB, 8);

    expect(told()).toEqual([
      [ADA, true, 1, 1],
      [BOB, false, 0],
    ]);
  });

  test("notifies all waiters when the entry is deleted or the wait times out", () => {
    wait(ADA, 8);
    turns.stored({ ...tagged(2, 0), value: undefined });
    wait(BOB, 8);
    turns.tick(LATER);

    expect(told()).toEqual([
      [ADA, false, 0],
      [BOB, false, 0],
    ]);
  });

  test("does not notify a waiter whose connection has closed", () => {
    wait(ADA, 8);
    turns.closed(ADA);

    turns.stored(tagged(2, 8));

    expect(told()).toEqual([]);
  });
});
