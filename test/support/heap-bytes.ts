// Measures the heap, for tests of what a structure retains.

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

/** Returns the live bytes. What earlier tests left in this process can take several collections to go. */
export function heapBytes(): number {
  for (let before = Infinity; ; ) {
    collectGarbage();
    const bytes = process.memoryUsage().heapUsed;
    if (bytes >= before) return bytes;
    before = bytes;
  }
}
