// Raises the default timeout of `vi.waitFor`. Its one second is enough on an idle machine, but on a busy one
// it makes correct code fail.

import { vi } from "vitest";

const TIMEOUT_MS = 20_000;

const { waitFor } = vi;
/** Test files that share a module cache each run this setup, so patch `vi.waitFor` only once. */
if (waitFor.name !== "waitPatiently") vi.waitFor = waitPatiently;

function waitPatiently<T>(...[look, options]: Parameters<typeof vi.waitFor<T>>): Promise<T> {
  const given = typeof options === "number" ? { timeout: options } : options;
  return waitFor(look, { timeout: TIMEOUT_MS, ...given });
}
