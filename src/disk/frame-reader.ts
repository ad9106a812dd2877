// Reads the frames of a snapshot or a journal in file order, in large chunks.

import {
  FRAME_HEADER_BYTES,
  type FrameHeader,
  isIntact,
  paddedLength,
  readFrameHeader,
  TruncatedFrame,
} from "./snapshot-format.ts";

/** Bytes per file read. A larger frame is read in one larger chunk. */
const CHUNK_BYTES = 1024 * 1024;

/** Where a snapshot is read from: the methods of a file handle that the reader uses. */
export interface SnapshotInput {
  stat(): Promise<{ readonly size: number }>;
  read(target: Buffer, offset: number, length: number, position: number): Promise<{ bytesRead: number }>;
  close(): Promise<void>;
}

interface Chunk {
  readonly position: number;
  readonly bytes: Buffer<ArrayBuffer>;
}

/** Reads frames sequentially, with read-ahead: the next chunk loads while the current one is parsed. */
export class FrameReader {
  readonly #handle: SnapshotInput;
  /** The buffered part of the file, which starts at a frame boundary. */
  #chunk: Chunk;
  #offset = 0;
  /** The read-ahead of the next file chunk. It starts at the first frame that is incomplete in `#chunk`. */
  #next: Promise<Chunk> | undefined;

  constructor(handle: SnapshotInput, position: number) {
    this.#handle = handle;
    this.#chunk = { position, bytes: Buffer.alloc(0) };
  }

  /** The file offset of the next frame. */
  get at(): number {
    return this.#chunk.position + this.#offset;
  }

  /** @throws {DamagedSnapshot} when the frame's header is corrupt or the file is truncated */
  async next(): Promise<Frame> {
    if (!this.#has(FRAME_HEADER_BYTES)) await this.#read(FRAME_HEADER_BYTES);
    const header = readFrameHeader(this.#chunk.bytes, this.#offset);
    const length = FRAME_HEADER_BYTES + paddedLength(header.length);
    if (!this.#has(length)) await this.#read(length);
    const { bytes } = this.#chunk;
    const start = this.#offset + FRAME_HEADER_BYTES;
    this.#offset += length;
    const payload = bytes.subarray(start, start + header.length);
    return { header, payload, isIntact: isIntact(header, bytes, start) };
  }

  #has(length: number): boolean {
    return this.#chunk.bytes.length - this.#offset >= length;
  }

  /** Buffers at least `length` bytes from the current offset, or throws if the file ends first. */
  async #read(length: number): Promise<void> {
    const position = this.at;
    const free = this.#chunk.bytes;
    let chunk = await this.#next;
    if (chunk?.position !== position || chunk.bytes.length < length)
      chunk = await this.#chunkAt(position, Math.max(length, CHUNK_BYTES), chunk?.bytes);
    if (chunk.bytes.length < length) throw new TruncatedFrame("is truncated");
    this.#chunk = chunk;
    this.#offset = 0;
    this.#next = undefined;
    if (chunk.bytes.length < CHUNK_BYTES) return;
    this.#next = this.#chunkAt(position + completeFramesSize(chunk.bytes), CHUNK_BYTES, free);
    // Prevents an unhandled rejection. A read error is thrown later, when the chunk is awaited.
    this.#next.catch(() => {});
  }

  async #chunkAt(position: number, length: number, room?: Buffer<ArrayBuffer>): Promise<Chunk> {
    return { position, bytes: await readAt(this.#handle, position, length, room) };
  }
}

/** The total size of the complete frames in `bytes`, according to their length fields. */
function completeFramesSize(bytes: Buffer): number {
  let at = 0;
  while (at + FRAME_HEADER_BYTES <= bytes.length) {
    const length = bytes.readUInt32LE(at + 4);
    const rest = bytes.length - at - FRAME_HEADER_BYTES;
    if (length > rest || paddedLength(length) > rest) break;
    at += FRAME_HEADER_BYTES + paddedLength(length);
  }
  return at;
}

/** Reads up to `length` bytes at `position`. @param room A buffer to reuse if it is large enough. */
export async function readAt(
  handle: SnapshotInput,
  position: number,
  length: number,
  room: Buffer<ArrayBuffer> = Buffer.alloc(0),
): Promise<Buffer<ArrayBuffer>> {
  const isEnough = room.buffer.byteLength >= paddedLength(length);
  const bytes = Buffer.from(isEnough ? room.buffer : new ArrayBuffer(paddedLength(length)), 0, length);
  let filled = 0;
  while (filled < length) {
    const { bytesRead } = await handle.read(bytes, filled, length - filled, position + filled);
    if (bytesRead === 0) break;
    filled += bytesRead;
  }
  return bytes.subarray(0, filled);
}

/** A frame read from the file. Its `payload` is valid until the next frame is read. */
export interface Frame {
  readonly header: FrameHeader;
  readonly payload: Buffer;
  readonly isIntact: boolean;
}
