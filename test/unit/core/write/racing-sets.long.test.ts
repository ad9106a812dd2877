// Sets of one key that race through two coordinators while the third replica is down. Clients behind a load
// balancer cause this, because each sends all its writes to whichever node it was given.

import { expect, test } from "vitest";
import { Prng } from "../../../../src/base/hashing/prng.ts";
import type { Input } from "../../../../src/core/state-machine.ts";
import { loadHashes } from "../../../../src/io/hashes.ts";
import { MiniCluster } from "../mini-cluster.ts";

const RACES = 40;

/** Holds each node's peer messages, and delivers them in their order when the test says so. */
class SteppedCluster extends MiniCluster {
  readonly inboxes = new Map<string, Input[]>();

  override input(id: string, input: Input): void {
    const inbox = input.kind === "peer" ? this.inboxes.get(id) : undefined;
    if (inbox === undefined) super.input(id, input);
    else inbox.push(input);
  }

  deliverOne(id: string): void {
    const input = this.inboxes.get(id)?.shift();
    if (input !== undefined) super.input(id, input);
  }
}

test.each(["crashed", "frozen"])("set succeeds in a race when the third replica has %s", async (fault) => {
  const cluster = new SteppedCluster(await loadHashes());
  for (const name of "abc") cluster.start(name);
  cluster.runUntil(() => cluster.isSettled);
  cluster.run(2_000);
  if (fault === "crashed") cluster.kill("c");
  else cluster.isLost = (from, to) => from === "c" || to === "c";
  cluster.run(fault === "frozen" ? 1_500 : 0);
  cluster.inboxes.set("a", []).set("b", []);
  const prng = new Prng(1);
  const failures = [];

  for (let race = 0; race < RACES; race++) {
    const nodes = race % 2 === 0 ? "ab" : "abab";
    const unsent = [...nodes];
    while (cluster.replies.length < nodes.length) {
      const node = prng.below(2) === 0 ? unsent.pop() : undefined;
      if (node === undefined) cluster.deliverOne(prng.below(2) === 0 ? "a" : "b");
      else cluster.set(node, `key${race}`, node, { begunAt: cluster.now.monoMs });
      cluster.run(prng.below(2));
    }
    failures.push(...cluster.replies.splice(0).filter(({ kind }) => kind !== "written"));
  }

  expect(failures).toEqual([]);
});
