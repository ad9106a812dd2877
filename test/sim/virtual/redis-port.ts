// A simulated node's Redis port: the real server, from its parser to its group commit, on sockets in memory.
// Scripts cannot run, because they need a thread.

import { EventEmitter } from "node:events";
import type { Server, Socket } from "node:net";
import type { Hashes } from "../../../src/base/hashing/hash.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import { ReplySize } from "../../../src/core/read/reply-size.ts";
import type { Input } from "../../../src/core/state-machine.ts";
import { RoundRobinScheduler } from "../../../src/io/flow-control/round-robin-scheduler.ts";
import { REDIS_CLIENT_HANDLE } from "../../../src/redis/contract/internal-client-id.ts";
import { RedisServerHandle } from "../../../src/redis/redis-server.ts";
import { RequestMetrics } from "../../../src/server/observability/request-metrics.ts";
import { resolveNodeOptions } from "../../../src/server/options.ts";
import { newRedisServer, type RedisWiring } from "../../../src/server/redis-wiring.ts";
import { Violation } from "../checkers/violation.ts";
import type { EventQueue } from "../world/event-queue.ts";
import type { NodeProcess } from "../world/node-process.ts";
import { enter, type VirtualProcess } from "./runtime.ts";

/** Carries a chunk to the other end of a socket, and calls `deliver` there. */
export type Carry = (chunk: Buffer, deliver: () => void) => void;

/** One end of a connection, with the part of `net.Socket` that the server and `RawRedis` use. */
class SocketEnd extends EventEmitter {
  readonly writableLength = 0;
  peer!: SocketEnd;
  readonly #process: VirtualProcess;
  readonly #carry: Carry;

  constructor(process: VirtualProcess, carry: Carry) {
    super();
    this.#process = process;
    this.#carry = carry;
  }

  write(bytes: Uint8Array): void {
    const chunk = Buffer.from(bytes);
    this.#carry(chunk, () => this.peer.receive("data", chunk));
  }

  end(): void {
    this.#carry(Buffer.alloc(0), () => this.peer.receive("close"));
  }

  resume(): void {}

  unref(): void {}

  destroy(): void {}

  receive(event: "data" | "close", chunk?: Buffer): void {
    if (this.#process.isRunning) enter(this.#process, () => this.emit(event, chunk));
  }
}

export class SimulatedRedisPort implements VirtualProcess {
  readonly queue: EventQueue;
  readonly loop: NodeProcess["loop"];
  readonly #node: NodeProcess;
  readonly #epoch: number;
  readonly #listener = new EventEmitter();
  readonly #sockets: SocketEnd[] = [];

  /** @param node Must be running. The port ends with that process. */
  constructor(node: NodeProcess, { queue, hashes }: { readonly queue: EventQueue; readonly hashes: Hashes }) {
    this.queue = queue;
    this.loop = node.loop;
    this.#node = node;
    this.#epoch = node.epoch;
    const options = resolveNodeOptions({ name: node.id, write: node.options!.defaultWrite }, () => node.id);
    const address = { host: node.host, port: 6379 };
    const listening = { server: this.#listener as Server, address, RedisServer: RedisServerHandle };
    const server = enter(this, () => newRedisServer(listening, options, wiringOf(node, hashes)));
    const reply = (message: ClientReply) => enter(this, () => server.reply(message));
    node.attach(REDIS_CLIENT_HANDLE, reply);
  }

  get isRunning(): boolean {
    return this.#node.isRunning && this.#node.epoch === this.#epoch;
  }

  /** Returns the client's end of a new connection. */
  connect(client: VirtualProcess, { requests, replies }: Record<"requests" | "replies", Carry>): Socket {
    const [own, theirs] = [new SocketEnd(this, replies), new SocketEnd(client, requests)];
    own.peer = theirs;
    theirs.peer = own;
    this.#sockets.push(theirs);
    enter(this, () => this.#listener.emit("connection", own));
    return theirs as unknown as Socket;
  }

  /** Tells the clients that the node's process has ended. */
  resetConnections(): void {
    for (const socket of this.#sockets) this.queue.after(0, () => socket.receive("close"));
  }
}

function wiringOf(node: NodeProcess, hashes: Hashes): RedisWiring {
  const nothing = () => {};
  const error = (facts: { err?: Error }, text: string) => {
    throw new Violation("assertion", `${node.id}: ${text}: ${facts.err?.stack}`);
  };
  return {
    core: node.core,
    driver: { feed: (input: Input) => node.feed(input), look: () => node.loop.now },
    store: () => node.store,
    replySizes: new ReplySize(node.store!, node.core!.view!),
    status: () => node.status,
    hashes,
    metrics: new RequestMetrics(),
    logger: { info: nothing, warn: nothing, error },
    credentials: { isSecured: false },
    gate: { attach: nothing, maybeRefuse: nothing, markAuthenticated: nothing },
    turns: new RoundRobinScheduler(),
    onRead: () => {},
    barrier: { pass: (work: () => void) => work() },
    tell: () => false,
    onDenied: nothing,
  } as unknown as RedisWiring;
}
