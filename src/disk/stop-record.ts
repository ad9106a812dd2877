// The file `last-stop` in the data folder, which says how far the newest snapshot can be trusted
// (`core/replica/copy-trust-rules.ts`). It is apart from the snapshot because it changes while the snapshot
// does not. Without the file, as after a crash or an earlier release, the snapshot counts as periodic.
//
// The file names the snapshot that it describes, so it does not apply to one that was added later.

import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import type { StopKind } from "../core/shared/warm-start.ts";
import { openDurable } from "../io/os/durable-file.ts";
import { snapshotNames, syncFolder } from "./data-folder.ts";
import { giveToFolderOwner } from "./file-owner.ts";

const FILE_NAME = "last-stop";

/** How the node that wrote the newest snapshot stopped; `undefined` if that is not recorded. */
export async function readStopRecord(folder: string): Promise<StopKind | undefined> {
  const text = await readFile(join(folder, FILE_NAME), "utf8").catch(() => "");
  const [kind, snapshot] = text.trim().split(" ");
  const isKnown = kind === "clean" || kind === "outlived";
  return isKnown && snapshot === (await snapshotNames(folder)).at(-1) ? kind : undefined;
}

/** Records durably how the node stopped. `undefined` removes the record. */
export async function writeStopRecord(folder: string, kind: StopKind | undefined): Promise<void> {
  const file = join(folder, FILE_NAME);
  const snapshot = (await snapshotNames(folder)).at(-1);
  if (kind === undefined || snapshot === undefined) await rm(file, { force: true });
  else {
    const handle = await openDurable(file, "w");
    try {
      await handle.writeFile(`${kind} ${snapshot}\n`);
      await handle.sync();
    } finally {
      await handle.close();
    }
  }
  await giveToFolderOwner(file);
  await syncFolder(folder);
}
