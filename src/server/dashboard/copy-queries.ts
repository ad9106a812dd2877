// Asks the replicas of a key for the state of their copies, as `ringhold explain` does.

import type { MemberId } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { CopyQuery, CopyReply } from "../../core/messages/node-info.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import { type CopyState, copyStateFrom } from "../../core/read/key-state.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

const ANSWER_MS_MAX = 2_000;
/** Maximum unanswered questions; further ones get no answer. */
const WAITING_MAX = 256;

export interface CopyQueriesPorts {
  readonly view: Pick<ClusterView, "self" | "isUsable" | "speaks">;
  /** This node's own copy. */
  copyOf(key: string): CopyState;
  tell(member: MemberId, message: CopyQuery | CopyReply): boolean;
}

export class CopyQueries {
  readonly #ports: CopyQueriesPorts;
  /** By the member that was asked and the question's number. */
  readonly #waiting = new Map<string, (copy?: CopyState) => void>();
  #lastId = 0;

  constructor(ports: CopyQueriesPorts) {
    this.#ports = ports;
  }

  /** Returns the state of the member's copy; `undefined` if the member cannot answer, or is late. */
  async ask(member: MemberId, key: string): Promise<CopyState | undefined> {
    const { view, copyOf, tell } = this.#ports;
    if (member === view.self) return copyOf(key);
    const mayAsk =
      view.isUsable(member) && view.speaks(member, PROTOCOL_3) && this.#waiting.size < WAITING_MAX;
    if (!mayAsk || !tell(member, { kind: "copyQuery", id: ++this.#lastId, key })) return undefined;
    const name = `${member} ${this.#lastId}`;
    return await new Promise((resolve) => {
      const finish = (copy?: CopyState): void => {
        clearTimeout(late);
        this.#waiting.delete(name);
        resolve(copy);
      };
      const late = setTimeout(finish, ANSWER_MS_MAX);
      this.#waiting.set(name, finish);
    });
  }

  onPeerMessage(from: MemberId, message: CopyQuery | CopyReply): void {
    const { id } = message;
    if (message.kind === "copyReply") {
      this.#waiting.get(`${from} ${id}`)?.(parseCopy(message.text));
      return;
    }
    const text = Buffer.from(JSON.stringify(copyStateFrom(this.#ports.copyOf(message.key))));
    this.#ports.tell(from, { kind: "copyReply", id, text });
  }
}

function parseCopy(text: Uint8Array): CopyState | undefined {
  try {
    return copyStateFrom(JSON.parse(Buffer.from(text).toString()));
  } catch {
    return undefined;
  }
}
