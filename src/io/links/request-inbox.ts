// The requests that a node has received on one client link, until it handles them. They wait here while the
// link has used its share of the node's time, or has no room for replies. So a client that asks for a lot is
// served as fast as it reads, and delays no other.

import type { Message } from "../../core/messages/message.ts";
import { LARGE_REPLY_BYTES, type OutputBufferLimit } from "../flow-control/output-buffer-limit.ts";
import type { RoundRobinScheduler } from "../flow-control/round-robin-scheduler.ts";
import { TimeShare } from "../flow-control/time-share.ts";

/** With more input waiting, the node stops reading the link. Until then it knows when each frame came. */
const INPUT_BYTES_HIGH = 256 * 1024;
/** The most requests between two checks of the time and the send buffer: a client's full frame. */
const PORTION_MESSAGES_MAX = 128;
/** The replies to one portion should have no more bytes. */
const PORTION_REPLY_BYTES = 256 * 1024;
/** With more bytes reserved for its reads in flight, a link starts no further large one. */
const RESERVED_BYTES_HIGH = 4 * 1024 * 1024;
/** Decay factor, per reply, of the remembered peak reply size. */
const REPLY_PEAK_DECAY = 0.95;

const NO_MESSAGES: readonly Message[] = Object.freeze([]);

/** What a node's links to clients share. */
export interface Sharing {
  readonly turns: RoundRobinScheduler;
  readonly unread: OutputBufferLimit;
}

export interface RequestInboxPorts {
  /** Returns no messages for an invalid frame. */
  decode(frame: Uint8Array): readonly Message[];
  /** `waitedMs` is the time that the requests have spent in the inbox. */
  handle(requests: readonly Message[], waitedMs: number): void;
  /** The bytes to reserve for the request's reply; 0 if it is small or of unknown size. */
  replyBytesOf(request: Message): number;
  /** Whether the link is open, and its send buffer takes more replies. */
  hasRoom(): boolean;
  /** Ends a run of `handle`: stops or resumes reading, and sends the replies. */
  rest(isPaused: boolean): void;
}

export class RequestInbox {
  readonly #turns: RoundRobinScheduler;
  readonly #unread: OutputBufferLimit;
  readonly #ports: RequestInboxPorts;
  readonly #share: TimeShare;
  #frames: { readonly frame: Uint8Array; readonly sinceMs: number }[] = [];
  #bytes = 0;
  /** What is left of the oldest frame, and when it came. */
  #requests = NO_MESSAGES;
  #next = 0;
  #sinceMs = 0;
  #portion = 1;
  /** Whether the last portion has ended before a large read. */
  #isNextLarge = false;
  /** The size of the largest recent reply to a read, used to predict reply sizes. */
  #replyBytesPeak = 0;
  /** The bytes that are reserved for replies, by request ID, and their sum. */
  readonly #reserved = new Map<number, number>();
  #reservedBytes = 0;

  constructor({ turns, unread }: Sharing, ports: RequestInboxPorts) {
    this.#turns = turns;
    this.#unread = unread;
    this.#ports = ports;
    this.#share = new TimeShare(turns, {
      serve: (isTurn) => this.#serve(isTurn),
      isBlocked: () =>
        (this.#isNextLarge && this.#hasReservedMuch()) || (this.#hasLargeReplies() && unread.isFull()),
    });
  }

  add(frame: Uint8Array): void {
    const sinceMs = this.#turns.nowMs();
    this.#frames.push({ frame, sinceMs });
    this.#bytes += frame.length;
    this.#share.request(sinceMs);
    if (this.#bytes > INPUT_BYTES_HIGH) this.#ports.rest(true);
  }

  /** Goes on after the send buffer has drained. */
  resume(): void {
    this.#share.request();
  }

  /** Notes a message of this size that the link is sending. */
  noteReply(reply: Message, bytes: number): void {
    if (reply.kind === "got" || reply.kind === "claimed")
      this.#replyBytesPeak = Math.max(bytes, REPLY_PEAK_DECAY * this.#replyBytesPeak);
    if (this.#reserved.size === 0) return;
    if (reply.kind === "overloaded") for (const id of reply.ids) this.#reserve(id, 0);
    else if ("id" in reply) this.#reserve(reply.id, 0);
    // A blocked link would only be polled.
    if (this.#share.isWaiting) this.#share.wait();
  }

  #reserve(id: number, bytes: number): void {
    const added = bytes - (this.#reserved.get(id) ?? 0);
    if (bytes > 0) this.#reserved.set(id, bytes);
    else this.#reserved.delete(id);
    this.#reservedBytes += added;
    this.#unread.reserve(added);
  }

  /**
   * Handles what waits only for its turn, because the link is closing. A client's last writes may be there.
   */
  drain(): void {
    while (!this.#isEmpty() && !this.#hasLargeReplies() && this.#ports.hasRoom()) this.#handlePortion(false);
  }

  clear(): void {
    this.#frames = [];
    this.#bytes = 0;
    this.#requests = NO_MESSAGES;
    this.#next = 0;
    for (const id of this.#reserved.keys()) this.#reserve(id, 0);
    this.#share.leave();
  }

  #serve(isTurn: boolean): void {
    const ports = this.#ports;
    let mayGoOn = isTurn || !this.#hasLargeReplies();
    for (let isFirst = true; mayGoOn && !this.#isEmpty() && ports.hasRoom(); isFirst = false) {
      this.#handlePortion(isTurn && isFirst && this.#hasLargeReplies());
      mayGoOn = !this.#isEmpty() && !this.#hasLargeReplies() && this.#share.hasTime();
    }
    const hasRoom = ports.hasRoom();
    if (hasRoom && !this.#isEmpty()) this.#share.wait();
    ports.rest(!hasRoom || this.#bytes > INPUT_BYTES_HIGH);
  }

  /**
   * A portion is at most twice as long as the last, because the size of many replies is only a guess.
   *
   * @param mayBeLarge Whether the link has waited for room for a large reply.
   */
  #handlePortion(mayBeLarge: boolean): void {
    if (this.#next >= this.#requests.length) {
      const { frame, sinceMs } = this.#frames.shift()!; // the inbox is not empty
      this.#bytes -= frame.length;
      this.#sinceMs = sinceMs;
      this.#next = 0;
      this.#requests = this.#ports.decode(frame);
    }
    const [requests, start] = [this.#requests, this.#next];
    const end = this.#reservePortion(mayBeLarge);
    const portion = start === 0 && end === requests.length ? requests : requests.slice(start, end);
    this.#next += portion.length;
    if (this.#next >= requests.length) this.#requests = NO_MESSAGES;
    if (portion.length > 0) this.#ports.handle(portion, this.#turns.nowMs() - this.#sinceMs);
    const fitting = Math.floor(PORTION_REPLY_BYTES / Math.max(1, this.#replyBytesPeak));
    this.#portion = Math.max(1, Math.min(PORTION_MESSAGES_MAX, 2 * this.#portion, fitting));
  }

  /** Reserves room for the replies to the next requests, and returns where their portion ends. */
  #reservePortion(mayBeLarge: boolean): number {
    const end = Math.min(this.#requests.length, this.#next + this.#portion);
    let sum = 0;
    this.#isNextLarge = false;
    for (let index = this.#next; index < end; index++) {
      const request = this.#requests[index]!; // below the length
      const bytes = this.#ports.replyBytesOf(request);
      if (bytes === 0 || !("id" in request)) continue;
      this.#isNextLarge = this.#hasReservedMuch() || (bytes > LARGE_REPLY_BYTES && !mayBeLarge);
      if (this.#isNextLarge) return index;
      this.#reserve(request.id, bytes);
      sum += bytes;
      if (sum >= PORTION_REPLY_BYTES) return index + 1;
    }
    return end;
  }

  #isEmpty(): boolean {
    return this.#next >= this.#requests.length && this.#frames.length === 0;
  }

  #hasLargeReplies(): boolean {
    return this.#isNextLarge || this.#replyBytesPeak > LARGE_REPLY_BYTES;
  }

  #hasReservedMuch(): boolean {
    return this.#reservedBytes > RESERVED_BYTES_HIGH;
  }
}
