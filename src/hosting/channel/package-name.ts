// The name that a folder's package declares.

import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";

/** The name in the nearest package.json that has one, at this path or above it; "" if there is none. */
export function packageNameOf(path: string): string {
  try {
    const { name } = JSON.parse(readFileSync(join(path, "package.json"), "utf8").trim());
    if (typeof name === "string" && name !== "") return name;
  } catch {
    // There is no readable package.json here.
  }
  return path === dirname(path) ? "" : packageNameOf(dirname(path));
}
