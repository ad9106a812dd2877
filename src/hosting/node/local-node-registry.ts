// A registry of the embedded nodes on this machine that have the same seeds: one file each in a temp folder.
//
// A starting worker process uses the registered nodes as extra seeds. This matters in a rolling restart. A
// new worker that finds the configured seed port taken listens on a random port. When the port's old owner
// exits, no node is left at the seed address, and the next worker takes that port. Without the registry, that
// worker would find only itself and start a second cluster.

import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { identifyProcess, type ProcessIdentity, processState } from "../../io/os/os-process.ts";
import { unlessMissing } from "../../io/os/system-files.ts";
import { rendezvousFolder } from "../channel/shared-temp-folder.ts";

interface Sibling extends ProcessIdentity {
  readonly address: string;
  /** Whether the node runs in a host, and not inside one worker. */
  readonly isShared?: boolean;
}

/** Registers and lists the embedded nodes on this machine. The list is empty without a usable temp folder. */
export class LocalNodeRegistry {
  readonly #topic: string;

  constructor(cluster: string, seeds: readonly string[]) {
    this.#topic = `nodes of ${cluster} at ${[...seeds].sort().join()}`;
  }

  /** Returns the addresses of the registered nodes. Unregisters and omits those whose process has exited. */
  addresses(): readonly string[] {
    return this.#live().map(({ address }) => address);
  }

  /** The number of registered nodes that run inside a worker. */
  inProcessCount(): number {
    return this.#live().filter(({ isShared }) => isShared !== true).length;
  }

  #live(): readonly Sibling[] {
    const files = unlessMissing(() => {
      const folder = rendezvousFolder(this.#topic);
      return readdirSync(folder).map((name) => join(folder, name));
    });
    return (files ?? []).flatMap((file) => unlessMissing(() => liveSiblingIn(file)) ?? []);
  }

  /** Registers a node of this process that has joined a cluster. Returns a function that unregisters it. */
  add(address: string, isShared: boolean): () => void {
    const file = unlessMissing(() => {
      const path = join(rendezvousFolder(this.#topic), encodeURIComponent(address));
      writeFileSync(path, JSON.stringify({ ...identifyProcess(process.pid), address, isShared }));
      return path;
    });
    return () => unlessMissing(() => file !== undefined && rmSync(file));
  }
}

function liveSiblingIn(file: string): Sibling | undefined {
  const sibling = JSON.parse(readFileSync(file, "utf8")) as Sibling;
  if (processState(sibling) !== "gone") return sibling;
  rmSync(file);
  return undefined;
}
