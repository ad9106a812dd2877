// An established link over one WebSocket: batches outgoing messages, decodes incoming frames, encrypts them
// if the handshake has said so, and bounds buffered data with backpressure.
//
// When a frame is sent:
// - Client requests: at the end of the event loop turn, so that concurrent calls share a frame. While several
//   requests are unanswered, a small batch waits up to 1 ms for a reply (like Nagle's algorithm). Without
//   that wait, each small frame of replies would trigger another small frame of requests. The wait doubles
//   while the node stays silent, so a node that is short of CPU time gets fewer, larger frames. So does one
//   whose replies are late (`pace`). A full batch is sent at once, to keep the node busy.
// - Replies to a client: as soon as its waiting requests have been handled, or its time is up.
// - Between nodes: at the end of the turn, since much of a turn's work goes to the same few links.
//
// The end of a turn is its check phase (`setImmediate`), after all callbacks and promise continuations and
// before the loop waits again. So a lone message with nothing unanswered is not delayed.
//
// Bounds:
// - A slow reader is disconnected when more than `outputBytesMax` is buffered for it.
// - Backpressure: a node handles none of a client's requests while over 1 MiB of replies is buffered
//   (`request-inbox.ts`). All clients share one limit on buffered output (`output-buffer-limit.ts`).

import type { Socket } from "node:net";
import type WebSocket from "ws";
import { FOR_PAGE } from "../../core/messages/capabilities.ts";
import type { Message, Path } from "../../core/messages/message.ts";
import { isInProtocol, PROTOCOL_3 } from "../../core/messages/protocol.ts";
import { decodeFrame, encodeFrame, releaseFrame } from "../../wire/codec.ts";
import type { Borrowed } from "../../wire/column-packing.ts";
import type { FrameCost } from "../../wire/field-codecs.ts";
import { FRAME_ITEMS_MAX, type LinkLimits } from "../../wire/limits.ts";
import { costOf, type Source } from "../../wire/schema.ts";
import type { OutputBufferLimit } from "../flow-control/output-buffer-limit.ts";
import type { Writer } from "../flow-control/partial-frame-limit.ts";
import type { ReadBarrier } from "../flow-control/read-barrier.ts";
import { watchTransfers } from "../flow-control/transfer-progress.ts";
import { freeCipherOutput, TAG_BYTES } from "../security/cipher-state.ts";
import type { Ciphers } from "../security/noise-handshake.ts";
import { clearTimeout, setImmediate, setTimeout } from "../time/real-timers.ts";
import type { Link, LinkHandlers, RemoteIdentity } from "./link.ts";
import type { RequestInbox, RequestInboxPorts } from "./request-inbox.ts";
import { frameHeader, SHORT_FRAME_BYTES_MAX, shortFrame } from "./websocket-frame.ts";

/** Close codes of RFC 6455, section 7.4.1. */
export const CLOSE_CODES = { normal: 1000, protocolError: 1002, notBinary: 1003, policy: 1008 } as const;

/** Milliseconds after `close()` until the socket is destroyed, if the peer does not close too. */
const CLOSE_TIMEOUT_MS = 1_000;

/** A frame's maximum overhead, in bytes and msgpack items, for its message array, version and tag. */
const FRAME_COST: FrameCost = { bytes: 16 + TAG_BYTES, items: 2 };

/**
 * A batch with more bytes takes several frames. The peer then works on one while the next arrives, and holds
 * its buffers so briefly that the garbage collector need not promote them.
 */
const BATCH_BYTES_MAX = 256 * 1024;

// High and low watermarks of buffered output: reading pauses above the first and resumes below the second.
// One megabyte keeps a 10 Gbit/s reader busy for a millisecond.
const OUTPUT_HIGH_BYTES = 1024 * 1024;
const OUTPUT_LOW_BYTES = 256 * 1024;
/** Buffered output below this size does not count towards the node's limit for all connections. */
const UNREAD_BYTES_MIN = 16 * 1024;

/** With this many requests queued, a client sends them without waiting for replies to its last frame. */
const BATCH_MESSAGES = 64;
/** With this many requests queued, a client sends them at once, even before the event loop turn ends. */
const FULL_FRAME_MESSAGES = 128;
/** How long a client delays a small batch of requests at first, and at most, while the node is silent. */
const BATCH_DELAY_MS_MIN = 1;
const BATCH_DELAY_MS_MAX = 16;
/** A client delays requests to batch them only if it has sent more than this many since the last reply. */
const FEW_MESSAGES = 4;
/** A connection checks its send buffer limit after this many queued messages, and after each large one. */
const CHECK_MESSAGES = 64;
const CHECK_BYTES = 16 * 1024;

/**
 * Returns the `ws` options for both ends of a link. Frames are limited in size and number of fragments, and
 * compression is off to prevent decompression bombs. The return type is inferred, because the type
 * declarations of `ws` lack `maxFragments`, `maxBufferedChunks` and `closeTimeout`.
 */
export function webSocketLimits(maxPayload: number) {
  return {
    perMessageDeflate: false,
    maxPayload,
    maxFragments: 64,
    // Limit the chunks (socket reads) buffered for one frame, so that a peer cannot waste memory by sending
    // it byte by byte. One chunk per KiB is enough, because a TCP segment carries about 1.4 KiB.
    maxBufferedChunks: Math.max(1_024, Math.ceil(maxPayload / 1_024)),
    closeTimeout: CLOSE_TIMEOUT_MS,
  };
}

/** What only a node's links to clients need. It is passed in, so that a client's bundle omits its code. */
export interface Serving {
  /** The limit on the buffered output of all these links. */
  readonly unread: OutputBufferLimit;
  openInbox(ports: RequestInboxPorts): RequestInbox;
}

export interface LinkParts {
  readonly webSocket: WebSocket;
  readonly socket: Socket;
  readonly path: Path;
  readonly remote: RemoteIdentity;
  /** `undefined` if the frames are not encrypted. */
  readonly ciphers: Ciphers | undefined;
  readonly limits: LinkLimits;
  /** Set on a node's links to clients. */
  readonly serving?: Serving | undefined;
  /** Set on a node's links to clients. */
  readonly barrier?: ReadBarrier | undefined;
  /** Whether this side has opened the connection. */
  readonly isDialler: boolean;
  /** An optional set of open connections. This one adds itself when it starts, and leaves when it closes. */
  readonly register: Set<WebSocketLink> | undefined;
}

/** A {@link Link} over a WebSocket. The owner calls {@link start} once, before anything else. */
export class WebSocketLink implements Link, Writer {
  readonly path: Path;
  readonly remote: RemoteIdentity;
  readonly remoteAddress: string;
  readonly #parts: LinkParts;
  readonly #source: Source;
  /** Whether this is a client's end of the link, where small batches wait for replies. */
  readonly #isClient: boolean;
  #handlers: LinkHandlers | undefined;
  #state: "open" | "closing" | "closed" = "open";
  /** The first close reason that this side recorded, which `onClose` reports. */
  #reason: string | undefined;
  /** Unsent messages. Encoded, they take at most `#queuedBytes` bytes and `#queuedItems` msgpack items. */
  #queue: Message[] = [];
  #queuedBytes = 0;
  #queuedItems = 0;
  /** The room beyond `outputBytesMax` for a large collection, until the output has drained. */
  #extraBytes = 0;
  #isFlushDue = false;
  /** Whether received messages are being handled. The queue is flushed afterwards. */
  #isReceiving = false;
  /** The socket's `bytesRead` at the end of the last complete frame. */
  #bytesReadBefore: number;
  /** The number of messages sent since the peer's last frame. */
  #unanswered = 0;
  #batchDelayMs = BATCH_DELAY_MS_MIN;
  #batchTimer: NodeJS.Timeout | undefined;
  /** Set on a node's links to clients. */
  readonly #inbox: RequestInbox | undefined;

  constructor(parts: LinkParts) {
    this.#parts = parts;
    this.#isClient = parts.isDialler && parts.path === "client";
    this.path = parts.path;
    this.remote = parts.remote;
    const { role, capabilities } = parts.remote;
    this.#source = { path: parts.path, from: role, isForPage: capabilities.includes(FOR_PAGE) };
    this.remoteAddress = `${parts.socket.remoteAddress ?? "unknown"}:${parts.socket.remotePort ?? 0}`;
    this.#bytesReadBefore = parts.socket.bytesRead;
    this.#inbox = parts.serving?.openInbox({
      decode: (frame) => this.#decode(frame),
      handle: (requests, waitedMs) => this.#handle(requests, waitedMs),
      replyBytesOf: (request) => this.#handlers?.replyBytesOf?.(request) ?? 0,
      hasRoom: () => this.#hasRoom(),
      rest: (isPaused) => {
        this.#setPaused(isPaused);
        this.flush();
      },
    });
  }

  /** Starts receiving. Calls `onLink` first, so that no message arrives before the handlers are set. */
  start(onLink: (link: Link) => LinkHandlers): void {
    const { webSocket, socket, register, barrier = NO_BARRIER } = this.#parts;
    register?.add(this);
    webSocket.on("message", (data: Buffer, isBinary) =>
      barrier.pass(() => this.#receive(data, isBinary), data.length),
    );
    webSocket.on("error", (error) => {
      this.#reason ??= describeError(error);
      this.#stopTraffic();
    });
    webSocket.on("close", (code, reason) =>
      barrier.pass(() => this.#finish(describeClose(code, reason.toString()))),
    );
    watchTransfers(webSocket, socket, () => {
      if (this.#state === "open") this.#handlers?.onProgress?.();
    });
    this.#handlers = onLink(this);
  }

  get bufferedBytes(): number {
    return this.#queuedBytes + this.#parts.webSocket.bufferedAmount;
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }

  /**
   * The size and stream offset of the frame being received, for detecting slow senders. The size is 0 while
   * this side has paused reading, because the delay is then not the sender's fault.
   */
  get unfinished(): Writer["unfinished"] {
    const { socket, webSocket } = this.#parts;
    const bytes = webSocket.isPaused ? 0 : socket.bytesRead - this.#bytesReadBefore;
    return { bytes, since: this.#bytesReadBefore };
  }

  send(message: Message): void {
    if (this.#state !== "open" || !isInProtocol(message, this.remote.protocol)) return;
    const { bytes, items } = costOf(message);
    this.#inbox?.noteReply(message, bytes);
    const count = this.#queue.push(message);
    this.#queuedBytes += bytes;
    this.#queuedItems += items;
    const mustCheck = count % CHECK_MESSAGES === 1 || bytes > CHECK_BYTES;
    const { outputBytesMax, valueBytesMax } = this.#parts.limits;
    if (bytes > valueBytesMax + BATCH_BYTES_MAX) this.#extraBytes = Math.max(this.#extraBytes, 2 * bytes);
    if (mustCheck && this.bufferedBytes > outputBytesMax[this.path] + this.#extraBytes) {
      this.terminate("slow reader");
    } else if (this.#isClient && count >= FULL_FRAME_MESSAGES) {
      this.flush();
    } else if (!this.#isFlushDue && !this.#isReceiving) {
      this.#scheduleFlush();
    }
  }

  /**
   * Schedules sending for the end of this event loop turn. If a client still awaits replies to several
   * requests, it delays a small batch instead.
   */
  #scheduleFlush(): void {
    const isBusy = this.#isClient && this.#unanswered > FEW_MESSAGES;
    if (isBusy && this.#queuedBytes < CHECK_BYTES && this.#queue.length < BATCH_MESSAGES) {
      this.#batchTimer ??= setTimeout(this.#onBatchDelay, this.#batchDelayMs);
    } else {
      this.#isFlushDue = true;
      setImmediate(this.#onTurnEnd);
    }
  }

  readonly #onTurnEnd = (): void => this.flush();

  readonly #onBatchDelay = (): void => {
    this.#batchTimer = undefined;
    this.#batchDelayMs = Math.min(BATCH_DELAY_MS_MAX, 2 * this.#batchDelayMs);
    this.flush();
  };

  close(): void {
    if (this.#state !== "open") return;
    this.flush();
    this.#close(CLOSE_CODES.normal, "closed");
  }

  terminate(reason = "terminated"): void {
    if (this.#state === "closed") return;
    this.#reason ??= reason;
    this.#stopTraffic();
    this.#parts.webSocket.terminate();
  }

  /** Sends the queued messages, in as many frames as needed. */
  flush(): void {
    this.#isFlushDue = false;
    if (this.#state !== "open" || this.#queue.length === 0) return;
    if (this.#batchTimer !== undefined) {
      clearTimeout(this.#batchTimer);
      this.#batchTimer = undefined;
    }
    const queue = this.#queue;
    const bytesMax = Math.min(BATCH_BYTES_MAX, this.#parts.limits.frameBytesMax[this.path]);
    const fits =
      this.#queuedBytes + FRAME_COST.bytes <= bytesMax &&
      this.#queuedItems + FRAME_COST.items <= FRAME_ITEMS_MAX;
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#queuedItems = 0;
    this.#unanswered += queue.length;
    if (fits) this.#sendFrame(queue);
    else this.#sendInParts(queue, bytesMax);
    this.#noteUnread();
  }

  #sendInParts(queue: readonly Message[], bytesMax: number): void {
    let batch: Message[] = [];
    let { bytes, items } = FRAME_COST;
    for (const message of queue) {
      const cost = costOf(message);
      if (batch.length > 0 && (bytes + cost.bytes > bytesMax || items + cost.items > FRAME_ITEMS_MAX)) {
        this.#sendFrame(batch);
        batch = [];
        ({ bytes, items } = FRAME_COST);
      }
      batch.push(message);
      bytes += cost.bytes;
      items += cost.items;
    }
    this.#sendFrame(batch);
  }

  #sendFrame(batch: readonly Message[]): void {
    const { webSocket, socket, limits, isDialler, ciphers } = this.#parts;
    if (webSocket.readyState !== webSocket.OPEN) return;
    const borrowed: Borrowed[] = [];
    const frame = encodeFrame(batch, borrowed);
    let length = frame.length + (ciphers === undefined ? 0 : TAG_BYTES);
    for (const { bytes } of borrowed) length += bytes.length;
    const isPrevious = this.remote.protocol < PROTOCOL_3;
    if (length > limits.frameBytesMax[this.path] || (isPrevious && length > limits.previousFrameBytesMax)) {
      // Batches are already split to fit the frame size limit, so this is a single oversized message.
      for (const message of batch)
        this.#handlers?.onOversized?.(message, `a ${message.kind} of ${length} bytes`);
      return;
    }
    const plain = partsOf(frame, borrowed);
    const parts = ciphers?.sending.encrypt(plain) ?? plain;
    // Without backpressure, a small frame needs no completion callback.
    if (length <= SHORT_FRAME_BYTES_MAX && webSocket.bufferedAmount === 0 && !webSocket.isPaused) {
      socket.write(shortFrame(parts, length, isDialler));
      return;
    }
    socket.cork();
    socket.write(frameHeader(length, isDialler));
    const last = parts.pop()!; // there is at least one
    for (const part of parts) socket.write(part);
    socket.write(last, (error) => {
      if (ciphers !== undefined && !error) for (const part of parts) freeCipherOutput(part);
      releaseFrame(frame);
      this.#handlers?.onLargeWritten?.(batch);
      this.#onSent();
    });
    socket.uncork();
  }

  /** Reports this link's buffered bytes to the limit that all of a node's client connections share. */
  #noteUnread(): void {
    const { serving, webSocket } = this.#parts;
    if (serving === undefined) return;
    const bytes = this.#state === "open" ? webSocket.bufferedAmount : 0;
    serving.unread.setBuffered(this, bytes > UNREAD_BYTES_MIN ? bytes : 0);
  }

  /** The OS has accepted a frame, so there may be room for more replies. */
  #onSent(): void {
    this.#noteUnread();
    if (this.bufferedBytes > OUTPUT_LOW_BYTES) return;
    this.#extraBytes = 0;
    if (this.#parts.webSocket.isPaused) this.#inbox?.resume();
  }

  #receive(frame: Uint8Array, isBinary: boolean): void {
    if (this.#state !== "open") return;
    if (!isBinary) {
      this.#close(CLOSE_CODES.notBinary, "protocol: a text frame");
      return;
    }
    const { ciphers } = this.#parts;
    const data = ciphers === undefined ? frame : ciphers.receiving.decrypt(frame);
    if (data === undefined) {
      this.terminate("protocol: a frame was changed, repeated or reordered on its way");
      return;
    }
    if (this.#inbox !== undefined) {
      // Reading `bytesRead` is slow, so do it only where it is needed: on a node's connections to clients.
      this.#bytesReadBefore = this.#parts.socket.bytesRead;
      this.#inbox.add(data);
      return;
    }
    this.#unanswered = 0;
    this.#batchDelayMs = BATCH_DELAY_MS_MIN;
    const messages = this.#decode(data);
    if (messages.length > 0) this.#handle(messages, 0);
    // Send later, so that further outgoing messages can share the frame.
    if (this.#queue.length > 0 && !this.#isFlushDue) this.#scheduleFlush();
  }

  #decode(data: Uint8Array): readonly Message[] {
    const decoded = decodeFrame(data, this.#source);
    if (decoded.ok) return decoded.messages;
    this.#close(CLOSE_CODES.protocolError, `protocol: ${decoded.reason}`);
    return [];
  }

  #handle(messages: readonly Message[], waitedMs: number): void {
    this.#isReceiving = true;
    this.#handlers?.onMessages(messages, waitedMs);
    this.#isReceiving = false;
  }

  #hasRoom(): boolean {
    if (this.#state !== "open") return false;
    const bytes = this.bufferedBytes;
    return (
      bytes <= UNREAD_BYTES_MIN ||
      (bytes <= OUTPUT_HIGH_BYTES && this.#parts.serving?.unread.isFull() !== true)
    );
  }

  #setPaused(isPaused: boolean): void {
    const { webSocket, socket, limits } = this.#parts;
    if (this.#state !== "open" || webSocket.isPaused === isPaused) return;
    if (isPaused) webSocket.pause();
    else webSocket.resume();
    // While paused, use the socket's idle timeout to detect a peer that has stopped reading. Any progress
    // resets that timeout, even within one large frame.
    socket.setTimeout(isPaused ? limits.readerStallMs : 0, this.#onStalled);
  }

  readonly #onStalled = (): void => this.terminate("slow reader");

  #close(code: number, reason: string): void {
    this.#reason ??= reason;
    this.#stopTraffic();
    // A paused socket would never see the other side's close.
    if (this.#parts.webSocket.isPaused) this.#parts.webSocket.resume();
    this.#parts.webSocket.close(code, reason.slice(0, CLOSE_REASON_MAX));
  }

  /** Stops queueing and delivering messages, and drops those that are buffered. */
  #stopTraffic(): void {
    if (this.#state === "open") this.#state = "closing";
    this.#queue = [];
    this.#queuedBytes = 0;
    this.#queuedItems = 0;
    this.#inbox?.clear();
    this.#noteUnread();
    this.#parts.socket.setTimeout(0, this.#onStalled);
    clearTimeout(this.#batchTimer);
  }

  #finish(reason: string): void {
    if (this.#state === "closed") return;
    this.#inbox?.drain();
    this.#stopTraffic();
    this.#state = "closed";
    this.#parts.register?.delete(this);
    this.#handlers?.onClose(this.#reason ?? reason);
  }
}

/** Returns the frame's bytes in order, with the borrowed values in their places. */
function partsOf(frame: Uint8Array, borrowed: readonly Borrowed[]): Uint8Array[] {
  if (borrowed.length === 0) return [frame];
  const parts: Uint8Array[] = [];
  let from = 0;
  for (const { at, bytes } of borrowed) {
    if (at > from) parts.push(frame.subarray(from, at));
    parts.push(bytes);
    from = at;
  }
  return [...parts, frame.subarray(from)];
}

const NO_BARRIER: Pick<ReadBarrier, "pass"> = { pass: (handle) => handle() };

/** Length limit for a WebSocket close reason. The protocol allows 123 bytes, and our reasons are ASCII. */
const CLOSE_REASON_MAX = 120;

function describeError(error: Error): string {
  const code = "code" in error ? String(error.code) : "";
  return code.startsWith("WS_ERR_")
    ? `protocol: ${error.message}`
    : `connection lost: ${code || error.message}`;
}

function describeClose(code: number, reason: string): string {
  if (code === CLOSE_CODES.normal) return "closed by the other side";
  if (code === 1006) return "connection lost";
  // The peer controls this text: keep only printable ASCII, and truncate it for the log.
  const text = reason.replaceAll(/[^\x20-\x7e]/g, "?").slice(0, CLOSE_REASON_MAX);
  return `closed by the other side: ${code}${text === "" ? "" : ` ${text}`}`;
}
