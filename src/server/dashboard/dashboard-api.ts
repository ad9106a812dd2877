// The server side of the dashboard, behind one facade for the rest of the node.

import type { MemberId } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { Input } from "../../core/machine.ts";
import type { ReportMessage } from "../../core/messages/nodes.ts";
import type { ClientReply } from "../../core/messages/replies.ts";
import type { NodeStatus } from "../../core/status.ts";
import type { Store } from "../../core/store/store.ts";
import type { KeyReport } from "../../dashboard/report.ts";
import { readNow } from "../../io/clock.ts";
import type { RequestMetrics } from "../observability/request-metrics.ts";
import { ClusterReports } from "./cluster-report.ts";
import { KeyLookup } from "./key-lookup.ts";
import { OwnReport } from "./own-report.ts";
import type { PageSources } from "./routes.ts";

export interface DashboardApiPorts {
  /** The core's status; `status` adds the shell's fields to it. */
  coreStatus(): NodeStatus;
  status(): NodeStatus;
  readonly view: ClusterView;
  /** `undefined` with a test's core. */
  store(): Store | undefined;
  clients(): number;
  readonly metrics: RequestMetrics;
  feed(input: Input): void;
  /** The cluster's wall time. */
  wallMs(): number;
  /** Sends to another member; false when that is not possible. */
  tell(member: MemberId, message: ReportMessage): boolean;
}

/** Combines this node's report, the cluster report and key lookups for the dashboard. */
export class DashboardApi implements PageSources {
  /** The shell feeds it events and heartbeats. */
  readonly own: OwnReport;
  readonly #reports: ClusterReports;
  readonly #lookup: KeyLookup;

  constructor(ports: DashboardApiPorts) {
    const { view, metrics, store, clients, status, tell, feed, wallMs } = ports;
    this.own = new OwnReport({
      ...{ store, clients, metrics },
      status: ports.coreStatus,
      ring: () => view.ring,
    });
    this.#reports = new ClusterReports({
      ...{ status, view, tell },
      own: (sinceMs) => this.own.make(sinceMs),
      nowMs: () => this.own.nowMs,
    });
    this.#lookup = new KeyLookup({ feed, view, wallMs, monoMs: () => readNow().monoMs });
  }

  cluster(sinceRound: number): Promise<string> {
    return this.#reports.since(sinceRound);
  }

  key(key: string): Promise<KeyReport> {
    return this.#lookup.find(key);
  }

  /** Handles a peer's report request or report. */
  hear(from: MemberId, message: ReportMessage): void {
    this.#reports.hear(from, message);
  }

  /** Handles a reply of the core for `DASHBOARD_HANDLE`. */
  reply(message: ClientReply): void {
    this.#lookup.reply(message);
  }
}
