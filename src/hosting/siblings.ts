// The embedded nodes on this machine that have the same seeds, as one file each in a rendezvous folder.
//
// After a reload, the workers that remain may all be on free ports that no seed names. A new worker then gets
// the seed's port. Without this list it would find only itself there, and bootstrap a second cluster.

import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { identifyProcess, type ProcessIdentity, processState } from "../io/os-process.ts";
import { rendezvousFolder } from "./rendezvous-folder.ts";

interface Sibling extends ProcessIdentity {
  readonly address: string;
}

/** Without a usable temp folder the list is empty, and nodes rely on their seeds alone. */
export class Siblings {
  readonly #topic: string;

  constructor(cluster: string, seeds: readonly string[]) {
    this.#topic = `nodes of ${cluster} at ${[...seeds].sort().join()}`;
  }

  /** Returns the addresses of the nodes whose processes exist, and removes the files of the others. */
  addresses(): readonly string[] {
    const files = attempt(() => {
      const folder = rendezvousFolder(this.#topic);
      return readdirSync(folder).map((name) => join(folder, name));
    });
    return (files ?? []).flatMap((file) => attempt(() => liveAddressIn(file)) ?? []);
  }

  /** Lists a node of this process, which must be in a cluster. Returns a function that removes it again. */
  add(address: string): () => void {
    const file = attempt(() => {
      const path = join(rendezvousFolder(this.#topic), encodeURIComponent(address));
      writeFileSync(path, JSON.stringify({ ...identifyProcess(process.pid), address }));
      return path;
    });
    return () => attempt(() => file !== undefined && rmSync(file));
  }
}

function liveAddressIn(file: string): string | undefined {
  const sibling = JSON.parse(readFileSync(file, "utf8")) as Sibling;
  if (processState(sibling) !== "gone") return sibling.address;
  rmSync(file);
  return undefined;
}

/** Returns `undefined` instead of throwing: another process may be writing or removing the same file. */
function attempt<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}
