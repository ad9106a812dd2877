// The input of `ringhold snapshot import`: stdin, a file or a pipe, read once from start to end.

import { open } from "node:fs/promises";
import { UsageError } from "../errors.ts";

const GZIP_MAGIC = Buffer.of(0x1f, 0x8b);

export class ImportSource {
  readonly #name: string;
  readonly #stream: AsyncIterable<Buffer>;
  /** The file size in bytes, or 0 for stdin and pipes. */
  readonly #size: number;
  #bytesRead = 0;

  private constructor(name: string, stream: AsyncIterable<Buffer>, size: number) {
    this.#name = name;
    this.#stream = stream;
    this.#size = size;
  }

  /** Opens the file (stdin for `-`), passes it to `use`, and closes it. @throws {UsageError} if unreadable */
  static async read(file: string, use: (source: ImportSource) => Promise<void>): Promise<void> {
    if (file === "-") return use(new ImportSource("stdin", process.stdin, 0));
    const handle = await open(file, "r").catch((error: unknown) => {
      throw unreadable(file, error);
    });
    try {
      const found = await handle.stat();
      if (found.isDirectory()) throw unreadable(file, { code: "EISDIR" });
      await use(new ImportSource(file, handle.createReadStream(), found.isFile() ? found.size : 0));
    } finally {
      await handle.close();
    }
  }

  /** The share of a file that has been read, 0 to 1; `undefined` for a pipe. */
  get share(): number | undefined {
    return this.#size === 0 ? undefined : Math.min(1, this.#bytesRead / this.#size);
  }

  /** @throws {UsageError} when reading fails, or the bytes are compressed */
  async *chunks(): AsyncGenerator<Buffer> {
    try {
      for await (const chunk of this.#stream) {
        if (this.#bytesRead === 0 && GZIP_MAGIC.equals(chunk.subarray(0, 2)))
          throw new UsageError(`${this.#name} is compressed: gunzip -c FILE | ringhold snapshot import -`);
        this.#bytesRead += chunk.length;
        yield chunk;
      }
    } catch (error) {
      throw error instanceof UsageError ? error : unreadable(this.#name, error);
    }
  }
}

function unreadable(file: string, error: unknown): UsageError {
  return new UsageError(`${file} cannot be read (${(error as NodeJS.ErrnoException).code})`);
}
