// What callers notice when a node of a full, evicting cache restarts from its snapshot.

import { withProgress } from "../../../src/benchmarks/progress.ts";
import { startRinghold } from "../../../src/benchmarks/rebalance/ringhold.ts";
import { CHANGE_HEAD, CLUSTER, changeCells, measureChange } from "../cluster-change.ts";
import { spread } from "../figures.ts";
import { alternate, type Method } from "../method.ts";
import type { Table } from "../table.ts";

const MEMORY_MIB = 256;
/** The pinned keys that the measured calls use. Other keys fill the rest of the memory. */
const KEYS = 100_000;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const [keys, memoryMib] = [KEYS * scale, Math.ceil(MEMORY_MIB * scale)];
  const { Ringhold: runs } = await alternate(["Ringhold"], { title: "restart", rounds }, async () => {
    const subject = await withProgress(startRinghold({ ...CLUSTER, keys, fullBytes: memoryMib * 2 ** 20 }), {
      describe: () => "Filling the nodes",
      print: console.log,
    });
    return measureChange(subject, { step: "restart", keys, scale });
  });
  return {
    head: ["memory of a node", "seconds to stop and start", ...CHANGE_HEAD],
    rows: [[`${memoryMib} MiB`, spread(runs, (run) => run.startSeconds), ...changeCells(runs)]],
  };
}
