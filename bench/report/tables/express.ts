// The requests of an Express application, with the SDK's slowest and fastest setup, and at the Redis port.

import { packageFolder } from "../../../src/local/package-folder.ts";
import type { Turn } from "../../lib/call-back-to-back.ts";
import { PORT_MODES, PORT_TITLES } from "../../lib/redis-port.ts";
import { type Comparison, costSummary, costTable } from "../cost-table.ts";
import { type Application, measure as browse, type Setup, withApplication } from "../express/application.ts";
import { alternate, type Method } from "../method.ts";
import { SUMMARY_LABELS, type Table } from "../table.ts";

const WARM_UP_SECONDS = 20;
const TURN_SECONDS = 1.5;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const build = packageFolder();
  const setups: readonly Setup[] = [
    { name: "three nodes", kind: "three nodes", build },
    { name: "local cache with a near cache", kind: "local cache", build, isNear: true },
    ...PORT_MODES.map((kind) => ({ name: PORT_TITLES[kind], kind, build })),
  ];
  const comparisons: Comparison[] = [];
  await withApplication({ name: "Valkey", kind: "redis", build }, WARM_UP_SECONDS * scale, async (peer) => {
    for (const setup of setups) {
      await withApplication(setup, WARM_UP_SECONDS * scale, async (own) => {
        const runs = await alternate(setup.name, rounds, (side) =>
          takeTurn(side === "Ringhold" ? own : peer, TURN_SECONDS * scale),
        );
        comparisons.push({ title: setup.name, runs });
      });
    }
  });
  return {
    ...costTable("requests with", comparisons),
    summary: costSummary(SUMMARY_LABELS.express, comparisons.slice(0, -PORT_MODES.length)),
  };
}

/** The first turn also has the failed requests of the warm-up. */
async function takeTurn(application: Application, seconds: number): Promise<Turn> {
  const { rate, own, servers } = (await browse([application], seconds))[0]!; // one result each
  const { failed } = application.visitors;
  application.visitors.failed = 0;
  return { rate, appMicros: own, serverMicros: servers, failed };
}
