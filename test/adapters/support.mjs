// Shared by the adapter specs: the library versions under test, and keys that the cluster would reject.

import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Whether this run tests the previous major versions of the libraries (see vitest.config.mjs). */
export const isPrevious = process.env.LIBRARIES !== undefined;

/** The folder whose node_modules contains the libraries under test. */
export const libraries = process.env.LIBRARIES ?? import.meta.dirname;

/** The text of docs/adapters.md. */
export const manual = readFileSync(join(import.meta.dirname, "../../docs/adapters.md"), "utf8");

/** Distinct keys that an adapter cannot store as they are. Most differ only in their last character. */
export const AWKWARD_KEYS = [
  // Exactly at the key size limit, so it is too long once a prefix is added.
  "k".repeat(1024),
  `${"k".repeat(5000)}a`,
  `${"k".repeat(5000)}b`,
  // Only 300 characters, but more bytes than a key may have.
  "😀".repeat(300),
  "half\ud800",
  "half\ud801",
];
