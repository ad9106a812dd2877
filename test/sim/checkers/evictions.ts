// Checks member evictions against the injected faults: the evicted node must have been unreachable, and the
// evicting node must be on the majority side.

import { isSameMachine } from "../../../src/base/connection/address.ts";
import type { MemberId } from "../../../src/base/ids.ts";
import type { NodeProcess } from "../world/node-process.ts";
import type { World } from "../world/world.ts";
import { Violation } from "./violation.ts";

/**
 * How long members may have an outdated view after a network cut begins or ends. Suspicion, refutation and
 * reconnecting each take seconds.
 */
const SLACK_MS = 12_000;
/** The time that a node needs to notice that it cannot reach a majority. */
const NOTICE_MS = 2_000;

/** Called when `node` evicts `member` from the ring. Checks that the eviction is justified. */
export function checkEviction(world: World, node: NodeProcess, member: MemberId): void {
  const victim = world.nodes.get(member);
  const graceMs = node.options?.membership.deadGraceMs ?? 0;
  if (victim !== undefined && isWell(world, victim, graceMs + SLACK_MS)) {
    throw new Violation("no healthy node evicted", `${node.id} evicts ${member}`, world.queue.count);
  }
  const members = world.rings.get(node.ringId)?.members ?? [];
  // Leave out nodes that are known to have exited: they cannot be on the other side of a partition.
  const ring = members.map(({ id }) => world.nodes.get(id)).filter((each) => !hasEnded(world, each));
  const inTouch = ring.filter(
    (each) =>
      each !== undefined &&
      (each === node || (each.isRunning && world.network.isConnected(node.id, each.id))),
  );
  const isMinority = inTouch.length * 2 <= ring.length;
  const cutForMs = world.nowMs - (world.lastCutMs.get(node.id) ?? Number.NEGATIVE_INFINITY);
  if (isMinority && cutForMs > NOTICE_MS) {
    throw new Violation("a minority evicts nobody", `${node.id} evicts ${member}`, world.queue.count);
  }
}

/**
 * Whether the node is known to have exited: it shut down gracefully, or a later process runs on its machine.
 */
function hasEnded(world: World, node: NodeProcess | undefined): boolean {
  if (node === undefined || node.isRunning) return false;
  const isLater = (other: NodeProcess) =>
    isSameMachine(other.address, node.address) && other.startedAtMs > node.startedAtMs;
  return node.hasStopped || [...world.nodes.values()].some(isLater);
}

/** Whether the node has been running without any fault for the last `forMs`. */
function isWell(world: World, node: NodeProcess, forMs: number): boolean {
  const sinceMs = world.nowMs - forMs;
  const { startedAtMs, lastFaultMs, isRunning, isResponsive } = node;
  const lastCutMs = world.lastCutMs.get(node.id) ?? Number.NEGATIVE_INFINITY;
  const isQuiet = startedAtMs < sinceMs && lastFaultMs < sinceMs && lastCutMs < sinceMs;
  return isRunning && isResponsive && isQuiet && !world.network.isDisturbed(node.id);
}
