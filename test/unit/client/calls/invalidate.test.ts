import { expect, test } from "vitest";
import { CacheError } from "../../../../src/base/errors.ts";
import { invalidate } from "../../../../src/client/calls/invalidate.ts";
import type { ClientDriver } from "../../../../src/client/driver/client-driver.ts";
import { hashes } from "../core/core-harness.ts";

/** Invalidates a prefix on a node that offers the versions 1, 2 and so on. Returns the accepted request. */
async function acceptedBy(refuses: (kind: string, version: number | undefined) => boolean): Promise<unknown> {
  let offered = 0;
  let accepted: unknown;
  const call: ClientDriver["call"] = async (request) => {
    const version = "version" in request ? request.version : undefined;
    if (refuses(request.kind, version)) throw new CacheError("ERR_UNSUPPORTED", "Refused");
    if (version !== 0) accepted = [request.kind, version];
    return { kind: "written", id: 0, outcome: version === 0 ? ++offered : true };
  };
  const limits = { deadlineMs: 1_000, signal: undefined };
  await invalidate({ call, hashes }, { tags: [], prefixes: ["a:"] }, limits);
  return accepted;
}

test("invalidate fetches a new version when the node refuses the first", async () => {
  expect(await acceptedBy((_, version) => version === 1)).toEqual(["invalidateTags", 2]);
});

test("invalidate falls back to one request when the node refuses every version", async () => {
  expect(await acceptedBy((_, version = 0) => version > 0)).toEqual(["invalidateAll", undefined]);
});
