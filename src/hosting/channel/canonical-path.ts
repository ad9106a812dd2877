// One spelling for each path, so that processes can compare paths as text. Windows and macOS ignore case, and
// Windows also has short names. VS Code starts a program in `c:\app`, and a terminal in `C:\app`.

import { existsSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";

/** Returns an existing path as the file system spells it, without symbolic links. */
export function canonicalPath(path: string): string {
  try {
    return realpathSync.native(path);
  } catch {
    // Some drivers of RAM disks and shared folders do not support that call.
    return realpathSync(path).replace(/^[a-z]:/, (drive) => drive.toUpperCase());
  }
}

/** Like `resolve`. On Windows, the part of the path that exists is also made canonical. */
export function absolutePath(given: string): string {
  const path = resolve(given);
  if (process.platform !== "win32") return path;
  if (existsSync(path)) return canonicalPath(path);
  return dirname(path) === path ? path : join(absolutePath(dirname(path)), basename(path));
}

/** The folder of an entry script; `undefined` if there is no script. */
export function folderOf(entry: string | undefined): string | undefined {
  if (entry === undefined) return undefined;
  // The path may not exist: `node app` runs app.js. It may also be a folder, as with `node .`.
  const existing = [entry, dirname(entry)].find((path) => existsSync(path));
  if (existing === undefined) return undefined;
  const real = canonicalPath(existing);
  return statSync(real).isDirectory() ? real : dirname(real);
}
