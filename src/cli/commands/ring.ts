// `ringhold ring`: prints each member's share of the slots. `--simulate add N` or `--simulate remove NAME`
// estimates how much data that change would move and how long it would take, without applying it.

import type { Command } from "commander";
import { SLOT_COUNT } from "../../base/ids.ts";
import { usableCapacity } from "../../core/ring/usable-capacity.ts";
import { type ConnectionOptions, httpOptions } from "../connection.ts";
import { option, withOptions } from "../options.ts";
import { type ClusterView, collectView, ringMembersOf } from "../output/fetch-cluster-status.ts";
import { printResult } from "../output/output.ts";
import { type RingReport, renderPlan, renderRing } from "../output/ring-table.ts";
import { parseSimulated, simulate } from "../planning/simulate-ring-change.ts";
import { clientCommand } from "./client-command.ts";

interface RingOptions extends ConnectionOptions {
  /** The value of `--simulate`: one string from the environment, or an array of command-line words. */
  readonly simulate?: readonly string[] | string;
}

export function ringCommand(): Command {
  return withOptions(clientCommand("ring", "show the ring's members and shares, or simulate a ring change"), [
    option(
      "--simulate <change...>",
      "estimate the data and time that `add COUNT` or `remove NAME` would take",
    ),
  ]).action(showRing);
}

async function showRing(options: RingOptions): Promise<void> {
  const change = options.simulate === undefined ? undefined : parseSimulated([options.simulate].flat());
  const view = await collectView(options.server.seeds, httpOptions(options));
  if (change !== undefined) {
    const plan = await simulate(view, change);
    return printResult(options, plan, ...renderPlan(plan));
  }
  const ring = currentRing(view);
  printResult(options, ring, ...renderRing(ring));
}

function currentRing(view: ClusterView): RingReport {
  const { ringId, replicas } = view.asked;
  const inRing = ringMembersOf(view);
  const copies = Math.min(replicas, inRing.length);
  const { tolerates } = view.asked;
  const members = inRing.map((member) => {
    const { id, zone, placementZone, weight, slotsOwned, slotsReplicated, share, shareIdeal } = member;
    const own = view.answers.get(id)?.store;
    const load = shareIdeal === 0 ? 0 : slotsReplicated / (shareIdeal * copies * SLOT_COUNT);
    return {
      ...{ id, zone, placementZone, weight, slotsOwned, slotsReplicated, share, shareIdeal, load },
      ...{ entries: own?.entries, bytes: own?.bytes },
    };
  });
  return { ringId, replicas, members, tolerates, capacity: usableCapacity(inRing) };
}
