// What the specs share: which versions of the libraries this run has, and keys that the cluster refuses.

import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Whether this run has the previous major versions (vitest.config.mjs). */
export const isPrevious = process.env.LIBRARIES !== undefined;

/** The folder whose node_modules has this run's libraries. */
export const libraries = process.env.LIBRARIES ?? import.meta.dirname;

/** The text of docs/adapters.md. */
export const manual = readFileSync(join(import.meta.dirname, "../../docs/adapters.md"), "utf8");

/** All different, and most of them only in their last character. */
export const AWKWARD_KEYS = [
  // Fits by itself, and not after a prefix.
  "k".repeat(1024),
  `${"k".repeat(5000)}a`,
  `${"k".repeat(5000)}b`,
  // Few characters, many bytes.
  "😀".repeat(300),
  "half\ud800",
  "half\ud801",
];
