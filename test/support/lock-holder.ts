// A program that takes a lock, pauses itself with SIGSTOP, and prints whether it still has the lock when it
// is continued. Its arguments are the cluster's URL and the name of the lock.

import { connect } from "../../src/index.ts";

const [url, name] = process.argv.slice(2);
const cache = await connect(url!);
const lock = await cache.lock(name!, { lease: "1s" });
console.log(`token ${lock.token} ${lock.signal.aborted ? "lost" : "mine"}`);
process.kill(process.pid, "SIGSTOP");
// No timer has run since the pause, so reading the signal must itself detect the expired lease.
console.log(lock.signal.aborted ? "lost" : "mine");
await cache.close();
