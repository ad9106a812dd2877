// Asks the replicas of a key for the state of their copies, as `ringhold explain` does. Question and answer
// travel in `report` messages, as JSON arrays that begin with their kind. A node's report is a JSON object.

import type { MemberId } from "../../base/ids.ts";
import type { ClusterView } from "../../core/cluster/cluster-view.ts";
import type { ReportMessage } from "../../core/messages/node-info.ts";
import { PROTOCOL_3 } from "../../core/messages/protocol.ts";
import { type CopyState, copyStateFrom } from "../../core/read/key-state.ts";
import { clearTimeout, setTimeout } from "../../io/time/real-timers.ts";

const ANSWER_MS_MAX = 2_000;
/** Maximum unanswered questions; further ones get no answer. */
const WAITING_MAX = 256;
const ARRAY_START = 0x5b;

export interface CopyQueriesPorts {
  readonly view: Pick<ClusterView, "self" | "isUsable" | "speaks">;
  /** This node's own copy. */
  copyOf(key: string): CopyState;
  tell(member: MemberId, message: ReportMessage): boolean;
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
    const { view, copyOf } = this.#ports;
    if (member === view.self) return copyOf(key);
    const mayAsk =
      view.isUsable(member) && view.speaks(member, PROTOCOL_3) && this.#waiting.size < WAITING_MAX;
    if (!mayAsk || !this.#tell(member, ["askCopy", ++this.#lastId, key])) return undefined;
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

  /** Handles the message if it is a question or an answer, and returns whether it was. */
  maybeHandle(from: MemberId, message: ReportMessage): boolean {
    if (message.kind !== "report" || message.text[0] !== ARRAY_START) return false;
    const [kind, id, content] = itemsOf(message.text);
    if (typeof id !== "number") return true;
    if (kind === "copy") this.#waiting.get(`${from} ${id}`)?.(copyStateFrom(content));
    if (kind === "askCopy" && typeof content === "string")
      this.#tell(from, ["copy", id, copyStateFrom(this.#ports.copyOf(content))]);
    return true;
  }

  #tell(member: MemberId, items: readonly unknown[]): boolean {
    return this.#ports.tell(member, { kind: "report", text: Buffer.from(JSON.stringify(items)) });
  }
}

function itemsOf(text: Uint8Array): readonly unknown[] {
  try {
    return JSON.parse(Buffer.from(text).toString()) as readonly unknown[];
  } catch {
    return [];
  }
}
