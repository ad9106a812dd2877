// Callers that use read-through loading. A source outside the cluster holds a rising number for each key. A
// caller that raises it then deletes the key or invalidates its tag. A caller that misses takes the load
// lease, reads the source after a delay, and stores the result after another. Invariant: a quorum read that
// began after a change was acknowledged never returns a number from before that change.

import { ABANDONED_REST_MS } from "../../../src/core/messages/requests.ts";
import { Violation } from "../checkers/violation.ts";
import type { Claim, Settled } from "../world/client-adapter.ts";
import type { ClientProcess } from "../world/client-process.ts";
import type { World } from "../world/world.ts";
import { Callers } from "./callers.ts";

const KEYS = 4;
const LOADERS = 5;
const TTL_MS_MAX = 3_000;
/** How long a load may take before and after it reads the source. */
const LOAD_MS_MAX = 300;
const FAILED_REST_MS = 500;

interface Sourced {
  readonly key: string;
  /** The key's current value in the data source. */
  number: number;
  /** The lowest value that a read may return: the source's value at the last acknowledged invalidation. */
  settled: number;
}

export class Loaders extends Callers {
  readonly #keys: readonly Sourced[];
  readonly #ttlMsMax: number;

  constructor(world: World, ttlMsMax = TTL_MS_MAX) {
    super(world, "loader", "loaders' calls");
    this.#ttlMsMax = ttlMsMax;
    this.#keys = Array.from({ length: KEYS }, (_, index) => ({
      key: `load-x${index}`,
      number: 1,
      settled: 0,
    }));
    for (let each = 0; each < LOADERS; each++) this.later(300, () => this.#read(this.clients[each % 2]!));
    this.later(300, () => this.#change());
  }

  #read(client: ClientProcess): void {
    const sourced = this.chance.pick(this.#keys)!;
    const { key, settled } = sourced;
    const goOn = () => this.later(200, () => this.#read(client));
    this.read(client, key, (result) => {
      if (!result.ok) return goOn();
      if (result.value === undefined) return this.#claim(client, sourced, goOn);
      this.count("hits");
      if (Number(result.value) < settled) {
        const text = `a read of ${key} found ${result.value}, after ${settled} was all that the source had said`;
        throw new Violation("no load over what is newer", text, this.world.queue.count);
      }
      goOn();
    });
  }

  #claim(client: ClientProcess, sourced: Sourced, goOn: () => void): void {
    const { key } = sourced;
    this.call(client, { f: "claim", key, waitMs: 50, isEarly: this.chance.chance(0.1) }, (result) => {
      if (!result.ok || result.claim?.status !== "yours") return goOn();
      this.count("loads");
      const { claim } = result;
      // Some loads fail. Others are abandoned by their callers but still store a result, so that several
      // loads share one placeholder entry.
      const restMs = this.chance.pick([0, 0, 0, ABANDONED_REST_MS, FAILED_REST_MS])!;
      if (restMs > 0) this.later(50, () => this.call(client, { f: "release", key, claim, restMs }, () => {}));
      if (restMs === FAILED_REST_MS) return goOn();
      this.later(LOAD_MS_MAX, () => {
        const value = String(sourced.number);
        this.later(LOAD_MS_MAX, () => this.#keep(client, { key, value, claim }, goOn));
      });
    });
  }

  #keep(
    client: ClientProcess,
    loaded: { readonly key: string; readonly value: string; readonly claim: Claim },
    goOn: () => void,
  ): void {
    const ttlMs = 100 + this.chance.below(this.#ttlMsMax);
    // A touch keeps the key's write queue busy, so that the delete and the loaded value end up in one batch.
    if (this.chance.chance(0.2)) {
      this.call(client, { f: "touch", key: loaded.key, ttlMs, write: "quorum" }, () => {});
      this.#changeSource(client, this.#keys.find(({ key }) => key === loaded.key)!, "delete", () => {});
    }
    this.call(client, { f: "keep", ...loaded, ttlMs }, (result) => {
      if (result.ok && result.outcome === true) this.count("kept");
      goOn();
    });
  }

  #change(): void {
    const client = this.chance.pick(this.clients)!;
    const sourced = this.chance.pick(this.#keys)!;
    const how = this.chance.pick(["delete", "invalidate"] as const)!;
    this.#changeSource(client, sourced, how, () => this.later(600, () => this.#change()));
  }

  #changeSource(client: ClientProcess, sourced: Sourced, f: "delete" | "invalidate", then: () => void): void {
    const { key } = sourced;
    const number = ++sourced.number;
    const done = (result: Settled) => {
      if (result.ok) sourced.settled = Math.max(sourced.settled, number);
      then();
    };
    if (f === "delete") this.call(client, { f, key, write: "quorum" }, done);
    else if (this.chance.chance(0.3)) this.call(client, { f, key }, done);
    else
      this.call(client, { f, key, version: 0 }, (first) =>
        first.ok ? this.call(client, { f, key, version: Number(first.outcome) }, done) : then(),
      );
  }
}
