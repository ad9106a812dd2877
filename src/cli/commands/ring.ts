// `ringhold ring`: prints the ring's members and their shares. `--simulate add N` or `--simulate remove NAME`
// estimates what that change would move and how long it would take, without applying it.

import { Command } from "commander";
import { type ConnectionOptions, httpOptions, withConnectionOptions } from "../connection.ts";
import { option } from "../options.ts";
import { type ClusterView, collectView } from "../output/cluster-view.ts";
import { printJson, printLine } from "../output/output.ts";
import { type RingRow, renderPlan, renderRing } from "../output/ring-text.ts";
import { parseSimulated, ringMembersOf, simulate } from "../planning/simulate.ts";

interface RingOptions extends ConnectionOptions {
  readonly simulate?: readonly string[];
}

/** Builds `ringhold ring`, which prints the ring or simulates a change. */
export function ringCommand(): Command {
  return withConnectionOptions(
    new Command("ring").description("the ring's members and shares, and what a change of it would move"),
  )
    .addOption(
      option("--simulate <change...>", "what would `add COUNT` or `remove NAME` move, and for how long"),
    )
    .action(showRing);
}

async function showRing(options: RingOptions): Promise<void> {
  const change = options.simulate === undefined ? undefined : parseSimulated(words(options.simulate));
  const view = await collectView(options.server.seeds, httpOptions(options));
  if (change !== undefined) {
    const plan = await simulate(view, change);
    if (options.json) printJson(plan);
    else for (const line of renderPlan(plan)) printLine(line);
    return;
  }
  const ring = presentRing(view);
  if (options.json) printJson(ring);
  else for (const line of renderRing(ring)) printLine(line);
}

/** The option is a single string when it comes from the environment. */
function words(simulated: readonly string[] | string): readonly string[] {
  return typeof simulated === "string" ? [simulated] : simulated;
}

function presentRing(view: ClusterView): { ringId: string; replicas: number; members: readonly RingRow[] } {
  const { ringId, replicas } = view.asked;
  const members = ringMembersOf(view).map((member) => {
    const { id, zone, weight, slotsOwned, slotsReplicated, share, shareIdeal } = member;
    const own = view.answers.get(id)?.store;
    return {
      ...{ id, zone, weight, slotsOwned, slotsReplicated, share, shareIdeal },
      ...{ entries: own?.entries, bytes: own?.bytes },
    };
  });
  return { ringId, replicas, members };
}
