// Reads the journals of a snapshot. A crash can leave a file's last frame torn, which is ignored: its changes
// were not acknowledged. Damage elsewhere hides changes, and so may a restart of the system: a loss of power
// takes the end of the file without a trace. A backup is meant to end where it does.

import { type FileHandle, open, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { FrameReader, readAt } from "./frame-reader.ts";
import { checkJournalPreamble, type JournalHead, readJournalHead } from "./journal-format.ts";
import type { JournalReplay } from "./journal-replay.ts";
import {
  checkFormat,
  DamagedSnapshot,
  FRAME,
  FRAME_HEADER_BYTES,
  PREAMBLE_BYTES,
  TruncatedFrame,
} from "./snapshot-format.ts";
import { currentBoot, isSameBoot } from "./system-boot.ts";

const CHUNK_BYTES = 64 * 1024;

/** Applies a journal. @throws {DamagedSnapshot} when changes may be missing; {NewerFormat} */
export async function replayJournal(file: string, replay: JournalReplay): Promise<void> {
  const handle = await open(file, "r");
  try {
    const { head, frames } = await openFrames(handle);
    const boot = await currentBoot();
    const isWhole = replay.isBackup || isSameBoot(head.boot ?? boot, boot);
    checkFormat(isWhole, "may lack its last second, because the machine has restarted or is another");
    const { size } = await handle.stat();
    while (frames.at < size) {
      const { at } = frames;
      const frame = await frames.next().catch((error: unknown) => {
        if (!(error instanceof DamagedSnapshot)) throw error;
        return error;
      });
      if (frame instanceof DamagedSnapshot)
        return checkFormat(
          frame instanceof TruncatedFrame || (await isBlank(handle, at + FRAME_HEADER_BYTES)),
        );
      if (!frame.isIntact) return checkFormat(await isBlank(handle, frames.at));
      replay.take(frame.header, frame.payload);
    }
  } finally {
    await handle.close();
  }
}

/** Whether the file is a copy of a journal that began with or soon after an operator's snapshot. */
export async function isBackupJournal(file: string): Promise<boolean> {
  const handle = await open(file, "r");
  try {
    const { backupOf } = (await openFrames(handle)).head;
    if (backupOf === undefined) return false;
    const { inode, birthNs } = await fileIdentityOf(handle);
    // A copy can get the inode of a deleted original. Some systems give the last change as the time of birth.
    const folder = await stat(dirname(file), { bigint: true });
    return (
      inode !== backupOf.inode || (birthNs !== backupOf.birthNs && folder.birthtimeNs !== folder.ctimeNs)
    );
  } catch (error) {
    if (error instanceof DamagedSnapshot) return false;
    throw error;
  } finally {
    await handle.close();
  }
}

/** What a file keeps through a rename and a reboot, and a copy does not. */
export async function fileIdentityOf(handle: FileHandle): Promise<NonNullable<JournalHead["backupOf"]>> {
  const { ino, birthtimeNs } = await handle.stat({ bigint: true });
  return { inode: String(ino), birthNs: String(birthtimeNs) };
}

async function openFrames(handle: FileHandle): Promise<{ head: JournalHead; frames: FrameReader }> {
  checkJournalPreamble(await readAt(handle, 0, PREAMBLE_BYTES));
  const frames = new FrameReader(handle, PREAMBLE_BYTES);
  const { header, payload, isIntact } = await frames.next();
  checkFormat(header.kind === FRAME.head && isIntact);
  return { head: readJournalHead(payload), frames };
}

/** Whether only zeros follow, as in space that a file system had allocated but not yet written. */
async function isBlank(handle: FileHandle, from: number): Promise<boolean> {
  for (let at = from; ; at += CHUNK_BYTES) {
    const bytes = await readAt(handle, at, CHUNK_BYTES);
    if (bytes.some((byte) => byte !== 0)) return false;
    if (bytes.length < CHUNK_BYTES) return true;
  }
}
