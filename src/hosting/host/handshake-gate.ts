// Limits the connections to a host that have not authenticated. Any user of the machine can open one. The
// limits are those of one address on the node's own port (`server/links/connection-limiter.ts`).

const CONNECTIONS_MAX = 512;
const HANDSHAKE_MS_MAX = 4_500;
const FAILURES_MAX = 100;
const FAILURE_INTERVAL_MS = 50;

interface Connection {
  close(): void;
}

export class HandshakeGate {
  /** When each unauthenticated connection was opened, oldest first. */
  readonly #openedMs = new Map<Connection, number>();
  /** When all failures so far will be forgiven, at one per {@link FAILURE_INTERVAL_MS}. */
  #forgivenMs = 0;

  /** At the limit the oldest connection is closed, so that idle ones cannot keep the application out. */
  open(connection: Connection, nowMs: number): void {
    this.#openedMs.set(connection, nowMs);
    if (this.#forgivenMs - nowMs > (FAILURES_MAX - 1) * FAILURE_INTERVAL_MS) this.#close(connection);
    this.sweep(nowMs);
  }

  /** Call when the connection has authenticated or closed. */
  forget(connection: Connection): void {
    this.#openedMs.delete(connection);
  }

  failed(nowMs: number): void {
    this.#forgivenMs = Math.max(this.#forgivenMs, nowMs) + FAILURE_INTERVAL_MS;
  }

  sweep(nowMs: number): void {
    for (const [connection, openedMs] of this.#openedMs) {
      if (this.#openedMs.size <= CONNECTIONS_MAX && nowMs < openedMs + HANDSHAKE_MS_MAX) return;
      this.#close(connection);
    }
  }

  #close(connection: Connection): void {
    this.forget(connection);
    connection.close();
  }
}
