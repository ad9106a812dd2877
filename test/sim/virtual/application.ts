// A simulated application process: the whole SDK, from `Cache` down, over the simulator's connections.

import { CacheError } from "../../../src/base/errors.ts";
import { Cache } from "../../../src/client/cache.ts";
import { resolveClientOptions } from "../../../src/client/calls/options.ts";
import { ClientDriver } from "../../../src/client/driver/client-driver.ts";
import type { Message } from "../../../src/core/messages/message.ts";
import { type DialOptions, type Link, type LinkHandlers, OPEN_ACCESS } from "../../../src/io/links/link.ts";
import { CAPABILITIES } from "../../../src/wire/handshake.ts";
import { HostClock } from "../world/clock.ts";
import type { Connection, Endpoint, SideIndex } from "../world/connections.ts";
import type { EventQueue } from "../world/event-queue.ts";
import { ProcessLoop } from "../world/process.ts";
import type { World } from "../world/world.ts";
import { enter, type VirtualProcess } from "./runtime.ts";
import { setImmediate } from "./timers.ts";

export class SimulatedApplication implements Endpoint, VirtualProcess {
  readonly host: string;
  readonly id: string;
  readonly role = "client";
  readonly epoch = 1;
  readonly isRunning = true;
  readonly isResponsive = true;
  readonly clusterId = "";
  readonly queue: EventQueue;
  readonly loop: ProcessLoop;
  readonly #world: World;
  readonly #handlers = new Map<Connection, LinkHandlers>();

  constructor(name: string, world: World) {
    this.host = name;
    this.id = name;
    this.queue = world.queue;
    this.#world = world;
    const idle = { tick: () => {}, deadline: () => Number.POSITIVE_INFINITY };
    this.loop = new ProcessLoop(name, world.queue, idle, new HostClock());
  }

  /**
   * Returns a client that is connecting. With `only`, it reaches that address alone, as by a port forward.
   */
  connect(only?: string): Cache {
    const seeds = only === undefined ? this.#world.running.map(({ address }) => address) : [only];
    const options = resolveClientOptions({ seeds });
    return enter(this, () => {
      const driver = new ClientDriver(options, this.#world.hashes, (dial) => this.#dial(dial, only));
      void driver.ready(options.connectTimeoutMs);
      return new Cache(driver);
    });
  }

  #dial({ address, onLink }: DialOptions, only = address): Promise<Link> {
    return new Promise((resolve, reject) => {
      const onFailure = (why: string) => enter(this, () => reject(new CacheError("ERR_UNREACHABLE", why)));
      const onOpen = (connection: Connection) => {
        const link = this.#linkOf(connection);
        this.#handlers.set(
          connection,
          enter(this, () => onLink(link)),
        );
        resolve(link);
      };
      if (address !== only) onFailure("refused");
      else this.#world.connections.dial(this, { address, path: "client" }, { onOpen, onFailure });
    });
  }

  /** Like a real link, it sends the messages of one turn in one frame. */
  #linkOf(connection: Connection): Link {
    const { connections } = this.#world;
    const queued: Message[] = [];
    const send = (message: Message) => {
      if (queued.push(message) === 1) setImmediate(() => connections.send(connection, 0, queued.splice(0)));
    };
    const terminate = () => {
      this.#handlers.delete(connection);
      connections.close(connection, 0);
    };
    const { clusterId, protocol } = connection;
    const remote = { clusterId, protocol, capabilities: CAPABILITIES, access: OPEN_ACCESS };
    return { remote, send, terminate, isOpen: true, bufferedBytes: 0 } as unknown as Link;
  }

  received(connection: Connection, _side: SideIndex, messages: readonly Message[]): void {
    enter(this, () => this.#handlers.get(connection)?.onMessages(messages));
  }

  closed(connection: Connection): void {
    enter(this, () => this.#handlers.get(connection)?.onClose("closed"));
    this.#handlers.delete(connection);
  }

  introduce(): undefined {
    return undefined;
  }

  called(): void {}
  opened(): void {}
  pause(): void {}
  resume(): void {}
}
