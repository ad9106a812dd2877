// Passes a stopped node's final snapshot from its host to the successor, through memory. To the cluster this
// is a warm restart, and it works without a data folder or a writable disk.

import { type SnapshotInput, SnapshotReader } from "../../disk/snapshot-reader.ts";
import { type SnapshotOutput, writeSnapshot } from "../../disk/snapshot-writer.ts";
import type { FinalState, NodeHosting } from "../../server/node-hosting.ts";
import type { HostChannel } from "../channel/host-channel.ts";
import type { HostMessage, Predecessor } from "../channel/host-messages.ts";

/** As Base64, a chunk fits into one read from the socket. */
const CHUNK_BYTES = 45_000;

export interface Inheritance {
  readonly predecessor: Predecessor;
  /** `undefined` if the node had handed its slots to other members, or was not in sync. */
  readonly open: NodeHosting["inherited"];
  /** Frees the snapshot's memory. */
  discard(): void;
}

export async function sendState(
  channel: HostChannel,
  predecessor: Predecessor,
  state: FinalState | undefined,
): Promise<void> {
  const send = (message: HostMessage): Promise<void> => new Promise((sent) => channel.send(message, sent));
  const output: SnapshotOutput = {
    async write(bytes, offset, length) {
      const bytesWritten = Math.min(length, CHUNK_BYTES);
      await send({ kind: "chunk", base64: bytes.toString("base64", offset, offset + bytesWritten) });
      return { bytesWritten };
    },
    datasync: async () => {},
  };
  if (state !== undefined) await writeSnapshot(output, state, { shouldThrottle: () => false });
  await send({ kind: "transferred", predecessor: { ...predecessor, stop: state?.stop } });
}

/** Resolves once the previous host has disconnected; to `undefined` if the transfer was incomplete. */
export async function receiveState(channel: HostChannel): Promise<Inheritance | undefined> {
  const input = new MemoryInput();
  let predecessor: Predecessor | undefined;
  for await (const message of channel) {
    if (message.kind === "chunk") input.append(Buffer.from(message.base64, "base64"));
    else if (message.kind === "transferred") predecessor = message.predecessor;
  }
  const open: Inheritance["open"] = async () => ({
    reader: await SnapshotReader.open("the previous process", input),
    stop: predecessor?.stop,
  });
  return (
    predecessor && { predecessor, open: input.size > 0 ? open : undefined, discard: () => input.discard() }
  );
}

/** Large enough that the allocator returns a freed block to the system. */
const BLOCK_BYTES = 32 * 1024 * 1024;

/** A file in memory. */
class MemoryInput implements SnapshotInput {
  size = 0;
  #blocks: Buffer[] = [];

  append(bytes: Buffer): void {
    for (let at = 0; at < bytes.length; ) {
      if (this.size % BLOCK_BYTES === 0) this.#blocks.push(Buffer.allocUnsafeSlow(BLOCK_BYTES));
      const copied = bytes.copy(this.#blocks.at(-1)!, this.size % BLOCK_BYTES, at);
      at += copied;
      this.size += copied;
    }
  }

  async stat(): Promise<{ size: number }> {
    return { size: this.size };
  }

  async read(
    target: Buffer,
    offset: number,
    length: number,
    position: number,
  ): Promise<{ bytesRead: number }> {
    const block = position < this.size ? this.#blocks[Math.floor(position / BLOCK_BYTES)] : undefined;
    const start = position % BLOCK_BYTES;
    return {
      bytesRead: block?.copy(target, offset, start, start + Math.min(length, this.size - position)) ?? 0,
    };
  }

  /** Keeps the content, because a node whose port is taken loads it again. */
  async close(): Promise<void> {}

  discard(): void {
    this.#blocks = [];
  }
}
