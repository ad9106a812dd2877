// The resident memory of one node, as a fixed part and the bytes for each further entry. Dividing the growth
// by the entries would charge them for the JavaScript heap, which grows under any load and then stays.

import { forEachIndex } from "../../../src/benchmarks/load/bulk-retries.ts";
import { openTarget } from "../../../src/benchmarks/load/clients.ts";
import { keyOf, textOf } from "../../../src/benchmarks/load/workload.ts";
import { startRedisServers, startRingholdNodes } from "../../../src/benchmarks/peers/start-servers.ts";
import { residentBytesOf } from "../../../src/io/os/os-process.ts";
import { spread } from "../figures.ts";
import { alternate, MAIN_SIDES, type MainSide, type Method } from "../method.ts";
import type { Table } from "../table.ts";

const FIRST_ENTRIES = 1_000_000;
/** Both indexes grow by doubling, so the stretch is long enough to include that. */
const FURTHER_ENTRIES = 2_000_000;
const VALUE = textOf(100);
const BATCH = 250;
const BATCHES_IN_FLIGHT = 4;

type Result = Readonly<Record<"emptyBytes" | "fixedBytes" | "entryBytes", number>>;

export async function measure({ rounds, scale }: Method): Promise<Table> {
  const runs = await alternate(MAIN_SIDES, { title: "memory", rounds }, (side) => fillServer(side, scale));
  return {
    head: ["cache", "empty, MB", "fixed part, MB", "bytes for each further entry"],
    rows: MAIN_SIDES.map((side) => [
      side,
      spread(runs[side], (run) => run.emptyBytes / 1e6),
      spread(runs[side], (run) => run.fixedBytes / 1e6),
      spread(runs[side], (run) => run.entryBytes),
    ]),
  };
}

async function fillServer(side: MainSide, scale: number): Promise<Result> {
  const [first, further] = [FIRST_ENTRIES * scale, FURTHER_ENTRIES * scale];
  await using server = await (side === "Ringhold"
    ? startRingholdNodes(1, ["--memory", "1gb", "--replicas", "1"])
    : startRedisServers(1));
  const client = side === "Ringhold" ? "ringhold" : "ioredis";
  const writer = await openTarget({ client, addresses: server.addresses, isStandalone: true });
  let entries = 0;
  const bytesWith = async (count: number): Promise<number> => {
    await forEachIndex({ count: (count - entries) / BATCH, callers: BATCHES_IN_FLIGHT }, () =>
      writer.setMany(Array.from({ length: BATCH }, () => [keyOf(VALUE.length, entries++), VALUE])),
    );
    return residentBytesOf(server.pids[0]!); // one server was started
  };
  try {
    const emptyBytes = await bytesWith(0);
    const firstBytes = await bytesWith(first);
    const entryBytes = ((await bytesWith(first + further)) - firstBytes) / further;
    return { emptyBytes, fixedBytes: firstBytes - first * entryBytes, entryBytes };
  } finally {
    await writer.close();
  }
}
