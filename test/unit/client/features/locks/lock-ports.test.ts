import { beforeAll, describe, expect, test } from "vitest";
import type { Hashes } from "../../../../../src/base/hashing/hash.ts";
import type { CallReply, CallRequest } from "../../../../../src/client/core/contract/state-machine-types.ts";
import { lockRequestSender } from "../../../../../src/client/features/locks/lock-requests.ts";
import type { LockState } from "../../../../../src/client/features/locks/lock-state.ts";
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
  test("outlives its lease by an hour, so that it does not expire by clocks that are off", async () => {
    const { ask, asked } = cluster(() => ({ kind: "written", id: 1, outcome: 77 }));

    await ask({ kind: "write", state: given, version: 5 });

    expect(changeIn(asked[0]).ttlMs).toBe(given.leaseMs + 3_600_000);
  });
});
