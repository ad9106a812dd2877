// `ringhold member set NAME`: changes the weight or zone of a running node. The node gossips the new values.
// The new hash ring takes effect once every node has copied the hash slots that it gains.
// `--dry-run` prints what would move. `ringhold member remove` is in member-remove.ts.

import { Command } from "commander";
import { isZone } from "../../base/ids.ts";
import { shortenName } from "../../base/text/shorten-name.ts";
import { isInRing } from "../../core/messages/members.ts";
import { type ConnectionOptions, httpOptions, withConnectionOptions } from "../connection.ts";
import { UsageError } from "../errors.ts";
import { integer, option, withOptions } from "../options.ts";
import { collectView } from "../output/fetch-cluster-status.ts";
import { printNote, printResult } from "../output/output.ts";
import { renderPlan, risksOf } from "../output/ring-table.ts";
import { namedCommand } from "../parse-command-signature.ts";
import { simulate } from "../planning/simulate-ring-change.ts";
import { memberRemoveCommand } from "./member-remove.ts";

interface SetOptions extends ConnectionOptions {
  readonly weight?: number;
  readonly zone?: string;
  readonly dryRun?: boolean;
}

export function memberCommand(): Command {
  const set = withOptions(namedCommand("set <name>", "give a running node another weight or zone"), [
    option("--weight <number>", "share of the ring relative to other nodes, 1 to 64", {
      parse: integer(1, 64),
    }),
    option("--zone <name>", "failure domain, such as the machine's name", { parse: shortenName }),
    option("--dry-run", "only estimate how much data would move and how long it would take"),
  ]);
  return new Command("member")
    .description("change or remove a member of a running cluster")
    .addCommand(withConnectionOptions(set, () => "changes").action(setPlace))
    .addCommand(memberRemoveCommand());
}

async function setPlace(name: string, options: SetOptions): Promise<void> {
  const { weight, zone } = options;
  if (weight === undefined && zone === undefined)
    throw new UsageError("nothing to change: give --weight, --zone or both");
  if (zone !== undefined && !isZone(zone))
    throw new UsageError(`--zone takes only the characters A-Z a-z 0-9 . _ -, received ${zone}`);
  const view = await collectView(options.server.seeds, httpOptions(options));
  const member = view.asked.members.find(({ id, ringState }) => id === name && isInRing(ringState));
  if (member === undefined) {
    const names = view.asked.members.map(({ id }) => id).join(", ");
    throw new UsageError(`${name} is not in the ring: the members are ${names}`);
  }
  const plan = await simulate(view, { verb: "set", name, zone, weight });
  if (options.dryRun) return printResult(options, plan, ...renderPlan(plan));
  for (const risk of risksOf(plan)) printNote(risk);
  const { sendCommand } = await import("../../local/admin-command.ts");
  await sendCommand(member.address, { command: "place", zone, weight, ...httpOptions(options) });
  const place = { weight: weight ?? member.weight, zone: zone ?? member.zone };
  const text = `${name} will have weight ${place.weight}${place.zone && ` in zone ${place.zone}`}: it takes effect after rebalancing (ringhold status --watch)`;
  printResult(options, { asked: name, ...place }, text);
}
