import { beforeAll, describe, expect, test } from "vitest";
import { CacheError } from "../../../../../src/base/errors.ts";
import type { Hashes } from "../../../../../src/base/hashing/hash.ts";
import type { CallReply, CallRequest } from "../../../../../src/client/core/contract/state-machine-types.ts";
import { lockRequestSender } from "../../../../../src/client/features/locks/lock-requests.ts";
import type { LockState } from "../../../../../src/client/features/locks/lock-state.ts";
import { hasMetadata, tagHashesOf } from "../../../../../src/core/shared/entry-metadata.ts";
import { loadHashes } from "../../../../../src/io/hashes.ts";

const given: LockState = { holder: "ada", leaseMs: 1_000, beat: 0, beatAt: 0, token: 0, as: "", waiting: [] };

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

/** A fake cluster that replies, or throws, through `answer`. It records the requests in `asked`. */
function cluster(answer: (request: CallRequest) => CallReply) {
  const asked: CallRequest[] = [];
  const ask = lockRequestSender("lock:x", hashes, async (request) => {
    asked.push(request);
    return answer(request);
  });
  return { ask, asked };
}

function changeIn(request: CallRequest | undefined) {
  if (request?.kind !== "write" || request.change.type !== "set") throw new Error("no set");
  return request.change;
}

describe("The entry of a lock", () => {
  test("names a released client whose turn it is with the tag that it waits for", async () => {
    const { ask, asked } = cluster(() => ({ kind: "written", id: 1, outcome: 77 }));

    const written = await ask({ kind: "write", state: given, version: 5 });

    expect(written).toEqual({ kind: "written", isStored: true, version: 77 });
    expect(tagHashesOf(changeIn(asked[0]).value)).toEqual([hashes.hash32("ada")]);
  });

  test("outlives its lease by an hour, so that it does not expire by clocks that are off", async () => {
    const { ask, asked } = cluster(() => ({ kind: "written", id: 1, outcome: 77 }));

    await ask({ kind: "write", state: given, version: 5 });

    expect(changeIn(asked[0]).ttlMs).toBe(given.leaseMs + 3_600_000);
  });

  test("is a plain value in a cluster with earlier builds, where nobody is told of turns", async () => {
    const { ask, asked } = cluster((request) => {
      const isPlain = request.kind === "write" && !changeIn(request).wantsVersion;
      if (isPlain) return { kind: "written", id: 1, outcome: true };
      throw new CacheError("ERR_UNSUPPORTED", "of an earlier build");
    });

    const written = await ask({ kind: "write", state: given, version: 5 });
    const told = await ask({ kind: "queue", arrivedAt: 1, id: "ada", waitMs: 500 });

    expect(written).toEqual({ kind: "written", isStored: true, version: 0 });
    const { format, value } = changeIn(asked[1]);
    expect(hasMetadata(format, value)).toBe(false);
    expect(told).toEqual({ kind: "queued", status: "none" });
  });
});
