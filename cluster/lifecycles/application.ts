// The application that the deployment scenarios run. It embeds a node, stops it on SIGTERM, and makes the
// cache calls that the parent process (platform.ts) sends it.

import dns from "node:dns";
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { CacheError, type EmbeddedNode, startNode } from "../../src/index.ts";
import { type Call, type Launch, type Outcome, type Request, SERVICE_NAME, START_ID } from "./messages.ts";

const UNMEASURED = { timeout: 60_000 };

async function main({ options, hostsFile }: Launch): Promise<void> {
  process.on("disconnect", () => process.exit(1));
  resolveServiceFrom(hostsFile);
  const starting = startNode({ logLevel: "info", ...options });
  const started = await outcomeOf(starting.then(() => undefined));
  if (started.kind === "failed") {
    await reply(START_ID, started);
    process.exit(1);
  }
  const node = await starting;
  let isStopping = false;
  let lastReply = reply(START_ID, started);
  process.on("message", async ({ id, call }: Request) => {
    lastReply = reply(id, isStopping ? { kind: "refused" } : await outcomeOf(perform(node, call)));
  });
  process.once("SIGTERM", async () => {
    isStopping = true;
    await node.stop();
    await lastReply;
    process.exit(0);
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
    if (!(error instanceof CacheError)) throw error;
    return { kind: "failed", error: `${error.code}: ${error.message}`, applied: error.applied ?? "maybe" };
  }
}

function reply(id: number, outcome: Outcome): Promise<unknown> {
  return new Promise((resolve) => process.send?.({ id, outcome }, undefined, undefined, resolve));
}

await main(JSON.parse(process.argv[2] ?? "") as Launch);
