// The dashboard's HTTP routes: the page at `/`, and its API under `/page/`. All are read-only, so cross-site
// request forgery (CSRF) through a logged-in browser can change nothing.

import { type Grants, maySeeKey } from "../../base/connection/acl-grants.ts";
import { escaped, NAMESPACE_MARK } from "../../base/keys/nested-names.ts";
import type { CopyState } from "../../core/read/key-state.ts";
import type { ClusterReport, KeyReport, SearchReport } from "../../dashboard/node-and-cluster-reports.ts";
import { prefixOfPath } from "../../io/namespace-prefix.ts";
import { KEY_BYTES_MAX } from "../../wire/limits.ts";
import type { Answer, PageRequest } from "../observability/http.ts";
import { jsonAnswer, textAnswer } from "../observability/http.ts";

/** The data sources of the routes. */
export interface PageSources {
  /** A `ClusterReport` as JSON. */
  cluster(sinceRound: number): Promise<string>;
  key(key: string): Promise<KeyReport>;
  /** This node's own copy of a key, for `ringhold explain`. */
  copy(key: string): CopyState;
  search(prefixes: readonly string[]): Promise<SearchReport>;
}

/** A search scans all slots once for each prefix, and ignores further ones. */
const SEARCHED_PREFIXES_MAX = 4;
const API_PATHS = ["/page/cluster", "/page/key", "/page/copy", "/page/search"];

/** Answers a dashboard route; `undefined` for any other path. */
export async function pageAnswer(
  { path, query, headers, access }: PageRequest,
  sources: PageSources,
): Promise<Answer | undefined> {
  if (path === "/") {
    const { page } = await import("../../dashboard/page.ts");
    const { html, policy } = await page();
    return {
      status: 200,
      type: "text/html; charset=utf-8",
      body: html,
      headers: {
        "content-security-policy": policy,
        "referrer-policy": "no-referrer",
        "x-frame-options": "DENY",
        "cross-origin-opener-policy": "same-origin",
      },
    };
  }
  if (!API_PATHS.includes(path)) return undefined;
  // Reject cross-site requests, which browsers mark in this header.
  const { "sec-fetch-site": site = "none" } = headers;
  if (site !== "same-origin" && site !== "none")
    return textAnswer(403, "Cross-site requests are not allowed: use this node's dashboard");
  const asked = new URLSearchParams(query);
  if (path === "/page/cluster")
    return json(withGrantedKeys(await sources.cluster(Number(asked.get("since")) || 0), access.grants));
  if (path === "/page/search") return await searchAnswer(asked.getAll("prefix"), access.grants, sources);
  const key = asked.get("key") ?? "";
  if (key === "" || Buffer.byteLength(key) > KEY_BYTES_MAX)
    return textAnswer(400, `Missing or invalid key: pass ?key=... with 1 to ${KEY_BYTES_MAX} bytes`);
  return await (path === "/page/key" ? keyAnswer : copyAnswer)(key, access.grants, sources);
}

/** Removes the keys and prefixes that the user may not read from a `ClusterReport` in JSON. */
function withGrantedKeys(text: string, grants: Grants | undefined): string {
  if (maySeeKey(grants, "")) return text;
  const report = JSON.parse(text) as ClusterReport;
  const nodes = report.nodes.map((node) => ({
    ...node,
    busiest: node.busiest.filter(([key]) => maySeeKey(grants, key)),
    largest: node.largest.filter(([key]) => maySeeKey(grants, key)),
    prefixes: node.prefixes.filter(({ prefix }) => maySeeKey(grants, prefix)),
  }));
  return JSON.stringify({ ...report, nodes } satisfies ClusterReport);
}

/** Searches within the prefixes, and in the namespace that has the first as its name. */
async function searchAnswer(
  [text = "", ...others]: readonly string[],
  grants: Grants | undefined,
  sources: PageSources,
): Promise<Answer> {
  const named = text === "" || text.includes(NAMESPACE_MARK) ? [] : [prefixOfPath(escaped(text))];
  const prefixes = [...new Set([text, ...named, ...others])].slice(0, SEARCHED_PREFIXES_MAX);
  if (prefixes.some((prefix) => Buffer.byteLength(prefix) > KEY_BYTES_MAX))
    return textAnswer(400, `Invalid prefix: pass at most ${KEY_BYTES_MAX} bytes`);
  // Permissions are granted by prefix, so checking the search prefix as a key covers all matching keys.
  const granted = prefixes.filter((prefix) => maySeeKey(grants, prefix));
  if (granted.length > 0) return json(JSON.stringify(await sources.search(granted)));
  const problem = "Your user may not list these keys: search within a prefix that it may read";
  return json(JSON.stringify({ keys: [], hasMore: false, problem } satisfies SearchReport));
}

async function keyAnswer(key: string, grants: Grants | undefined, sources: PageSources): Promise<Answer> {
  if (!maySeeKey(grants, key))
    return json(JSON.stringify({ key, slot: 0, replicas: [], outcome: "forbidden" } satisfies KeyReport));
  return json(JSON.stringify(await sources.key(key)));
}

function copyAnswer(key: string, grants: Grants | undefined, sources: PageSources): Answer {
  if (maySeeKey(grants, key)) return json(JSON.stringify(sources.copy(key)));
  return textAnswer(403, "This user may not read the key");
}

function json(body: string): Answer {
  return jsonAnswer(body, { "cross-origin-resource-policy": "same-origin" });
}
