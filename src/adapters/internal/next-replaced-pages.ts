// The prerendered pages that a server has seen replaced by a different rendering. They are listed in a file
// beside the build, where Next.js' own cache keeps its pages, so that they stay replaced when the cache is
// down or has restarted empty. There is one line for each page of the build and process, at most.

import { readFileSync } from "node:fs";
import { appendFile } from "node:fs/promises";
import { join } from "node:path";

export class ReplacedPages {
  readonly #file: string;
  readonly #buildId: string;
  readonly #lines: Set<string>;

  constructor({ folder, id }: { readonly folder: string; readonly id: string }) {
    this.#file = join(folder, "ringhold-replaced.txt");
    this.#buildId = id;
    this.#lines = new Set(linesOf(this.#file));
  }

  has(key: string): boolean {
    return this.#lines.has(this.#buildId + key);
  }

  async add(key: string): Promise<void> {
    if (this.has(key)) return;
    this.#lines.add(this.#buildId + key);
    // On a read-only file system, only this process remembers the page.
    await appendFile(this.#file, `${this.#buildId}${key}\n`).catch(() => undefined);
  }
}

function linesOf(file: string): readonly string[] {
  try {
    return readFileSync(file, "utf8").split("\n");
  } catch {
    // No page has been replaced yet.
    return [];
  }
}
