// Mutants that ignore a setting, or break a promise that holds in all of them. `controls.ts` lists them.

import { OwnerHandover } from "../../../src/core/coordinator/owner-handover.ts";
import { WriteRouter } from "../../../src/core/coordinator/write-router.ts";
import type { ClientRequest } from "../../../src/core/messages/requests.ts";
import type { NodeCoreOptions } from "../../../src/core/options.ts";
import { LocalCopy } from "../../../src/core/quorum/local-copy.ts";
import { needsCurrent } from "../../../src/core/replica/compute-write-effect.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import type { ClientMachine } from "../world/client-adapter.ts";
import { createCoreClient, createCoreNode } from "../world/subjects.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

type Overrides = Control["overrides"];

const routeWrite = WriteRouter.prototype.write;

function changingRequests(change: (request: ClientRequest) => ClientRequest): Overrides {
  class Mutant extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      if (input.kind === "client") return super.step({ ...input, request: change(input.request) }, now);
      return super.step(
        input.kind === "clientBatch" ? { ...input, requests: input.requests.map(change) } : input,
        now,
      );
    }
  }
  return { createNode: (...made) => new Mutant(...made) };
}

function changingOptions(change: (options: NodeCoreOptions) => Partial<NodeCoreOptions>): Overrides {
  return { createNode: (options, ...rest) => createCoreNode({ ...options, ...change(options) }, ...rest) };
}

function changingClients(stepOf: (client: ClientMachine) => ClientMachine["step"]): Overrides {
  return {
    createClient(spec) {
      const client = createCoreClient(spec);
      return { deadline: () => client.deadline(), step: stepOf(client) };
    },
  };
}

class KeySkipper extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    return super.step(input, now).map((effect): Effect => {
      if (effect.kind !== "reply" || effect.message.kind !== "scanned") return effect;
      return { ...effect, message: { ...effect.message, keys: effect.message.keys.slice(1) } };
    });
  }
}

export function changingMethods<T extends object>(prototype: T, methods: Partial<T>): Overrides {
  const originals = Object.fromEntries(
    Object.keys(methods).map((name) => [name, prototype[name as keyof T]]),
  );
  class Mutant extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      Object.assign(prototype, methods);
      try {
        return super.step(input, now);
      } finally {
        Object.assign(prototype, originals);
      }
    }
  }
  return { createNode: (...made) => new Mutant(...made) };
}

class BlindConfirmer extends WrappedNode {
  override step(input: Input, now: Now): readonly Effect[] {
    if (input.kind !== "peer" || input.message.kind !== "versionReply") return super.step(input, now);
    const held = input.message.held.map((each) => each && { ...each, version: 1 });
    return super.step({ ...input, message: { ...input.message, held } }, now);
  }
}

const { obstacleOf } = LocalCopy.prototype;

export const SETTINGS_MUTANTS: readonly Control[] = [
  {
    name: "majority-retries",
    title: "the retry of a write to all replicas is done when a majority knows it",
    overrides: changingRequests((request) =>
      request.kind === "write" && request.attempt > 1 ? { ...request, write: "quorum" } : request,
    ),
    scenario: "write-all",
    catches: ["acknowledged means stored"],
  },
  {
    name: "single-copies",
    title: "a quorum write is acknowledged by one replica",
    overrides: changingRequests((request) =>
      request.kind === "write" && request.write === "quorum" ? { ...request, write: "async" } : request,
    ),
    scenario: "write-quorum",
    catches: ["acknowledged means stored"],
  },
  {
    name: "waiting-async",
    title: "an asynchronous write waits for a quorum",
    overrides: changingRequests((request) =>
      request.kind === "write" && request.write === "async" ? { ...request, write: "quorum" } : request,
    ),
    scenario: "write-async",
    catches: ["availability"],
  },
  {
    name: "unordered-async",
    title: "any replica coordinates an asynchronous set",
    overrides: changingMethods(WriteRouter.prototype, {
      write(this: WriteRouter, request, replyTo, isForwarded, now) {
        routeWrite.call(this, request, replyTo, isForwarded || !needsCurrent(request.change), now);
      },
    }),
    scenario: "async-order",
    catches: ["changes are linearizable"],
  },
  {
    name: "two-first-replicas",
    title: "a new first replica orders asynchronous writes without a handover",
    overrides: changingMethods(OwnerHandover.prototype, { concerns: () => false }),
    scenario: "async-order",
    catches: ["changes are linearizable", "increment lost"],
  },
  {
    name: "blind-confirmations",
    title: "a replica takes any answer to its version query for a confirmation",
    overrides: { createNode: (...made) => new BlindConfirmer(...made) },
    scenario: "read-takeover",
    catches: ["no acknowledged write lost"],
  },
  {
    name: "hasty-takeover",
    title: "the next replica answers alone as soon as the first is unreachable",
    overrides: changingMethods(LocalCopy.prototype, {
      obstacleOf(this: LocalCopy, slot, now) {
        const obstacle = obstacleOf.call(this, slot, now);
        return obstacle === "notFirst" && this.isActingPrimary(slot) ? undefined : obstacle;
      },
    }),
    scenario: "read-takeover",
    catches: ["no acknowledged write lost"],
  },
  {
    name: "waiting-reads",
    title: "a read from any replica waits for a quorum",
    overrides: changingRequests((request) =>
      request.kind === "get" && request.read === "any" ? { ...request, read: "quorum" } : request,
    ),
    scenario: "write-async",
    catches: ["availability"],
  },
  {
    name: "local-reads",
    title: "one replica answers a quorum read",
    overrides: changingRequests((request) =>
      request.kind === "get" ? { ...request, read: "any" } : request,
    ),
    scenario: "partition",
    catches: ["no acknowledged write lost", "linearizable", "increment lost"],
  },
  {
    name: "long-timeouts",
    title: "a client waits twice as long as the call's timeout",
    overrides: changingClients(
      (client) => (input, now) =>
        client.step(input.kind === "call" ? { ...input, timeoutMs: 2 * input.timeoutMs } : input, now),
    ),
    scenario: "partition",
    catches: ["deadline"],
  },
  {
    name: "sure-failures",
    title: "a client says of every failed write that it was not applied",
    overrides: changingClients(
      (client) => (input, now) =>
        client
          .step(input, now)
          .map((effect) =>
            effect.kind === "settle" && !effect.settled.ok
              ? { ...effect, settled: { ...effect.settled, applied: "no" } }
              : effect,
          ),
    ),
    scenario: "write-all",
    catches: ["no phantom"],
  },
  {
    name: "skipped-keys",
    title: "a scan leaves out the first key of each page",
    overrides: { createNode: (...made) => new KeySkipper(...made) },
    scenario: "large-slot",
    catches: ["a walk finds what is there"],
  },
  {
    name: "trusted-clocks",
    title: "a node accepts any difference between clocks",
    overrides: changingOptions(({ replication }) => ({
      replication: { ...replication, clockSkewMsMax: 1e9 },
    })),
    scenario: "clock",
    catches: ["a wrong clock is noticed"],
  },
  ...["outlived-ring", "scaled-down"].map((scenario) => ({
    name: `stuck-${scenario}`,
    title: "survivors wait for the missing nodes whatever `recover` says",
    overrides: changingOptions(() => ({ recover: "never" })),
    scenario,
    catches: ["liveness"],
  })),
  {
    name: "never-waits",
    title: 'survivors found a new cluster although `recover` is "never"',
    overrides: changingOptions(() => ({ recover: "always" })),
    scenario: "awaited-ring",
    catches: ["no recovery with `recover: never`"],
  },
];
