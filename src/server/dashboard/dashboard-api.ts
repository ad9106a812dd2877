// Builds the server side of the dashboard: this node's report, the cluster report, key lookups and searches.

import type { MemberId } from "../../base/ids.ts";
import type { ReportMessage } from "../../core/messages/node-info.ts";
import { readNow } from "../../io/time/clock.ts";
import { type ClusterReportPorts, ClusterReports } from "./cluster-report.ts";
import { CopyQueries } from "./copy-queries.ts";
import { KeyLookup, type KeyLookupPorts } from "./key-lookup.ts";
import { KeySearch } from "./key-search.ts";
import { OwnReport, type OwnReportPorts } from "./node-report.ts";
import type { PageSources } from "./routes.ts";

export type DashboardApiPorts = OwnReportPorts &
  Omit<ClusterReportPorts, "own" | "nowMs"> &
  Omit<KeyLookupPorts, "monoMs" | "askCopy">;

/** The dashboard's components, and the data sources of its HTTP routes. */
export interface DashboardApi extends PageSources {
  readonly own: OwnReport;
  readonly lookup: KeyLookup;
  onPeerMessage(from: MemberId, message: ReportMessage): void;
}

export function createDashboardApi(ports: DashboardApiPorts): DashboardApi {
  const own = new OwnReport(ports);
  const reports = new ClusterReports({ ...ports, own: (ms) => own.make(ms), nowMs: () => own.nowMs });
  const monoMs = (): number => readNow().monoMs;
  const copies: CopyQueries = new CopyQueries({ ...ports, copyOf: (key) => lookup.copyOf(key) });
  const lookup = new KeyLookup({ ...ports, monoMs, askCopy: (member, key) => copies.ask(member, key) });
  const search = new KeySearch({ view: ports.view, scan: (to, range) => lookup.scan(to, range), monoMs });
  return {
    ...{ own, lookup },
    onPeerMessage(from, message) {
      if (message.kind === "copyQuery" || message.kind === "copyReply") copies.onPeerMessage(from, message);
      else reports.onPeerMessage(from, message);
    },
    cluster: (round) => reports.since(round),
    key: (key) => lookup.find(key),
    copy: (key) => lookup.copyOf(key),
    search: (prefixes) => search.find(prefixes),
  };
}
