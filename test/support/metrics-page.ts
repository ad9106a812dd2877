// Builds a node's metrics page with every metric present, for tests of the manual and of the page's format.

import { EventRecorder } from "../../src/server/observability/events.ts";
import { metricsPage } from "../../src/server/observability/metrics.ts";
import { RequestMetrics } from "../../src/server/observability/request-metrics.ts";
import { aStatus, ONE_EVENT_OF_EACH_TYPE } from "../unit/server/fakes.ts";

const recordNothing = { error() {}, warn() {}, info() {}, debug() {} };

/** Returns the metrics page of a node that has seen every event type and has all optional parts enabled. */
export function fullMetricsPage(): string {
  const events = new EventRecorder(recordNothing);
  for (const event of Object.values(ONE_EVENT_OF_EACH_TYPE)) events.record(event);
  events.record({ type: "clockOff", skewMs: 1, isOff: false });
  const shell = {
    ...{ clients: 1, peerLinks: 2, messagesDroppedTotal: 0, deniedTotal: 0, loopLateMsMax: 0 },
    refusalsTotal: new Map([["ERR_UNAUTHORIZED", 1]]),
    connectionUsage: { total: 0.1, address: 0.2 },
    certificate: { subject: "CN=node", expiresAt: 2_000, warnsAt: 1_000 },
    redis: { connections: 1, commandsTotal: 1, heldUpMs: 0 },
  };
  const snapshots = { writtenTotal: 1, failuresTotal: 0 };
  const cpu = { quotaCores: 0.25, periodsTotal: 10, throttledPeriodsTotal: 1 };
  const status = { ...aStatus(), secrets: { behind: [] } as never, snapshots, cpu };
  const requests = new RequestMetrics();
  for (let read = 0; read < 1_000; read++) requests.hotKeys.read("a");
  return metricsPage({ events, requests }, status, shell);
}
