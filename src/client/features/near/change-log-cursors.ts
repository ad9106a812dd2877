// Near cache invalidation by polling: the client regularly asks each node that it read from which keys have
// changed (`core/store/change-log.ts`). A key that the reply omits was unchanged when the poll was sent.

import type { FollowReply } from "../../../core/messages/replies.ts";

/** A node whose change log this client has been polling, without missing any change. */
export interface Source {
  /** The time up to which this node has reported all changes to its keys. */
  currentMs: number;
  /** When the node's last change log reply arrived. */
  readonly heardMs: number;
}

interface Followed {
  source: Source & { heardMs: number };
  term: number;
  next: number;
  isAsked: boolean;
}

export interface Poll {
  readonly address: string;
  readonly term: number;
  readonly next: number;
}

/** The client's position in each node's change log. Instants are monotonic. */
export class ChangeLogCursors {
  readonly #nodes = new Map<string, Followed>();

  /**
   * Returns the polling state of the node from which a value was just read. Returns `undefined` if polling
   * cannot keep that value current: the node is not polled yet, or a poll was answered during the read and
   * may already have reported a change to the key.
   *
   * @param begunMs when the read began
   */
  sourceOf(address: string, begunMs: number): Source | undefined {
    const source = this.follow(address);
    return source.heardMs < begunMs ? source : undefined;
  }

  /** Includes the node in the polls from now on. */
  follow(address: string): Source {
    const known = this.#nodes.get(address);
    if (known !== undefined) return known.source;
    const source = { currentMs: Number.NEGATIVE_INFINITY, heardMs: Number.POSITIVE_INFINITY };
    this.#nodes.set(address, { source, term: 0, next: 0, isAsked: false });
    return source;
  }

  /** Whether the node has reported all changes up to a later time than this. */
  isCurrentAfter(address: string | undefined, atMs: number): boolean {
    const node = address === undefined ? undefined : this.#nodes.get(address);
    return node !== undefined && node.source.currentMs > atMs;
  }

  /** Returns the polls to send now. The caller must report each result to {@link told} or {@link failed}. */
  questions(): readonly Poll[] {
    const questions: Poll[] = [];
    for (const [address, node] of this.#nodes) {
      if (node.isAsked) continue;
      node.isAsked = true;
      questions.push({ address, term: node.term, next: node.next });
    }
    return questions;
  }

  /** Applies the reply to a poll sent at `askedMs`. Returns the hashes of the changed keys. */
  told(address: string, reply: FollowReply, askedMs: number, nowMs: number): readonly number[] {
    const node = this.#nodes.get(address);
    if (node === undefined) return reply.changed;
    node.isAsked = false;
    node.term = reply.term;
    node.next = reply.next;
    if (reply.status === "lost") node.source = { currentMs: Number.NEGATIVE_INFINITY, heardMs: nowMs };
    node.source.heardMs = nowMs;
    if (reply.status === "current")
      node.source.currentMs = Math.max(node.source.currentMs, askedMs - reply.ageMs);
    return reply.changed;
  }

  failed(address: string): void {
    const node = this.#nodes.get(address);
    if (node !== undefined) node.isAsked = false;
  }

  /** Forgets all nodes, after a ring change or when the near cache is idle. */
  clear(): void {
    this.#nodes.clear();
  }
}
