// Renames a file. Windows refuses while another process, such as a virus scanner, has either name open.

import { renameSync } from "node:fs";
import { createRequire } from "node:module";

/** After this time the rename fails with the system's error. Readers of small files take milliseconds. */
const RETRY_MS_MAX = 5_000;

/** Like `renameSync`, but on Windows it blocks while the file is in use. For commands, not for nodes. */
export function renameFile({ source, target }: { readonly source: string; readonly target: string }): void {
  try {
    renameSync(source, target);
  } catch (error) {
    if (process.platform !== "win32") throw error;
    // Loaded only here: it is an ES module, and Jest could not load `ringhold/testing` with it.
    const stubborn = createRequire(import.meta.url)("stubborn-fs") as typeof import("stubborn-fs");
    stubborn.default.retry.renameSync({ timeout: RETRY_MS_MAX })(source, target);
  }
}
