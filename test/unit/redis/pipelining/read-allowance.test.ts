import { describe, expect, test } from "vitest";
import { OutputBufferLimit } from "../../../../src/io/flow-control/output-buffer-limit.ts";
import { RoundRobinScheduler } from "../../../../src/io/flow-control/round-robin-scheduler.ts";
import { ReadAllowance } from "../../../../src/redis/pipelining/read-allowance.ts";
import { specOf } from "../../../../src/redis/protocol/command-table.ts";
import { Request } from "../../../../src/redis/protocol/request.ts";
import type { Queued } from "../../../../src/redis/session/session.ts";

const turn = () => new Promise(setImmediate);

/** A server with room for two reads of "large", and for a third that exceeds the limit. */
function startServer(waitingReplyBytes = 0) {
  const turns = new RoundRobinScheduler({ nowMs: () => 0 });
  const unread = new OutputBufferLimit(6_000_000, turns);
  unread.reserve(waitingReplyBytes);
  const replyBytesOf = (key: string): number => (key === "large" ? 1_000_000 : 0);
  return (queue?: readonly Queued[]) => {
    const allowance = new ReadAllowance({ turns, unread, replyBytesOf }, queue);
    const started: string[] = [];
    const read = (key: string): void => allowance.admit(key, "value", () => started.push(key));
    return { read, started, end: () => allowance.end() };
  };
}

describe("ReadAllowance", () => {
  test("delays a large read until another command has ended, and never a small one", async () => {
    const newCommand = startServer();
    const commands = [newCommand(), newCommand(), newCommand(), newCommand()];
    const last = commands[3]!;

    for (const { read } of commands) read("large");
    await turn();
    last.read("small");
    expect(last.started).toEqual(["small"]);
    commands[0]!.end();
    await turn();

    expect(last.started).toEqual(["small", "large"]);
  });

  test("starts one command at a time while the replies behind them fill the limit", async () => {
    const newCommand = startServer(8_000_000);
    const [first, second] = [newCommand(), newCommand()];

    first.read("large");
    second.read("large");
    await turn();
    expect([first.started, second.started]).toEqual([["large"], []]);
    first.end();
    await turn();

    expect(second.started).toEqual(["large"]);
  });

  test("starts the further reads of a command that has room, and counts them", async () => {
    const newCommand = startServer();
    const [first, second] = [newCommand(), newCommand()];
    first.read("large");
    await turn();

    for (let count = 0; count < 4; count++) first.read("large");
    second.read("large");
    await turn();

    expect([first.started.length, second.started.length]).toEqual([5, 0]);
    first.end();
  });

  test("reserves a value for each command of a transaction that may return it", async () => {
    const newCommand = startServer();
    const request = Request.of([Buffer.from("get"), Buffer.from("large")]);
    const get = { spec: specOf(request)!, request };
    const [transaction, other] = [newCommand([get, get, get]), newCommand()];

    transaction.read("large");
    other.read("large");
    await turn();

    expect([transaction.started.length, other.started.length]).toEqual([1, 0]);
    transaction.end();
  });
});
