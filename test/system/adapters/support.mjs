// Shared by the adapter specs: the library versions under test, the cluster, and keys that it would reject.

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { connect, startNode } from "ringhold";
import { onTestFinished } from "vitest";

/** Whether this run tests the previous major versions of the libraries (see vitest.config.mjs). */
export const isPrevious = process.env.LIBRARIES !== undefined;

/** The folder whose node_modules contains the libraries under test. */
export const libraries = process.env.LIBRARIES ?? import.meta.dirname;

/** The text of docs/adapters.md. */
export const manual = readFileSync(join(import.meta.dirname, "../../../docs/adapters.md"), "utf8");

/** Runs `ringhold cluster` on the cluster that the specs share. */
export function cluster(...args) {
  const command = join(import.meta.dirname, "../../../dist/src/cli/main.js");
  return promisify(execFile)(process.execPath, [
    command,
    "cluster",
    ...args,
    "--state",
    process.env.RINGHOLD_STATE,
  ]);
}

/** Returns the URL of a node that has stopped. */
export async function downUrl() {
  const node = await startNode({ listen: "127.0.0.1:0" });
  await node.stop();
  return node.url;
}

/** Connects to a node with little memory, which stops when the test ends. */
export async function smallCache() {
  const node = await startNode({ listen: "127.0.0.1:0", memory: "16mb" });
  onTestFinished(() => node.stop());
  const cache = await connect(node.url, { timeout: 10_000 });
  onTestFinished(() => cache.close());
  return cache;
}

/** Stores pinned entries until not even an empty one fits. */
export async function fillPinnedQuota(cache) {
  let count = 0;
  for (const size of [65_536, 4096, 256, 0]) {
    const store = () => cache.set(`f${count++}`, "x".repeat(size), { pinned: true });
    while (await store().catch((error) => (error.code === "ERR_FULL" ? false : Promise.reject(error))));
  }
}

/** Distinct keys that an adapter cannot store as they are. Most differ only in their last character. */
export const AWKWARD_KEYS = [
  // Exactly at the key size limit, so it is too long once a prefix is added.
  "k".repeat(1024),
  `${"k".repeat(5000)}a`,
  `${"k".repeat(5000)}b`,
  // Only 300 characters, but more bytes than a key may have.
  "😀".repeat(300),
  "half\ud800",
  "half\ud801",
];
