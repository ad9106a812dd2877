import { beforeAll, expect, test } from "vitest";
import { type Hashes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { Change, TransactionItem, WriteMode } from "../../../../src/core/messages/values.ts";
import { recordKeyOf } from "../../../../src/core/store/write-intents.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { IS_QUICK_TIER } from "../../../support/budget.ts";
import { FIRST_TRY } from "../../../support/first-try.ts";
import { MiniCluster } from "../mini-cluster.ts";

let hashes: Hashes;

beforeAll(async () => {
  hashes = await loadHashes();
});

const INCREMENT: Change = { type: "increment", by: 1, ttlMs: 0 };

/** Three nodes. `c` coordinates the transactions, and `a` is the first replica of `key`. */
function makeScene() {
  const cluster = MiniCluster.settled(hashes, ["a", "b", "c"]);
  cluster.run(2_000);
  const { ring } = cluster.nodes.get("a")!.core.view;
  let count = 0;
  const ownedBy = (owner: string, nameOf = (name: string) => name): string => {
    for (;;) {
      const name = nameOf(`k${count++}`);
      if (ring?.ownerOf(slotOfKey(name)) === owner) return name;
    }
  };
  const key = ownedBy("a");
  const send = (node: string, to: string, change: Change, write: WriteMode = "quorum"): number =>
    cluster.request(node, {
      kind: "write",
      key: to,
      change,
      write,
      opClient: 9,
      opSeq: ++count,
      ...FIRST_TRY,
    });
  const commit = (text: string, condition: TransactionItem["condition"] = "none"): number => {
    const content = { value: new TextEncoder().encode(text), format: 1, expiresAt: 0 } as const;
    const items = [{ key, ...content, condition, ifVersion: 0, isRead: false }];
    return send("c", ownedBy("c", recordKeyOf), { type: "commit", items });
  };
  const paths = () => cluster.nodes.get("c")!.core.status(cluster.now).paths;
  return { cluster, key, send, commit, paths };
}

test("consecutive commits at a replica of their key neither forward nor run a prepare phase", () => {
  const { cluster, key, commit, paths } = makeScene();

  for (const text of ["1", "2"]) expect(cluster.answer(commit(text))).toMatchObject({ outcome: true });

  expect(paths()).toMatchObject({ writes: { forwarded: 0 }, prepares: 0 });
  cluster.run(20);
  for (const { store } of cluster.nodes.values())
    expect(store.peek(slotOfKey(key), key)?.value).toEqual(new TextEncoder().encode("2"));
});

test("a commit forwards a key that another node has just written", { skip: IS_QUICK_TIER }, () => {
  const { cluster, key, send, commit, paths } = makeScene();
  cluster.answer(send("a", key, INCREMENT));

  expect(cluster.answer(commit("7"))).toMatchObject({ outcome: true });

  // Only the record took a round here.
  expect(paths().writes).toMatchObject({ forwarded: 1, paxos: 1 });
});

test("a commit conflicts with an async increment that only the first replica has stored", {
  skip: IS_QUICK_TIER,
}, () => {
  const { cluster, key, send, commit, paths } = makeScene();
  cluster.isLost = (_from, _to, kind) => kind === "replicate" && paths().writes.forwarded === 0;
  expect(cluster.answer(send("a", key, INCREMENT, "async"))).toMatchObject({ outcome: 1 });

  const reply = cluster.answer(commit("7", "absent"));
  cluster.run(2_000);

  expect(reply).toMatchObject({ outcome: false });
  expect(cluster.get("b", key, "quorum")).toBe("1");
});

test("a commit ends the reservation of its key", () => {
  const { cluster, key, send, commit } = makeScene();
  cluster.answer(send("c", key, { type: "reserve", holdMs: 200 }));

  expect(cluster.answer(commit("7"), 50)).toMatchObject({ outcome: true });

  expect(cluster.answer(send("a", key, INCREMENT), 50)).toMatchObject({ outcome: 8 });
});

test("a commit forwards its key, and no other replica stores it, when every offer is lost", {
  skip: IS_QUICK_TIER,
}, () => {
  const { cluster, key, commit, paths } = makeScene();
  cluster.isLost = (_from, to, kind) => kind === "decide" && to === "a" && paths().writes.forwarded === 0;

  const id = commit("7");
  cluster.run(900);

  for (const { store } of cluster.nodes.values()) expect(store.head(slotOfKey(key), key)).toBeUndefined();
  expect(cluster.answer(id)).toMatchObject({ outcome: true });
  expect(cluster.get("b", key, "quorum")).toBe("7");
});

test("a commit succeeds when the first replica dies before it gets the offer", {
  skip: IS_QUICK_TIER,
}, () => {
  const { cluster, key, commit } = makeScene();

  const id = commit("7");
  cluster.kill("a");

  expect(cluster.answer(id)).toMatchObject({ outcome: true });
  expect(cluster.get("b", key, "quorum")).toBe("7");
});
