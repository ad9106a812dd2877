import { createSocket } from "node:dgram";
import dns from "node:dns";
import { once } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { isLookupPrompt } from "../../../../src/io/network/lookup-probe.ts";

vi.mock("node:fs/promises", () => ({
  readFile: async (file: string) =>
    file === "/etc/hosts" ? "10.0.0.1\tListed.test # cache.test\n" : "search office.test\n",
}));

const NO_SUCH_NAME = 0x8183;
const TYPE_AAAA = "\x00\x00\x1c\x00\x01";

/** Directs resolvers to a name server that drops the queries with this text, and knows no name. */
async function startNameServer(dropped: string): Promise<void> {
  const socket = createSocket("udp4", (query, { port, address }) => {
    query.writeUInt16BE(NO_SUCH_NAME, 2);
    if (!query.includes(dropped)) socket.send(query, port, address);
  });
  await once(socket.bind(0, "127.0.0.1"), "listening");
  const { Resolver } = dns.promises;
  dns.promises.Resolver = class extends Resolver {
    constructor(options?: dns.ResolverOptions) {
      super(options);
      this.setServers([`127.0.0.1:${socket.address().port}`]);
    }
  };
  onTestFinished(() => {
    dns.promises.Resolver = Resolver;
    socket.close();
  });
}

test.each([
  [true, "every query is answered", "cache.test", "nothing"],
  [true, "the hosts file has the name", "listed.test", "test"],
  [false, "the name server is silent", "cache.test", "test"],
  [false, "a search domain is silent", "cache.test", "office"],
  [false, "queries for IPv6 are dropped", "cache.test", TYPE_AAAA],
])("isLookupPrompt returns %s when %s", async (expected, _, name, dropped) => {
  await startNameServer(dropped);

  expect(await isLookupPrompt(name)).toBe(expected);
});
