// A job that cron starts on every server, and that one of them runs per day.
//
// The lock prevents concurrent runs, and a marker key prevents repeated runs. The other servers wait for the
// lock, so one of them takes over if the first one fails.

import { readFile, writeFile } from "node:fs/promises";
import { connect } from "ringhold";

const { RINGHOLD_URL = "ringhold://127.0.0.1:7400", RINGHOLD_SECRET } = process.env;
const day = process.argv[2] ?? new Date().toISOString().slice(0, 10);
const marker = `report-done:${day}`;

const cache = await connect(RINGHOLD_URL, { secret: RINGHOLD_SECRET, timeout: 30_000 });
try {
  const lock = await cache.lock("nightly-report", { wait: "1h" });
  if (await cache.has(marker, { read: "quorum" })) {
    console.log(`The report of ${day} is already done`);
  } else {
    console.log(`Writing the report of ${day}`);
    await writeReport(lock.signal);
    // Pinned, so that a full cache does not evict it. A crash just before this line repeats the job.
    await cache.set(marker, true, { ttl: "48h", pinned: true });
  }
} finally {
  // This also releases the lock.
  await cache.close();
}

/** The signal aborts the work if the lock is lost. */
async function writeReport(signal) {
  const orders = JSON.parse(await readFile("orders.json", { encoding: "utf8", signal }));
  const cents = orders.reduce((sum, order) => sum + order.cents, 0);
  await writeFile(`report-${day}.json`, JSON.stringify({ orders: orders.length, cents }), { signal });
}
