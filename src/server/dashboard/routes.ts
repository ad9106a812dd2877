// The dashboard's HTTP routes: the page at `/`, and its API under `/page/`. All are read-only, so cross-site
// request forgery (CSRF) through a logged-in browser can change nothing.

import { type Grants, maySeeKey } from "../../base/connection/acl-grants.ts";
import type { CopyState } from "../../core/read/key-state.ts";
import type { ClusterReport, KeyReport, SearchReport } from "../../dashboard/node-and-cluster-reports.ts";
import { KEY_BYTES_MAX } from "../../wire/limits.ts";
import type { Answer, PageRequest } from "../observability/http.ts";

/** The data sources of the routes. */
export interface PageSources {
  /** A `ClusterReport` as JSON. */
  cluster(sinceRound: number): Promise<string>;
  key(key: string): Promise<KeyReport>;
  /** This node's own copy of a key, for `ringhold explain`. */
  copy(key: string): CopyState;
  search(prefix: string): Promise<SearchReport>;
}

const TEXT = "text/plain; charset=utf-8";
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
    return {
      status: 403,
      type: TEXT,
      body: "Cross-site requests are not allowed: use this node's dashboard\n",
    };
  const asked = new URLSearchParams(query);
  if (path === "/page/cluster")
    return json(withGrantedKeys(await sources.cluster(Number(asked.get("since")) || 0), access.grants));
  if (path === "/page/search") return await searchAnswer(asked.get("prefix") ?? "", access.grants, sources);
  const key = asked.get("key") ?? "";
  if (key === "" || Buffer.byteLength(key) > KEY_BYTES_MAX)
    return {
      status: 400,
      type: TEXT,
      body: `Missing or invalid key: pass ?key=... with 1 to ${KEY_BYTES_MAX} bytes\n`,
    };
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

async function searchAnswer(
  prefix: string,
  grants: Grants | undefined,
  sources: PageSources,
): Promise<Answer> {
  if (Buffer.byteLength(prefix) > KEY_BYTES_MAX)
    return { status: 400, type: TEXT, body: `Invalid prefix: pass at most ${KEY_BYTES_MAX} bytes\n` };
  // Permissions are granted by prefix, so checking the search prefix as a key covers all matching keys.
  if (maySeeKey(grants, prefix)) return json(JSON.stringify(await sources.search(prefix)));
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
  return { status: 403, type: TEXT, body: "This user may not read the key\n" };
}

function json(body: string): Answer {
  const headers = { "cross-origin-resource-policy": "same-origin" };
  return { status: 200, type: "application/json", body: `${body}\n`, headers };
}
