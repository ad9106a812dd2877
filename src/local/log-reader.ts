// Reads the logs of a local cluster's nodes, merged by time. Only a chunk of each file is held in memory.

import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import type { StateDirectory } from "./state-directory.ts";

/** A line that is longer than this is returned in pieces. */
const CHUNK_BYTES = 256 * 1024;
const NEWLINE = 0x0a;

export interface LogLine {
  readonly node: string;
  /** For a line that is not the logger's, such as a stack trace, the time of the line before it, or 0. */
  readonly atMs: number;
  /** The logger's JSON, or else the line as `msg`. */
  readonly fields: Readonly<Record<string, unknown>>;
}

export class LogReader {
  readonly #directory: StateDirectory;
  readonly #files = new Map<string, LogFile>();

  constructor(directory: StateDirectory) {
    this.#directory = directory;
  }

  /** Yields the nodes' new lines. Unless `isLast`, an unfinished line is left for the next call. */
  *read(names: readonly string[], { isLast }: { readonly isLast: boolean }): Generator<LogLine> {
    for (const name of names)
      if (!this.#files.has(name)) this.#files.set(name, new LogFile(name, this.#directory.logFile(name)));
    const heads = names.flatMap((name) => {
      const lines = this.#files.get(name)!.lines(isLast);
      const { value: line } = lines.next();
      return line === undefined ? [] : { lines, line };
    });
    while (heads.length > 0) {
      const first = heads.reduce((a, b) => (b.line.atMs < a.line.atMs ? b : a));
      yield first.line;
      const { value: line } = first.lines.next();
      if (line === undefined) heads.splice(heads.indexOf(first), 1);
      else first.line = line;
    }
  }
}

class LogFile {
  readonly #node: { readonly name: string; readonly path: string };
  #offset = 0;
  /** Tells the file from a later one at its path. */
  #inode = 0;
  #atMs = 0;

  constructor(name: string, path: string) {
    this.#node = { name, path };
  }

  *lines(isLast: boolean): Generator<LogLine, undefined> {
    for (;;) {
      const chunk = this.#readChunk();
      const isCut = isLast || chunk.length === CHUNK_BYTES;
      const end = chunk.lastIndexOf(NEWLINE) + 1 || (isCut ? chunk.length : 0);
      if (end === 0) return;
      this.#offset += end;
      for (const text of chunk.toString("utf8", 0, end).split(/\r?\n/))
        if (text !== "") yield this.#parse(text);
    }
  }

  #readChunk(): Buffer {
    let file: number;
    try {
      file = openSync(this.#node.path, "r");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return Buffer.alloc(0);
      throw error;
    }
    try {
      const { ino, size } = fstatSync(file);
      if (ino !== this.#inode || size < this.#offset) this.#offset = 0;
      this.#inode = ino;
      const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size - this.#offset));
      return chunk.subarray(0, readSync(file, chunk, 0, chunk.length, this.#offset));
    } finally {
      closeSync(file);
    }
  }

  #parse(text: string): LogLine {
    const fields = loggerFields(text) ?? { msg: text };
    this.#atMs = Date.parse(`${fields.time}`) || this.#atMs;
    return { node: this.#node.name, atMs: this.#atMs, fields };
  }
}

function loggerFields(text: string): LogLine["fields"] | undefined {
  try {
    return text.startsWith('{"level":') ? (JSON.parse(text) as LogLine["fields"]) : undefined;
  } catch {
    return undefined;
  }
}
