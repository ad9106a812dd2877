// A simulated client process: the client's state machine and its I/O layer. Connections are keyed by address,
// as in the real client.

import type { Message } from "../../../src/core/messages/message.ts";
import { PROTOCOL_MAX } from "../../../src/core/messages/protocol.ts";
import type { ClientReply } from "../../../src/core/messages/replies.ts";
import type { ReadMode } from "../../../src/core/messages/values.ts";
import { Violation } from "../checkers/violation.ts";
import type {
  ClientEffect,
  ClientInput,
  ClientMachine,
  Operation,
  Settled,
  SpecialOperation,
} from "./client-adapter.ts";
import type { Sleep } from "./clock.ts";
import type { Connection, Connections, Endpoint, SideIndex } from "./connections.ts";
import type { EventQueue } from "./event-queue.ts";
import { describe } from "./node-process.ts";
import { ProcessLoop } from "./process.ts";

export interface ClientEnvironment {
  readonly queue: EventQueue;
  readonly connections: Connections;
  readonly trace: (source: string, text: () => string) => void;
}

export class ClientProcess implements Endpoint {
  readonly host: string;
  readonly id: string;
  readonly role = "client" as const;
  /** The number of the current process. It rises with each restart of the client. */
  epoch = 1;
  readonly isRunning = true;
  /** The highest protocol that it announces. Lower it at once to imitate the previous release. */
  protocol = PROTOCOL_MAX;

  readonly loop: ProcessLoop;
  /** The total time for which the client's machine has been suspended. */
  sleptMs = 0;
  readonly #env: ClientEnvironment;
  readonly #create: (loop: ProcessLoop, epoch: number) => ClientMachine;
  #machine: ClientMachine;
  readonly #links = new Map<string, Connection>();
  readonly #dialling = new Set<string>();
  readonly #calls = new Map<number, (settled: Settled) => void>();
  #nextCall = 1;
  #isDying = false;

  constructor(
    host: string,
    env: ClientEnvironment,
    create: (loop: ProcessLoop, epoch: number) => ClientMachine,
  ) {
    this.host = host;
    this.id = host;
    this.#env = env;
    this.loop = new ProcessLoop(host, env.queue, {
      tick: () => this.#step({ kind: "tick" }),
      deadline: () => this.#machine.deadline(),
    });
    this.#create = create;
    this.#machine = create(this.loop, this.epoch);
    this.#step({ kind: "tick" });
  }

  /**
   * Makes the client crash the next time it sends to several nodes, after only some of the messages have gone
   * out. A new process then replaces it.
   */
  dieBetweenNodes(): void {
    this.#isDying = true;
  }

  #die(): void {
    this.#env.trace(this.host, () => "dies");
    this.#isDying = false;
    this.epoch++;
    this.loop.reset();
    this.#env.connections.abandon(this, false);
    this.#links.clear();
    this.#dialling.clear();
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    // The callers of the pending calls cannot know whether those were applied.
    const message = "The client died";
    const settled = { ok: false, code: "ERR_CLOSED", message, applied: "maybe" } as const;
    this.#env.queue.after(0, () => {
      for (const onSettled of calls) onSettled(settled);
    });
    this.#machine = this.#create(this.loop, this.epoch);
    this.#env.queue.after(0, () => this.loop.accept(() => this.#step({ kind: "tick" })));
  }

  get isResponsive(): boolean {
    return this.loop.isResponsive;
  }

  /** The number of calls in flight. */
  get pending(): number {
    return this.#calls.size;
  }

  call(
    operation: Operation | SpecialOperation,
    timeoutMs: number,
    onSettled: (settled: Settled) => void,
  ): void {
    const call = this.#nextCall++;
    this.#calls.set(call, onSettled);
    this.loop.accept(() => this.#step({ kind: "call", call, operation, timeoutMs }));
  }

  /** Reads several keys at once. Each key gets its own result. */
  getMany(
    keys: readonly string[],
    options: { readonly read: ReadMode; readonly timeoutMs: number },
    onSettled: (index: number, settled: Settled) => void,
  ): void {
    const call = this.#nextCall;
    this.#nextCall += keys.length;
    for (const index of keys.keys()) this.#calls.set(call + index, (settled) => onSettled(index, settled));
    this.loop.accept(() => this.#step({ kind: "gets", call, keys, ...options }));
  }

  pause(): void {
    this.loop.hold();
  }

  resume(): void {
    this.loop.release(() => {});
  }

  /** Suspends the client's machine. Returns a function that resumes it. */
  sleep(sleep: Sleep): () => void {
    const sinceMs = this.#env.queue.nowMs;
    this.loop.fallAsleep(sleep);
    return () => {
      this.sleptMs += this.#env.queue.nowMs - sinceMs;
      this.loop.wakeUp(() => {});
    };
  }

  /** The cluster ID of the client's open connections, as in the real client; "" if there are none. */
  get clusterId(): string {
    return this.#links.values().next().value?.clusterId ?? "";
  }

  introduce(): undefined {
    return undefined;
  }

  called(): void {}

  opened(): void {
    // Nothing to do: the callback passed to `dial` registers the connection, because it knows the address.
  }

  received(connection: Connection, _side: SideIndex, messages: readonly Message[]): void {
    this.loop.accept(() => {
      const address = this.#addressOf(connection);
      if (address === undefined) return;
      if (messages.length === 0) this.#step({ kind: "progress", address });
      const ownMs = this.#env.connections.processors?.waitedMs(this);
      for (const message of messages) {
        this.#step({ kind: "message", address, message: message as ClientReply, ...(ownMs && { ownMs }) });
      }
    });
  }

  closed(connection: Connection): void {
    this.loop.accept(() => {
      const address = this.#addressOf(connection);
      if (address === undefined) return;
      this.#links.delete(address);
      this.#step({ kind: "link", address, isUp: false });
    });
  }

  #addressOf(connection: Connection): string | undefined {
    for (const [address, link] of this.#links) if (link === connection) return address;
    return undefined;
  }

  #step(input: ClientInput): void {
    this.#env.trace(this.host, () => `<- ${describe(input)}`);
    let effects: readonly ClientEffect[];
    try {
      effects = this.#machine.step(input, this.loop.now);
    } catch (error) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      throw new Violation("assertion", `${this.host} on ${describe(input)}: ${text}`, this.#env.queue.count);
    }
    this.#carryOut(effects);
    this.loop.arm();
  }

  #carryOut(effects: readonly ClientEffect[]): void {
    const { epoch } = this;
    const frames = new Map<string, Message[]>();
    const flush = () => {
      let left = frames.size;
      for (const [address, messages] of frames) {
        const link = this.#links.get(address);
        if (link !== undefined) this.#env.connections.send(link, 0, messages);
        if (this.#isDying && --left > 0) {
          this.#die();
          break;
        }
      }
      frames.clear();
    };
    for (const effect of effects) {
      if (this.epoch !== epoch) return;
      this.#env.trace(this.host, () => `-> ${describe(effect)}`);
      if (effect.kind === "send") {
        const frame = frames.get(effect.address);
        if (frame === undefined) frames.set(effect.address, [effect.message]);
        else frame.push(effect.message);
      } else if (effect.kind === "dial") {
        this.#dial(effect.address);
      } else if (effect.kind === "drop") {
        flush();
        this.#drop(effect.address);
      } else {
        this.#settle(effect.call, effect.settled);
      }
    }
    flush();
  }

  #dial(address: string): void {
    if (this.#links.has(address) || this.#dialling.has(address)) return;
    this.#dialling.add(address);
    this.#env.connections.dial(
      this,
      { address, path: "client" },
      {
        onOpen: (connection) => {
          this.loop.accept(() => {
            if (!this.#dialling.delete(address)) {
              this.#env.connections.close(connection, 0);
              return;
            }
            if (![connection.clusterId, ""].includes(this.clusterId)) {
              this.#env.connections.close(connection, 0);
              this.#step({ kind: "link", address, isUp: false });
              return;
            }
            this.#links.set(address, connection);
            this.#step({ kind: "link", address, isUp: true, protocol: connection.protocol });
          });
        },
        onFailure: () => {
          this.loop.accept(() => {
            if (this.#dialling.delete(address)) this.#step({ kind: "link", address, isUp: false });
          });
        },
      },
    );
  }

  #drop(address: string): void {
    this.#dialling.delete(address);
    const link = this.#links.get(address);
    if (link === undefined) return;
    this.#links.delete(address);
    this.#env.connections.close(link, 0);
  }

  #settle(call: number, settled: Settled): void {
    const onSettled = this.#calls.get(call);
    if (onSettled === undefined) {
      throw new Violation("settle once", `${this.host} settled call ${call} twice`, this.#env.queue.count);
    }
    this.#calls.delete(call);
    onSettled(settled);
  }
}
