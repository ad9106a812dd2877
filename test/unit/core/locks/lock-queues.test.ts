import { beforeEach, describe, expect, test } from "vitest";
import { Outbox } from "../../../../src/core/cluster/outbox.ts";
import { LockQueues } from "../../../../src/core/locks/lock-queues.ts";
import type { Entry } from "../../../../src/core/messages/values.ts";
import { value } from "../../../support/contract/store-contract.ts";

const at = (monoMs: number) => ({ monoMs, wallMs: monoMs });

describe("LockQueues", () => {
  let held: Entry | undefined;
  let outbox: Outbox;
  let queues: LockQueues;

  const wait = (client: number, arrivedAt: number, waitMs = 500) =>
    queues.request(client, { kind: "queue", id: 1, key: "k", tag: 7, arrivedAt, waitMs, notAfter: 0 }, at(0));
  const store = (entry: Entry | undefined) => {
    held = entry;
    queues.stored("k", at(0));
  };
  const replies = () =>
    outbox
      .take()
      .map(
        (effect) =>
          effect.kind === "reply" &&
          "status" in effect.message &&
          `${effect.client} ${effect.message.status}`,
      );

  beforeEach(() => {
    held = value("k", 1);
    outbox = new Outbox(() => undefined);
    queues = new LockQueues({ peek: () => held }, outbox);
  });

  test("notifies one waiter per release, in order of arrival", () => {
    wait(1, 20);
    wait(2, 10);

    store(undefined);
    const first = replies();
    store(value("k", 2));
    store(undefined);

    expect([first, replies()]).toEqual([["2 free"], ["1 free"]]);
  });

  test("keeps the place of a waiter between two of its requests", () => {
    wait(1, 10);
    wait(2, 20, 5_000);
    queues.tick(at(500));

    store(undefined);
    wait(1, 10);

    expect(replies()).toEqual(["1 first", "1 free"]);
  });

  test.each<[string, () => void]>([
    ["leaves", () => wait(1, 10, 0)],
    ["loses its connection", () => queues.closed(1)],
    ["does not take the lock within a second", () => queues.tick(at(1_000))],
  ])("passes over a waiter that %s", (_, fail) => {
    wait(1, 10);
    wait(2, 20, 5_000);
    store(undefined);

    fail();
    queues.tick(at(0));

    expect(replies().at(-1)).toBe("2 free");
  });
});
