// Mutants of token buckets. `controls.ts` lists them.

import type { WriteRequest } from "../../../src/core/messages/requests.ts";
import type { RateLimitChange } from "../../../src/core/messages/values.ts";
import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import type { NodeFactory } from "../world/node-process.ts";
import type { Control } from "./controls.ts";
import { WrappedNode } from "./wrapped-node.ts";

type Breakage = (request: WriteRequest, change: RateLimitChange) => Partial<WriteRequest>;

/** Returns a factory of broken nodes that replace fields of each client's rate limit. */
function breaking(fieldsOf: Breakage): NodeFactory {
  class Mutant extends WrappedNode {
    override step(input: Input, now: Now): readonly Effect[] {
      if (input.kind !== "client" || input.request.kind !== "write") return super.step(input, now);
      const { request } = input;
      if (request.change.type !== "rateLimit") return super.step(input, now);
      return super.step({ ...input, request: { ...request, ...fieldsOf(request, request.change) } }, now);
    }
  }
  return (...made) => new Mutant(...made);
}

export const RATE_LIMIT_MUTANTS: readonly Control[] = [
  {
    name: "repeated-takings",
    title: "a retried rate limit takes its tokens again",
    overrides: {
      createNode: breaking(({ opClient, attempt }) => ({ opClient: opClient + attempt, attempt: 1 })),
    },
    scenario: "rate-limits",
    catches: ["rate limits are linearizable", "a bucket refills"],
  },
  {
    name: "fast-refill",
    title: "a bucket refills a tenth too fast",
    overrides: {
      createNode: breaking((_, change) => ({ change: { ...change, limit: Math.round(change.limit * 1.1) } })),
    },
    scenario: "rate-limits",
    catches: ["a bucket keeps its rate"],
  },
  {
    name: "slow-refill",
    title: "a bucket refills a tenth too slowly",
    overrides: {
      createNode: breaking((_, change) => ({ change: { ...change, limit: Math.round(change.limit * 0.9) } })),
    },
    scenario: "rate-limits",
    catches: ["a bucket refills"],
  },
];
