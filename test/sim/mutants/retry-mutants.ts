// Mutants of failover and retry deduplication. `controls.ts` lists them.

import { CopiedVersions } from "../../../src/core/cluster/copied-versions.ts";
import { CopySenders } from "../../../src/core/cluster/copy-senders.ts";
import type { Change } from "../../../src/core/messages/values.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { disableFailover } from "../../support/no-failover.ts";
import type { NodeFactory } from "../world/node-process.ts";
import { createCoreClient } from "../world/subjects.ts";
import type { ClientFactory } from "../world/world.ts";
import type { Control } from "./controls.ts";
import { changingMessages } from "./purge-mutants.ts";
import { changingMethods } from "./settings-mutants.ts";
import { WrappedNode } from "./wrapped-node.ts";

/** Returns a factory of broken nodes that treat every write of this type as if it had just begun. */
function ignoringAge(type: Change["type"]): NodeFactory {
  class Mutant extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      if (input.kind !== "client" || input.request.kind !== "write" || input.request.change.type !== type)
        return super.step(input, now);
      return super.step({ ...input, request: { ...input.request, begunAt: now.monoMs } }, now);
    }
  }
  return (...made) => new Mutant(...made);
}

/** A broken node that lets the client retry after every failure. */
class NeverFinal extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super
      .step(input, now)
      .map((effect) =>
        effect.kind === "reply" && effect.message.kind === "failed"
          ? { ...effect, message: { ...effect.message, elsewhere: true } }
          : effect,
      );
  }
}

const withoutFailover: ClientFactory = (spec) => {
  const client = createCoreClient(spec);
  return {
    deadline: () => client.deadline(),
    step(input, now) {
      const restore = disableFailover();
      try {
        return client.step(input, now);
      } finally {
        restore();
      }
    },
  };
};

export const RETRY_MUTANTS: readonly Control[] = [
  ...["kill", "pause", "deploy", "scale-down"].map((fault) => ({
    name: `no-failover-${fault}`,
    title: "a client asks only the first replica of a key",
    overrides: { createClient: withoutFailover },
    scenario: `serving-${fault}`,
    catches: ["availability"],
  })),
  {
    name: "futile-retries",
    title: "a write whose outcome died with a replica is retried until its timeout",
    overrides: { createNode: (...made) => new NeverFinal(...made) },
    scenario: "contended-kill",
    catches: ["availability"],
  },
  {
    name: "unlisted-versions",
    title: "a replica reports only the last version under which it stored a retried write",
    overrides: {
      createNode: changingMessages((sent) => {
        if (sent.kind !== "promised") return sent;
        const { history: _, ...unlisted } = sent;
        return unlisted;
      }),
    },
    scenario: "calm-removals",
    catches: ["availability"],
  },
  {
    name: "unlisted-copies",
    title: "a new replica does not report which version it copied",
    overrides: changingMethods(CopiedVersions.prototype, { add: () => {} }),
    scenario: "contended-ring-changes",
    catches: ["availability"],
  },
  {
    name: "unnamed-senders",
    title: "a new replica does not report whose copies it has stored",
    overrides: changingMethods(CopySenders.prototype, { since: () => undefined }),
    scenario: "contended-join-kill",
    catches: ["availability"],
  },
  {
    name: "empty-histories",
    title: "a replica's history omits the retried writes that it has stored",
    overrides: {
      createNode: changingMessages((sent) =>
        sent.kind === "promised" && sent.history !== undefined
          ? { ...sent, history: { ...sent.history, writes: sent.history.writes.map(() => []) } }
          : sent,
      ),
    },
    scenario: "contended-ring-changes",
    catches: ["applied once", "changes are linearizable"],
  },
  {
    name: "lone-witness",
    title: "a replica reports each version of a retried write as decided, even if nothing has built on it",
    overrides: {
      createNode: changingMessages((sent) => {
        if (sent.kind !== "promised" || sent.history === undefined) return sent;
        const writes = sent.history.writes.map((all) =>
          all.map((each) => ({ ...each, isDecided: true as const })),
        );
        return { ...sent, history: { ...sent.history, writes } };
      }),
    },
    scenario: "contended-ring-changes",
    catches: ["applied once", "changes are linearizable", "increment lost", "no acknowledged write lost"],
  },
  {
    name: "ageless-increments",
    title: "a retried increment is applied although replicas may have dropped its record",
    overrides: { createNode: ignoringAge("increment") },
    scenario: "late-retries",
    catches: ["applied once", "changes are linearizable"],
  },
  {
    name: "ageless-commits",
    title: "a retried commit reports a conflict although its transaction record may have expired",
    overrides: { createNode: ignoringAge("commit") },
    scenario: "late-retries",
    catches: ["applied once", "transactions are strictly serializable"],
  },
];
