// The network model: decides a frame's delay, loss and duplication, and which directions are cut.
// `connections.ts` carries out those decisions.
//
// Mode `stream` behaves like TCP: a connection keeps its order and never duplicates, and a lost packet or a
// short cut only causes delay (retransmission with exponential backoff). Mode `datagram` is harsher than
// reality: any frame can be lost, duplicated or reordered. The core must tolerate both.

import type { Prng } from "../../../src/base/hashing/prng.ts";
import type { Path } from "../../../src/core/messages/message.ts";
import { prngFor } from "./randomness.ts";

/** How the network behaves when no fault is injected. */
export interface NetworkProfile {
  readonly mode: "stream" | "datagram";
  /** The mean one-way delay in ms. Each frame takes from 0.5 to 1.5 times as long. */
  readonly delayMs: number;
  /** The share of frames that get an extra delay, and its maximum in ms. Most are far shorter. */
  readonly tailChance: number;
  readonly tailMsMax: number;
  readonly lossChance: number;
  /** The probability that a frame is delivered twice. Applies only in `datagram` mode. */
  readonly duplicateChance: number;
}

export const CALM: NetworkProfile = {
  mode: "stream",
  delayMs: 0.3,
  tailChance: 0.01,
  tailMsMax: 20,
  lossChance: 0,
  duplicateChance: 0,
};

/** Frames above this size are dropped on a link with the fault `loseLarge`. */
const LARGE_BYTES = 600;

/** Undoes one fault; doing so twice does nothing. */
export type Heal = () => void;

/** Decides each frame's delay, loss and duplication. A host is named by its node ID or client name. */
export class Network {
  profile: NetworkProfile;
  readonly #seed: number;
  /** Random generators by sender and receiver. Nested maps avoid building a string key for each frame. */
  readonly #streams = new Map<string, Map<string, Partial<Record<Path, Prng>>>>();
  /** For each direction "from>to": the number of active faults that cut it. */
  readonly #cuts = new Map<string, number>();
  /** The cut directions in which a firewall refuses new connections. */
  readonly #rejected = new Map<string, number>();
  readonly #loss = new Map<string, number>();
  readonly #slow = new Map<string, number>();
  /** For each direction "from>to": the number of active faults that drop its large frames. */
  readonly #thin = new Map<string, number>();
  /** For each direction "from>to" of limited bandwidth: the milliseconds that a megabyte takes. */
  readonly #throttled = new Map<string, number>();

  constructor(seed: number, profile: NetworkProfile) {
    this.#seed = seed;
    this.profile = profile;
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && (this.#cuts.get(`${from}>${to}`) ?? 0) > 0;
  }

  /** Whether frames pass both ways. */
  isConnected(one: string, other: string): boolean {
    return !this.isCut(one, other) && !this.isCut(other, one);
  }

  /** Cuts every way from one of `sources` to one of `targets`, and back unless `isOneWay`. */
  cut(sources: readonly string[], targets: readonly string[], isOneWay = false): Heal {
    const pairs: string[] = [];
    for (const source of sources) {
      for (const target of targets) {
        if (source === target) continue;
        pairs.push(`${source}>${target}`);
        if (!isOneWay) pairs.push(`${target}>${source}`);
      }
    }
    return counted(this.#cuts, pairs, 1);
  }

  /** Whether any fault blocks, delays or drops the host's traffic. */
  isDisturbed(host: string): boolean {
    if (this.profile.lossChance > 0 || this.#slow.has(host)) return true;
    const touches = (pair: string) => pair.startsWith(`${host}>`) || pair.endsWith(`>${host}`);
    return [...this.#cuts.keys(), ...this.#loss.keys(), ...this.#thin.keys(), ...this.#throttled.keys()].some(
      touches,
    );
  }

  /** Splits hosts into groups that cannot reach each other. A host in no group still reaches all hosts. */
  partition(groups: readonly (readonly string[])[]): Heal {
    const heals: Heal[] = [];
    for (const [index, group] of groups.entries()) {
      for (const other of groups.slice(index + 1)) heals.push(this.cut(group, other));
    }
    return () => {
      for (const heal of heals) heal();
    };
  }

  /** Makes connection attempts between two hosts fail with a refusal, as a firewall can. */
  reject(one: string, other: string): Heal {
    return counted(this.#rejected, [`${one}>${other}`, `${other}>${one}`], 1);
  }

  isRejected(from: string, to: string): boolean {
    return this.#rejected.has(`${from}>${to}`);
  }

  /** Adds loss to one direction. */
  lose(from: string, to: string, chance: number): Heal {
    return counted(this.#loss, [`${from}>${to}`], chance);
  }

  /** Drops every frame of more than {@link LARGE_BYTES} in one direction, like a path MTU black hole. */
  loseLarge(from: string, to: string): Heal {
    return counted(this.#thin, [`${from}>${to}`], 1);
  }

  /** Adds a delay to everything a host sends or receives. */
  slowDown(host: string, ms: number): Heal {
    return counted(this.#slow, [host], ms);
  }

  /** Limits the bandwidth of each connection between two hosts, in each direction. */
  throttle(one: string, other: string, megabitsPerSecond: number): Heal {
    return counted(this.#throttled, [`${one}>${other}`, `${other}>${one}`], 8_000 / megabitsPerSecond);
  }

  /** The time from a frame's first byte to its last. */
  transferMs(from: string, to: string, bytes: () => number): number {
    const msPerMegabyte = this.#throttled.size === 0 ? undefined : this.#throttled.get(`${from}>${to}`);
    return msPerMegabyte === undefined ? 0 : (msPerMegabyte * bytes()) / 1e6;
  }

  delayMs(from: string, to: string, path: Path): number {
    const { delayMs, tailChance, tailMsMax } = this.profile;
    const prng = this.#stream(from, to, path);
    let ms = delayMs * (0.5 + prng.float());
    // 1 / (1 + 50 u) falls from 1 to 0.02: few frames are held up for long.
    if (prng.chance(tailChance)) ms += tailMsMax / (1 + 50 * prng.float());
    if (this.#slow.size > 0) ms += (this.#slow.get(from) ?? 0) + (this.#slow.get(to) ?? 0);
    return ms;
  }

  isLost(from: string, to: string, path: Path, bytes: () => number): boolean {
    if (this.#thin.size > 0 && this.#thin.has(`${from}>${to}`) && bytes() > LARGE_BYTES) return true;
    const added = this.#loss.size === 0 ? 0 : (this.#loss.get(`${from}>${to}`) ?? 0);
    const chance = this.profile.lossChance + added;
    return chance > 0 && this.#stream(from, to, path).chance(chance);
  }

  isDuplicated(from: string, to: string, path: Path): boolean {
    // Client frames are never duplicated: a client uses one connection, which never repeats a request.
    const isPossible = this.profile.mode === "datagram" && path !== "client";
    const chance = isPossible ? this.profile.duplicateChance : 0;
    return chance > 0 && this.#stream(from, to, path).chance(chance);
  }

  #stream(from: string, to: string, path: Path): Prng {
    if (!this.#streams.has(from)) this.#streams.set(from, new Map());
    const targets = this.#streams.get(from)!;
    if (!targets.has(to)) targets.set(to, {});
    const paths = targets.get(to)!;
    paths[path] ??= prngFor(this.#seed, `network ${from}>${to}/${path}`);
    return paths[path];
  }
}

/** Adds `amount` to the table under each key. Returns a function that subtracts it again. */
function counted(table: Map<string, number>, keys: readonly string[], amount: number): Heal {
  const add = (by: number) => {
    for (const key of keys) {
      const sum = (table.get(key) ?? 0) + by;
      if (sum > 1e-9) table.set(key, sum);
      else table.delete(key);
    }
  };
  let isOn = true;
  add(amount);
  return () => {
    if (isOn) add(-amount);
    isOn = false;
  };
}
