import { createSocket } from "node:dgram";
import dns from "node:dns";
import { once } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { isLookupPrompt } from "../../../../src/io/network/lookup-probe.ts";

vi.mock("node:fs/promises", () => ({
  readFile: async (file: string) =>
    file === "/etc/hosts"
      ? "10.0.0.1\tListed.test # cache.test\n"
      : "search cluster.test office.test\noptions ndots:2\n",
}));

const NO_SUCH_NAME = 0x8183;
const NO_ERROR = 0x8180;
const KNOWN = ["live\x07cluster\x04test\x00", "live\x04test\x00"];
const ADDRESS_RECORD = Buffer.from("c00c000100010000000000047f000001", "hex");
const TYPE_AAAA = "\x00\x00\x1c\x00\x01";

/** Directs resolvers to a name server that drops the queries with this text, and knows two names. */
async function startNameServer(dropped: string): Promise<void> {
  const socket = createSocket("udp4", (query, { port, address }) => {
    if (query.includes(dropped)) return;
    const isKnown = KNOWN.some((name) => query.includes(name));
    const records = isKnown && !query.includes(TYPE_AAAA) ? [ADDRESS_RECORD] : [];
    const head = query.subarray(0, query.indexOf(0, 12) + 5).fill(0, 6, 12);
    head.writeUInt16BE(isKnown ? NO_ERROR : NO_SUCH_NAME, 2);
    head.writeUInt16BE(records.length, 6);
    socket.send([head, ...records], port, address);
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
  [true, "a domain before the silent one has the name", "live", "office"],
  [true, "the name has enough dots to be tried first", "live.cluster.test", "office"],
  [true, "the name ends in a dot", "cache.test.", "office"],
  [false, "a silent domain comes before the name itself", "live.test", "office"],
  [false, "the name server is silent", "cache.test", "test"],
  [false, "a search domain is silent", "cache.test", "office"],
  [false, "queries for IPv6 are dropped", "cache.test", TYPE_AAAA],
])("isLookupPrompt returns %s when %s", async (expected, _, name, dropped) => {
  await startNameServer(dropped);

  expect(await isLookupPrompt(name)).toBe(expected);
});
