// The application that the deployment scenarios run. It embeds a node, stops it on SIGTERM, and makes the
// cache calls that the parent process (platform.ts) sends it.

import dns from "node:dns";
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { serveParent } from "../../src/benchmarks/child.ts";
import { CacheError, type EmbeddedNode, startNode } from "../../src/index.ts";
import { type Application, type Call, type Launch, type Outcome, SERVICE_NAME } from "./messages.ts";

const UNMEASURED = { timeout: 60_000 };

/** The node, from its start until SIGTERM. */
let serving: EmbeddedNode | undefined;

async function start({ options, hostsFile }: Launch): Promise<void> {
  resolveServiceFrom(hostsFile);
  const node = await startNode({ logLevel: "info", ...options });
  serving = node;
  process.once("SIGTERM", async () => {
    serving = undefined;
    await node.stop();
    // Once this empty message is written, so are the last replies.
    setImmediate(() => process.send?.([], undefined, undefined, () => process.exit(0)));
  });
}

/** Patches `dns.lookup` to resolve the service name from `hostsFile` instead of a DNS server. */
function resolveServiceFrom(hostsFile: string): void {
  const systemLookup = dns.lookup;
  const lookup = (host: string, options: dns.LookupAllOptions, done: LookupCallback): void => {
    if (host !== SERVICE_NAME) {
      systemLookup(host, options, done);
      return;
    }
    const hosts = JSON.parse(readFileSync(hostsFile, "utf8")) as string[];
    const error = hosts.length === 0 ? Object.assign(new Error(host), { code: "ENOTFOUND" }) : null;
    const found = hosts.map((address) => ({ address, family: 4 }));
    setImmediate(() => (options.all ? done(error, found) : done(error, hosts[0] ?? "", 4)));
  };
  Object.assign(dns, { lookup });
  syncBuiltinESMExports();
}

type LookupCallback = (error: Error | null, found: string | dns.LookupAddress[], family?: number) => void;

async function perform(node: EmbeddedNode, call: Call): Promise<unknown> {
  switch (call.kind) {
    case "get":
      return node.cache().get(call.key);
    case "set":
      return node.cache().set(call.key, call.value);
    case "delete":
      return node.cache().delete(call.key);
    case "fill":
      return node.cache().setMany(call.entries, UNMEASURED);
    case "audit":
      return node.cache().getMany(call.keys, { ...UNMEASURED, read: "quorum" });
    case "status":
      return node.status();
  }
}

async function outcomeOf(work: Promise<unknown>): Promise<Outcome> {
  try {
    return { kind: "done", value: await work };
  } catch (error) {
    if (!(error instanceof CacheError)) {
      // Any other error is a bug, and must count as a crash instead of a failed call.
      console.error(error);
      process.exit(1);
    }
    return { kind: "failed", error: `${error.code}: ${error.message}`, applied: error.applied ?? "maybe" };
  }
}

serveParent({
  start: (launch) => outcomeOf(start(launch)),
  call: async (call) => (serving === undefined ? { kind: "refused" } : outcomeOf(perform(serving, call))),
} satisfies Application);
