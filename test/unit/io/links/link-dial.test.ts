// Dials in an application that has patched its HTTP client, or whose name server is slow.

import dns from "node:dns";
import http from "node:http";
import { syncBuiltinESMExports } from "node:module";
import { createServer, type LookupFunction, Socket } from "node:net";
import { afterEach, expect, test, vi } from "vitest";
import { httpGet } from "../../../../src/local/node-http.ts";
import { lookUp } from "../../../../src/server/links/dns.ts";
import { closeAll, dial, listen, startAcceptor } from "./link-fixture.ts";

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
  closeAll();
});

function resolveAfter(ms: number): { readonly calls: readonly unknown[] } {
  const lookup: LookupFunction = (_name, _options, callback) =>
    setTimeout(callback, ms, null, [{ address: "127.0.0.1", family: 4 }]);
  return vi.spyOn(dns, "lookup").mockImplementation(lookup as never).mock;
}

/** Starts a server that sends the response in small pieces, and returns its address. */
function answering(response: string): Promise<string> {
  const send = async (socket: Socket): Promise<void> => {
    for (const piece of response.match(/.{1,5}/gs) ?? [])
      await new Promise((resolve) => socket.write(piece, () => setImmediate(resolve)));
    socket.end();
  };
  return listen(createServer({ noDelay: true }, (socket) => send(socket.on("error", () => {}).resume())));
}

test("dialLink and httpGet reach a node when mocks claim node:http and sockets that begin with GET", async () => {
  const { address } = await startAcceptor();
  const request = vi.spyOn(http, "request");
  const write = vi.spyOn(Socket.prototype, "write");
  syncBuiltinESMExports();

  expect((await dial(address)).link?.isOpen).toBe(true);
  expect(await httpGet(address, "/healthz")).toEqual({ status: 404, body: "" });

  expect(request).not.toHaveBeenCalled();
  expect(write.mock.calls.filter(([chunk]) => String(chunk).startsWith("GET"))).toEqual([]);
});

test.each([
  ["ERR_PROTOCOL", "accepts another key", "HTTP/1.1 101 OK\r\nSec-WebSocket-Accept: x\r\n\r\n"],
  ["ERR_PROTOCOL", "has endless headers", `HTTP/1.1 101 OK\r\n${"a: b\r\n".repeat(3_000)}`],
  ["ERR_UNREACHABLE", "ends within its headers", "HTTP/1.1 101 OK\r\n"],
  ["ERR_UNREACHABLE", "is a proxy's 502", "HTTP/1.0 502\r\n\r\n"],
])("dialLink rejects with %s when the response %s", async (code, _, response) => {
  await expect(dial(await answering(response))).rejects.toMatchObject({ code });
});

test.each([
  ["Content-Length: 4", "aéb"],
  ["Transfer-Encoding: chunked", "3\r\naé\r\n1\r\nb\r\n0\r\n\r\n"],
])("httpGet returns a body only if it is whole, with %s", async (header, body) => {
  const head = `HTTP/1.1 200 OK\r\n${header}\r\n\r\n`;
  const half = body.slice(0, body.length / 2);

  expect(await httpGet(await answering(head + body), "/")).toEqual({ status: 200, body: "aéb" });
  await expect(httpGet(await answering(head + half), "/")).rejects.toThrow("cut short");
});

test("dialLink connects after one lookup when the lookup takes longer than a dial", async () => {
  const address = (await startAcceptor()).address.replace("127.0.0.1", "slow.test");
  const { calls } = resolveAfter(1_100);

  await expect(dial(address, { timeoutMs: 50 })).rejects.toThrow("the DNS lookup did not finish");
  await vi.waitFor(() => dial(address, { timeoutMs: 200 }), 4_000);
  await dial(address);

  expect(calls).toHaveLength(1);
});

test("lookUp joins a lookup in flight, and asks again after a fast answer", async () => {
  const { calls } = resolveAfter(1);

  await Promise.all([lookUp("fast.test"), lookUp("fast.test")]);
  await lookUp("fast.test");

  expect(calls).toHaveLength(2);
});
