// A process that makes one kind of call with one client, so that no client shares a heap or JIT state.

import { fileURLToPath } from "node:url";
import type { Servers } from "../../../src/benchmarks/peers/start-servers.ts";
import { callBackToBack } from "../call-back-to-back.ts";
import { serveParent, startChild } from "../child.ts";
import type { Application, Load } from "../comparison.ts";
import { type ClientName, openClient, type Workload } from "./clients.ts";

/** The large values of one row, which all fit into a node's default memory with those of the others. */
const TEXTS_BYTES_MAX = 10_000_000;

interface Task extends Workload, Pick<Servers, "addresses" | "pids"> {
  readonly client: ClientName;
}

/** Resolves when the client has connected, and has written the keys that it will read. */
export function startCaller(task: Task): Promise<Application> {
  return startChild(new URL(import.meta.url), task);
}

async function serve(task: Task): Promise<void> {
  const { client, addresses, pids, operation, hasDocuments, textBytes } = task;
  const calls = await openClient(client, addresses, task);
  const isCounter = operation === "increment" || operation === "rateLimit";
  const length = isCounter ? 5_000 : Math.min(200, Math.floor(TEXTS_BYTES_MAX / (textBytes ?? 1)));
  // Asynchronous writes take turns with default ones, which would have to repair shared keys.
  const suffix = client === "ringhold+async" ? "-async" : "";
  const keys = Array.from(
    { length },
    (_, index) => `${operation}${suffix}:${textBytes ?? (hasDocuments ? "document" : "small")}:${index}`,
  );
  if (operation === "get") for (const key of keys) await calls.set(key);
  const needsNewKeys = operation === "getOrSet" || operation === "lock";
  let made = 0;
  const make = async (): Promise<void> => {
    const key = needsNewKeys ? `${operation}:${process.pid}:${made++}` : keys[made++ % length]!;
    const answer = await calls[operation](key);
    if (operation === "get" && !answer) throw new Error("A stored key is missing");
  };
  serveParent((load: Load) => callBackToBack({ ...load, pids, make }));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await serve(JSON.parse(process.argv[2]!));
