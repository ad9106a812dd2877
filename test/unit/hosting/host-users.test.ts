// Tests what a host's users do for its node.

import { expect, test } from "vitest";
import { waitWhileCopying } from "../../../src/hosting/backends/embedded-backend.ts";
import type { HostChannel } from "../../../src/hosting/channel/host-channel.ts";
import type { HostMessage } from "../../../src/hosting/channel/host-messages.ts";
import { HostUsers } from "../../../src/hosting/host/host-users.ts";

/** Adds a user, and returns the list of messages that it gets, except heartbeats and counts. */
function addUser(users: HostUsers): HostMessage[] {
  const sent: HostMessage[] = [];
  const send = (message: HostMessage) => ["users", "heartbeat"].includes(message.kind) || sent.push(message);
  const channel = { socket: { writableLength: 0 }, send } as unknown as HostChannel;
  users.add({
    channel,
    pid: 1,
    configuration: {},
    logLevel: undefined,
    options: {},
    identity: { process: "1", group: "1", ancestors: [], isMainThread: true },
  });
  return sent;
}

test("A node's warning reaches one user once, even if none was attached at first", () => {
  const users = new HostUsers(false);
  const fail = () => users.loggerOf("a").error({ err: new Error("disk full") }, "snapshot failed");

  fail();
  const sent = [addUser(users), addUser(users)];
  fail();

  expect(sent).toEqual([
    [{ kind: "warning", text: expect.stringMatching(/snapshot failed.*disk full/) }],
    [],
  ]);
});

test("HostUsers.lookUp asks the application each time, and passes on its failure", async () => {
  const users = new HostUsers(false);
  const sent = addUser(users);

  const first = users.lookUp("cache.test");
  users.found(0, ["10.0.0.1"]);
  expect(await first).toEqual(["10.0.0.1"]);
  const second = users.lookUp("cache.test");
  users.found(1, { code: "ERR_UNREACHABLE", message: "no address", details: {} });

  await expect(second).rejects.toThrow("no address");
  expect(sent).toEqual([0, 1].map((id) => ({ kind: "lookUp", id, host: "cache.test" })));
});

test.each([
  [[0], 0],
  [[1, 2, 2], 2],
  [[1, 2, 3, 4, 5], 3],
])("waitWhileCopying with progress %j and a limit of 3 waits %i times", async (progress, expected) => {
  let waits = 0;

  await waitWhileCopying(3, { copiedBytes: () => progress[waits]!, untilReady: async () => waits++ });

  expect(waits).toBe(expected);
});
