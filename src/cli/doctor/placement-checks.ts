// Health checks of replica placement: they warn if the failure of one node, machine or zone would lose data
// or stop writes. Pure. Nodes count as being on one machine if they advertise the same host.

import { isMachineZone, machineZoneOf } from "../../core/ring/fault-domains.ts";
import type { MemberStatus, NodeStatus } from "../../core/status.ts";
import { namesOf } from "../count-unreachable-members.ts";
import { type Finding, risk } from "./finding.ts";

/** Warns if the failure of one node, machine or zone would interrupt writes or lose all copies of a key. */
export function checkPlacement(
  statuses: readonly NodeStatus[],
  ring: readonly MemberStatus[],
): readonly Finding[] {
  const copies = Math.min(Math.max(0, ...statuses.map(({ replicas }) => replicas)), ring.length);
  const mayShare = copies > 1 && statuses.some(({ tolerates }) => tolerates !== "machine");
  const shared = mayShare ? checkMachines(ring, copies) : [];
  return [...checkTwoCopies(copies, ring.length), ...(shared.length > 0 ? shared : checkZones(ring, copies))];
}

function checkTwoCopies(copies: number, nodes: number): readonly Finding[] {
  if (copies !== 2) return [];
  const what = `every key has 2 copies, and a write needs both: if one of the ${nodes} nodes crashes, no data is lost, but writes, locks and quorum reads of its keys fail until it returns or is dropped`;
  return [risk(what, "run at least three nodes, with --replicas 3")];
}

/** Warns if nodes on one machine are not in the same zone: that machine could hold all replicas of a key. */
function checkMachines(ring: readonly MemberStatus[], copies: number): readonly Finding[] {
  const machines = new Set(ring.map(machineOf)).size;
  const exposed = ring.filter((one) =>
    ring.some(
      (other) =>
        other !== one && machineOf(other) === machineOf(one) && (one.zone === "" || other.zone !== one.zone),
    ),
  );
  if (machines < 2 || exposed.length === 0) return [];
  const what = `nodes on the same machine can hold copies of the same key (${namesOf(exposed)}): if a machine fails, keys can be lost`;
  const more = machines < copies ? `run nodes on ${copies} machines, and ` : "";
  const cure = `${more}give each node the zone of its machine; this moves data, so a running cluster does not do it by itself`;
  const commands = ring
    .filter((member) => member.zone !== machineOf(member))
    .map((member) => `ringhold member set ${member.id} --zone ${machineOf(member)}`);
  return [risk(what, cure, commands)];
}

function checkZones(ring: readonly MemberStatus[], copies: number): readonly Finding[] {
  const zones = new Set(ring.map(({ zone }) => zone));
  if (zones.has("") && zones.size > 1) {
    const without = ring.filter(({ zone }) => zone === "");
    const what = `${namesOf(without)} ${without.length === 1 ? "has" : "have"} no zone, but other nodes do`;
    return [risk(what, "give every node a --zone, or none")];
  }
  if (zones.has("") || zones.size >= copies) return [];
  const [at, domain] = [...zones].every(isMachineZone) ? ["on", "machine"] : ["in", "zone"];
  const cure = `run nodes ${at} ${copies} ${domain}s: then each keeps one copy of every key`;
  const what =
    zones.size === 1
      ? `all nodes are ${at} one ${domain}, ${[...zones][0]}: when it fails, everything is gone`
      : `${copies} copies ${at} ${zones.size} ${domain}s: one ${domain} holds most copies of some keys, so writes to those keys stop if it fails`;
  const isGrouped = ring.some(({ placementZone }) => placementZone !== undefined);
  const note = isGrouped ? `; the ${domain}s are so uneven that separation was given up for balance` : "";
  return [risk(what + note, cure)];
}

function machineOf({ address }: MemberStatus): string {
  return machineZoneOf(address) || "machine.localhost";
}
