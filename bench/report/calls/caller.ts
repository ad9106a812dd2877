// A process that makes one kind of call with one client, so that no client shares a heap or JIT state.

import { fileURLToPath } from "node:url";
import type { Servers } from "../../../src/benchmarks/peers/start-servers.ts";
import { callBackToBack } from "../call-back-to-back.ts";
import { serveParent, startChild } from "../child.ts";
import type { Application, Load } from "../comparison.ts";
import { type ClientName, openClient, type Workload } from "./clients.ts";

interface Task extends Workload, Pick<Servers, "addresses" | "pids"> {
  readonly client: ClientName;
}

/** Resolves when the client has connected, and has written the keys that it will read. */
export function startCaller(task: Task): Promise<Application> {
  return startChild(new URL(import.meta.url), task);
}

async function serve(task: Task): Promise<void> {
  const { client, addresses, pids, operation, hasDocuments } = task;
  const calls = await openClient(client, addresses, task);
  const length = operation === "increment" ? 5_000 : 200;
  // Asynchronous writes take turns with default ones, which would have to repair shared keys.
  const suffix = client === "ringhold+async" ? "-async" : "";
  const keys = Array.from(
    { length },
    (_, index) => `${operation}${suffix}:${hasDocuments ? "document" : "small"}:${index}`,
  );
  if (operation === "get") for (const key of keys) await calls.set(key);
  let made = 0;
  const make = async (): Promise<void> => {
    const answer = await calls[operation](keys[made++ % length]!); // the index is below the length
    if (operation === "get" && !answer) throw new Error("A stored key is missing");
  };
  serveParent((load: Load) => callBackToBack({ ...load, pids, make }));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await serve(JSON.parse(process.argv[2]!));
