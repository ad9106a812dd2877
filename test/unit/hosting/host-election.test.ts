// Tests the election of the process that hosts a local cache. All candidates run in this process.
// Windows has no Unix socket paths, and elects with a named pipe.
// @module-tag posix

import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { createServer, type Server, Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { connectToHost, maybeClaim } from "../../../src/hosting/channel/host-election.ts";

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "rh-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** Runs one candidate in the election. Resolves to its server if it wins, and to `undefined` if it loses. */
async function stand(folder: string): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy());
  onTestFinished(() => void server.close());
  if ((await maybeClaim(folder, server)) !== undefined) return server;
  server.close();
  return undefined;
}

test("connectToHost finds no host when a mock reports connections that have written nothing", async () => {
  const write = vi.spyOn(Socket.prototype, "write");
  vi.spyOn(Socket.prototype, "connect").mockImplementation(function (this: Socket) {
    const refusal = Object.assign(new Error("refused"), { code: "ECONNREFUSED" });
    setImmediate(() => (write.mock.contexts.includes(this) ? this.destroy(refusal) : this.emit("connect")));
    return Object.assign(this, { connecting: true });
  });
  onTestFinished(() => void vi.restoreAllMocks());

  expect(await connectToHost(newFolder())).toBeUndefined();
});

describe("maybeClaim", () => {
  test("elects one of many candidates each time the host ends, and removes the old claims", async () => {
    const folder = newFolder();
    for (let round = 0; round < 12; round++) {
      const winners = (await Promise.all(Array.from({ length: 8 }, () => stand(folder)))).filter(Boolean);

      expect(winners).toHaveLength(1);
      expect(await stand(folder)).toBeUndefined();
      winners[0]!.close();
      expect(await connectToHost(folder)).toBeUndefined();
    }
    expect(readdirSync(folder)).toEqual(["12"]);
  });

  test("returns undefined when two other hosts were elected while the candidate was paused", async () => {
    const folder = newFolder();
    const late = createServer();
    onTestFinished(() => void late.close());
    const listen = late.listen.bind(late);
    const paused = vi.spyOn(late, "listen").mockReturnValue(late);
    const claim = maybeClaim(folder, late);
    const [at] = await vi.waitUntil(() => paused.mock.lastCall);
    (await stand(folder))!.close();
    await stand(folder);

    listen(at);

    expect(await claim).toBeUndefined();
  });
});
