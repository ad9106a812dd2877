import fc from "fast-check";
import { expect, test } from "vitest";
import { slotOfBytes, slotOfKey } from "../../../../src/base/hashing/hash.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { ClusterView } from "../../../../src/core/cluster/cluster-view.ts";
import { Ring, ringParameters } from "../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { ClusterMap } from "../../../../src/redis/failover/cluster-map.ts";
import { Redirects } from "../../../../src/redis/failover/redirects.ts";
import { COMMANDS } from "../../../../src/redis/protocol/command-table.ts";
import { Request } from "../../../../src/redis/protocol/request.ts";

const IDS = [..."abcde"] as MemberId[];
const hashes = await loadHashes();

function ringOf(ids: readonly MemberId[]): Ring {
  return Ring.build(
    ids.map((id) => ({ id, weight: 1, zone: "" })),
    ringParameters(3),
    hashes,
  );
}

/** Node a leaves, and node e joins. */
const [OLD, NEW] = [ringOf(IDS.slice(0, 4)), ringOf(IDS.slice(1))];

/** Returns a function that gives the node's MOVED for a line of Latin-1 words. Hosts are named by ID. */
function nodeOf(self: string, view: Partial<ClusterView> = {}): (line: string) => string | undefined {
  const whole = Object.assign(view, {
    self,
    ring: NEW,
    isSettled: true,
    isUsable: () => true,
    ...view,
  }) as ClusterView;
  const map = new ClusterMap(whole, { host: self, port: 6379 });
  for (const id of IDS) map.setRedisServer(id, `${id}:6379`);
  const redirects = new Redirects(whole, map);
  return (line) => {
    const words = line.split(" ");
    const request = Request.of(words.map((word) => Buffer.from(word, "latin1")));
    return redirects.replyTo(COMMANDS.get(words[0]!)!, request)?.text;
  };
}

test.each(["get foo", "mset {foo}a 1 {foo}b 2", "eval script 1 foo bar", "watch foo", "get \xff{foo}"])(
  "Redirects answers %j with MOVED on all nodes but the slot's owner",
  (line) => {
    const owner = NEW.ownerOf(slotOfKey("foo"));

    const replies = IDS.map((id) => nodeOf(id)(line));

    expect(replies).toEqual(IDS.map((id) => (id === owner ? undefined : `MOVED 12182 ${owner}:6379`)));
  },
);

test.each(["ping", "mget foo bar", "eval script 0", "scan 0", "spublish foo text"])(
  "Redirects lets any node serve %j",
  (line) => expect(nodeOf("a")(line)).toBeUndefined(),
);

test("Redirects goes on answering MOVED while a restarted member copies its slots", () => {
  const view = { isSettled: true };
  const node = nodeOf("a", view);
  node("ping");

  view.isSettled = false;

  expect(node("get foo")).toMatch(/^MOVED/);
});

/** Follows redirects among nodes that differ in their rings and in whom they reach. */
function checkNoCycle({ waitsForAll }: { readonly waitsForAll: boolean }): void {
  const states = fc.tuple(...IDS.map(() => fc.record({ isNew: fc.boolean(), lost: fc.subarray(IDS) })));
  const property = fc.property(states, (all) => {
    const isAdopted = !waitsForAll || all.slice(1).every(({ isNew }) => isNew);
    const nodes = all.map(({ isNew, lost }, index) =>
      nodeOf(IDS[index]!, {
        ring: isNew ? NEW : OLD,
        isSettled: !isNew || isAdopted,
        isUsable: (id) => !lost.includes(id),
      }),
    );
    for (let key = 0; key < 30; key++) {
      let at = key % IDS.length;
      for (let hops = 0; at !== -1; hops++) {
        if (hops === IDS.length) return false;
        at = IDS.indexOf(nodes[at]!(`get ${key}`)?.split(/[ :]/)[2] as MemberId);
      }
    }
    return true;
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
}

test("Redirects never sends a client in a circle when the nodes' maps differ", () => {
  checkNoCycle({ waitsForAll: true });
});

test("The check for circles catches nodes that redirect before all have adopted their ring", () => {
  expect(() => checkNoCycle({ waitsForAll: false })).toThrow(/Property failed/);
});

test("slotOfBytes returns the slot of slotOfKey for any text", () => {
  const keys = fc.string({ unit: fc.constantFrom(..."{}aü😀") });
  fc.assert(
    fc.property(keys, (key) => slotOfBytes(Buffer.from(key)) === slotOfKey(key)),
    { seed: 1, numRuns: 500 },
  );
});
