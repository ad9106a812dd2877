// The last step of a graceful stop, as in server/node.ts: refuse new requests, and finish the accepted ones.

import type { Effect, Input, Now } from "../../../src/core/state-machine.ts";
import { nodeStopping } from "../../../src/server/links/rejection-replies.ts";
import { WrappedNode } from "../mutants/wrapped-node.ts";

export class DrainingNode extends WrappedNode {
  #isDrained = false;

  override get mayExit(): boolean {
    return this.#isDrained;
  }

  override step(input: Input, now: Now): readonly Effect[] {
    if (!super.mayExit) return super.step(input, now);
    const { id: self, pending, members } = this.status(now)!;
    this.#isDrained = pending === 0;
    if (input.kind === "client" && "id" in input.request)
      return [{ kind: "reply", client: input.client, message: nodeStopping(self, input.request.id) }];
    if (input.kind !== "peer" || input.message.kind !== "forward") return super.step(input, now);
    const { id, request } = input.message;
    const message = { kind: "forwarded", id, reply: nodeStopping(self, request.id) } as const;
    const { address } = members.find((member) => member.id === input.from)!;
    return [{ kind: "send", to: input.from, address, path: "peer", message }];
  }
}
