// Predicts whether `dns.lookup` of a name would end at once, without taking one of the threads that it needs.
// The probe's addresses are never used: only the system's resolver knows which source and suffix apply.

import dns from "node:dns";
import { readFile } from "node:fs/promises";
import { clearTimeout, setTimeout } from "../time/real-timers.ts";

/** A name server that takes longer counts as silent. */
const PROMPT_MS = 1_000;
/** Longer than `PROMPT_MS`, so that a second name server cannot hide a silent first one. */
const RESOLVER_OPTIONS = { timeout: 5_000, tries: 1 };

/** Whether the hosts file has the name, or each query for it gets a prompt response, even a negative one. */
export async function isLookupPrompt(name: string): Promise<boolean> {
  const hosts = (await linesOf("/etc/hosts")).flat();
  if (name === "localhost" || hosts.includes(name.toLowerCase())) return true;
  const names = searchList(name, await linesOf("/etc/resolv.conf"));
  const resolver = new dns.promises.Resolver(RESOLVER_OPTIONS);
  let isPrompt = true;
  const timer = setTimeout(() => {
    isPrompt = false;
    resolver.cancel();
  }, PROMPT_MS);
  const queries = names.map((each) => Promise.allSettled([resolver.resolve4(each), resolver.resolve6(each)]));
  // The system stops at the first name with an address, so a silent domain after that one delays nothing.
  for (const query of queries) if ((await query).some(({ status }) => status === "fulfilled")) break;
  clearTimeout(timer);
  resolver.cancel();
  return isPrompt;
}

/** The names that the system's resolver tries, in its order: see resolv.conf(5). */
function searchList(name: string, settings: readonly (readonly string[])[]): readonly string[] {
  if (name.endsWith(".")) return [name];
  const [, ...suffixes] = settings.findLast(([word]) => word === "search" || word === "domain") ?? [];
  const ndots = settings.flat().findLast((word) => word.startsWith("ndots:")) ?? "ndots:1";
  const names = suffixes.map((suffix) => `${name}.${suffix}`);
  return name.split(".").length > Number(ndots.split(":")[1]) ? [name, ...names] : [...names, name];
}

/** Returns the words of each line, without comments. A missing file has none. */
async function linesOf(file: string): Promise<readonly (readonly string[])[]> {
  const text = await readFile(file, "utf8").catch(() => "");
  return text
    .toLowerCase()
    .split("\n")
    .map((line) => line.replace(/#.*/, "").trim().split(/\s+/));
}
