// Four nodes in this process, whose entries are compared with the model: as `getEntry` returns them, and as
// each replica stores them. With three replicas, one node's Redis port has no copy of a key.

import { deepStrictEqual, ok } from "node:assert";
import { isDeepStrictEqual } from "node:util";
import { vi } from "vitest";
import { slotOfKey } from "../../../src/base/hashing/hash.ts";
import { WRITE_MODES } from "../../../src/core/messages/values.ts";
import { isKept, isPrepared } from "../../../src/core/store/entry.ts";
import type { Store } from "../../../src/core/store/store.ts";
import { type Cache, connect } from "../../../src/index.ts";
import { loadHashes } from "../../../src/io/hashes.ts";
import { openServer, type RunningServer } from "../../../src/server/node.ts";
import { createLogger } from "../../../src/server/observability/logger.ts";
import { resolveNodeOptions } from "../../../src/server/options.ts";
import { RestoredStore } from "../../../src/server/restored-store.ts";
import { RawRedis } from "../raw-redis.ts";
import { PATIENT_NODE } from "../redis-nodes.ts";
import type { Entry } from "./model.ts";
import type { Episode } from "./operands.ts";
import { modelValueOf, textOf } from "./values.ts";

const PATIENCE = { timeout: 60_000, interval: 1 };
/** How far the cluster's time may be from this process's. Drawn durations differ by minutes. */
const CLOCK_ERROR_MS = 5_000;

export class ModelledCluster {
  /** One for each write mode. */
  readonly clients: Cache[] = [];
  /** One for each node. */
  readonly connections: RawRedis[] = [];
  readonly #servers: RunningServer[] = [];
  readonly #stores = new Map<string, Store>();

  async start(): Promise<void> {
    const servers = this.#servers;
    for (const name of ["n1", "n2", "n3", "n4"]) {
      const ports = { listen: "127.0.0.1:0", redis: "127.0.0.1:0", join: servers[0]?.address };
      const given = { ...PATIENT_NODE, ...ports, name, memory: "256mb" };
      const options = resolveNodeOptions(given, () => name);
      const store = new RestoredStore({
        options,
        hashes: await loadHashes(),
        logger: createLogger("silent", name),
      });
      this.#stores.set(name, store.store);
      servers.push(await openServer(given, { store }));
    }
    await Promise.all(servers.map(({ ready }) => ready));
    await vi.waitFor(() => ok(servers.every((server) => server.status().isSafe)), {
      ...PATIENCE,
      interval: 100,
    });
    for (const write of WRITE_MODES)
      this.clients.push(await connect(servers[0]!.url, { write, timeout: 20_000 }));
    for (const { redisAddress } of servers) this.connections.push(await RawRedis.open(redisAddress!));
  }

  async stop(): Promise<void> {
    for (const connection of this.connections) connection.close();
    await Promise.all(this.clients.map((client) => client.close()));
    await Promise.all(this.#servers.map((server) => server.stop()));
  }

  /** Throws if the key differs from the model. Replaces an estimated expiry by the real one. */
  async compare({ model, kind }: Episode, key: string): Promise<void> {
    const keptUntil = await vi.waitFor(() => this.#agreedExpiry(key), PATIENCE);
    const read = await this.clients[0]!.getEntry(key, { read: "quorum" });
    deepStrictEqual({ key, exists: read !== undefined }, { key, exists: model.has(key) });
    if (read === undefined) {
      ok(keptUntil === undefined || model.stale.has(key), `${key} still has a stale value`);
      return;
    }
    const { expiresAt = 0, tags = [], pinned = false } = read;
    const estimate = model.entries.get(key)!.expiresAt;
    const isClose = Math.abs(expiresAt - estimate) <= CLOCK_ERROR_MS + Date.now() - model.nowMs;
    if (model.estimates.has(estimate) && isClose) model.amend(key, { expiresAt });
    const { value, staleFor, ...expected }: Entry = model.entries.get(key)!;
    deepStrictEqual(
      { key, expiresAt, tags: tags.toSorted(), pinned, keptUntil },
      { key, ...expected, keptUntil: expected.expiresAt && expected.expiresAt + staleFor },
    );
    ok(textOf(kind, modelValueOf(read.value)) === textOf(kind, value), `${key} has another value`);
  }

  /** Until when the replicas keep the key's value; `undefined` without one. Throws while they differ. */
  #agreedExpiry(key: string): number | undefined {
    const [first, ...others] = this.clients[0]!.locate(key).replicas.map((name) => {
      const entry = this.#stores.get(name)!.peek(slotOfKey(key), key);
      if (entry === undefined || !isKept(entry, Date.now())) return undefined;
      return { version: entry.version, expiresAt: entry.expiresAt, value: Buffer.from(entry.value!) };
    });
    ok(
      others.every((other) => isDeepStrictEqual(other, first)),
      `the replicas of ${key} differ`,
    );
    ok(first === undefined || !isPrepared(first), `the transaction on ${key} has not ended`);
    return first?.expiresAt;
  }
}
