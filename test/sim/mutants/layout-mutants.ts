// Mutants of zones, of the standby for a namesake, and of settling in bulk.

import { supersedes } from "../../../src/core/membership/namesake.ts";
import { recordsOf } from "../../../src/core/messages/members.ts";
import type { NodeCoreOptions } from "../../../src/core/options.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { unpackEntries } from "../../../src/core/store/packed-records.ts";
import type { NodePorts } from "../world/node-process.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** Places its copies as if it had a zone to itself. */
class LoneZone extends WrappedNode {
  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    super({ ...options, zone: options.zone && `${options.zone}.${options.id}` }, ports, now);
  }
}

class NamesakeIgnorer extends WrappedNode {
  readonly #options: NodeCoreOptions;

  constructor(options: NodeCoreOptions, ports: NodePorts, now: Now) {
    super(options, ports, now);
    this.#options = options;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    const records = input.kind === "gossip" ? recordsOf(input.message) : [];
    return records.some((record) => supersedes(record, this.#options)) ? [] : super.step(input, now);
  }
}

/** Takes a reply in which most slots agree for one in which all do. */
class BulkSettler extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "pulledSlots") return super.step(input, now);
    const { records, outcomes } = input.message;
    const isSupplied = outcomes.every((outcome) => outcome === "sent" || outcome === "same");
    if (4 * unpackEntries(records).length > outcomes.length || !isSupplied) return super.step(input, now);
    const agreed = { records: new Uint8Array(0), outcomes: outcomes.map(() => "same" as const) };
    return super.step({ ...input, message: { ...input.message, ...agreed } }, now);
  }
}

export const LAYOUT_MUTANTS: readonly Control[] = [
  {
    name: "blind-bulk",
    title: "slots that differ settle together with those that agree",
    overrides: { createNode: (...given) => new BulkSettler(...given) },
    scenario: "ring-changes",
    catches: [
      "acknowledged means stored",
      "no acknowledged write lost",
      "linearizable",
      "increment lost",
      "present keys are found",
      "applied once",
      "convergence",
    ],
  },
  {
    name: "lone-zones",
    title: "the nodes of a zone are placed as if each had its own",
    overrides: { createNode: (...given) => new LoneZone(...given) },
    scenario: "uneven",
    catches: ["separate zones"],
  },
  {
    name: "ignored-namesake",
    title: "a node ignores that a later process has taken its name",
    overrides: { createNode: (...given) => new NamesakeIgnorer(...given) },
    scenario: "stopped-twin",
    catches: ["liveness"],
  },
];
