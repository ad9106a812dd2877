import { describe, expect, test } from "vitest";
import type { MemberId } from "../../../../../src/base/ids.ts";
import { TopologyView } from "../../../../../src/client/core/links/topology-view.ts";
import type { Topology, TopologyMember, TopologyUpdate } from "../../../../../src/core/messages/replies.ts";
import { updateOf } from "../../../../../src/core/messages/topology-updates.ts";
import { computeRingId, ringParameters } from "../../../../../src/core/ring/ring.ts";
import { loadHashes } from "../../../../../src/io/hashes.ts";

const hashes = await loadHashes();

/** Builds a topology with the given members. A `+` after a name marks the member as suspected. */
function topologyOf(...names: readonly string[]): Topology {
  const members = names.map(
    (name): TopologyMember => ({
      id: name.replace("+", "") as MemberId,
      address: `${name.replace("+", "")}:1`,
      zone: "",
      weight: 1,
      liveness: name.endsWith("+") ? "suspect" : "alive",
      ringState: "active",
    }),
  );
  const modes = { defaultWrite: "quorum", defaultRead: "one" } as const;
  const ringId = computeRingId(members, ringParameters(3), hashes);
  return { kind: "topology", ringId, replicas: 3, ...modes, valueBytesMax: 1, members };
}

function news(before: Topology, after: Topology): TopologyUpdate {
  const told = updateOf(before, after);
  if (told?.kind !== "topologyUpdate") throw new Error("expected news");
  return told;
}

const ABCD = topologyOf("a", "b", "c", "d");
const WITH_E = topologyOf("a", "b", "c", "d", "e");
const WITH_F = topologyOf("a", "b", "c", "d", "f");
const WITH_BOTH = topologyOf("a", "b", "c", "d", "e", "f");

function viewOf(topology: Topology): TopologyView {
  const view = new TopologyView(hashes);
  view.apply(topology);
  return view;
}

describe("TopologyView", () => {
  test("applyUpdate builds the new ring, and returns known when a second node sends the same update", () => {
    const view = viewOf(ABCD);

    expect(view.applyUpdate(news(ABCD, WITH_E))).toBe("taken");
    expect(view.applyUpdate(news(ABCD, WITH_E))).toBe("known");

    expect(view.ring?.id).toBe(WITH_E.ringId);
    expect(view.member("e" as MemberId)?.address).toBe("e:1");
  });

  test.each([
    { sender: "e", connected: ["a", "e"], ring: WITH_E, when: "lacks its sender, and a member is connected" },
    { sender: "e", connected: ["e"], ring: ABCD, when: "lacks its sender, and no member is connected" },
    { sender: "a", connected: ["a", "e"], ring: ABCD, when: "has its sender" },
  ])(
    "apply takes another ring unless a member could report it, tried with one that $when",
    ({ sender, connected, ring }) => {
      const view = viewOf(WITH_E);

      view.apply(ABCD, {
        address: `${sender}:1`,
        connected: connected.map((id) => ({ address: `${id}:1` })),
      });

      expect(view.ringId).toBe(ring.ringId);
    },
  );

  test("follows a node back to a ring that it had before", () => {
    const view = viewOf(ABCD);
    view.applyUpdate(news(ABCD, WITH_E));

    expect(view.applyUpdate(news(ABCD, topologyOf("a+", "b", "c", "d")))).toBe("taken");

    expect(view.ringId).toBe(ABCD.ringId);
    expect(view.members.map(({ id }) => id)).toEqual(["a", "b", "c", "d"]);
    expect(view.isHealthy("a" as MemberId)).toBe(false);
  });

  test("applyUpdate keeps the ring on a mismatch, and accepts a later update that fits", () => {
    const view = viewOf(WITH_E);

    // This update comes from a node that knows of member f, but not of member e.
    expect(view.applyUpdate(news(ABCD, WITH_F))).toBe("mismatch");
    expect(view.ringId).toBe(WITH_E.ringId);

    expect(view.applyUpdate(news(WITH_E, WITH_BOTH))).toBe("taken");
    expect(view.ringId).toBe(WITH_BOTH.ringId);
  });
});
