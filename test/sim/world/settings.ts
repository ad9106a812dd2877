// The settings of a simulated cluster that users choose, and what each combination promises. The numbers are
// written out, never derived from `src`, and a test compares them with the table in docs/guarantees.md.

import { ClientCore } from "../../../src/client/core/client-core.ts";
import type { CallRequest } from "../../../src/client/core/contract/state-machine-types.ts";
import { READ_MODES, type ReadMode, WRITE_MODES, type WriteMode } from "../../../src/core/messages/values.ts";
import { RECOVER_MODES, type RecoverMode } from "../../../src/core/options.ts";
import { SETTING } from "../checkers/violation.ts";
import type { WorldMaker } from "../runner/run-seed.ts";
import { prngFor } from "./randomness.ts";
import { createClientWith } from "./subjects.ts";
import type { ClientFactory } from "./world.ts";

export interface Modes {
  readonly write: WriteMode;
  readonly read: ReadMode;
}

/** The nodes' options. The modes are the cluster's defaults. */
export interface Settings extends Modes {
  readonly replicas: number;
  /** Whether each caller has modes of its own. */
  readonly isMixed: boolean;
  readonly recover: RecoverMode;
  readonly eviction: "all" | "volatile";
}

/** How many of a key's replicas may fail at once. */
export interface Tolerance {
  /** Writes continue while this many are down. */
  readonly down: number;
  /** An acknowledged write survives if this many lose their data. */
  readonly lost: number;
}

export function toleranceOf(replicas: number, write: WriteMode): Tolerance {
  const copies = { async: 1, quorum: Math.floor(replicas / 2) + 1, all: replicas }[write];
  return { down: replicas - copies, lost: copies - 1 };
}

export function drawSettings(seed: number): Settings {
  const chance = prngFor(seed, "settings");
  return {
    replicas: chance.chance(0.06) ? 7 : 1 + chance.below(5),
    write: chance.pick(WRITE_MODES)!,
    read: chance.pick(READ_MODES)!,
    isMixed: chance.chance(0.4),
    recover: chance.pick(RECOVER_MODES)!,
    eviction: chance.pick(["all", "volatile"] as const)!,
  };
}

export function modesOf(settings: Settings, seed: number, caller: string): Modes {
  if (!settings.isMixed) return { write: settings.write, read: settings.read };
  const chance = prngFor(seed, `modes of ${caller}`);
  return { write: chance.pick(WRITE_MODES)!, read: chance.pick(READ_MODES)! };
}

/** Returns a maker of worlds with these settings, which counts them for the campaign's summary. */
export function withSettings(make: WorldMaker, settings: Settings): WorldMaker {
  const { replicas, write, read, isMixed, recover, eviction } = settings;
  return (options = {}) => {
    const node = { ...options.node, replicas, recover, defaultWrite: write, defaultRead: read };
    const world = make({ ...options, node, eviction, createClient: clientsFor(settings) });
    const callers = isMixed ? "mixed" : "alike";
    const counted = {
      replicas,
      write,
      read,
      callers,
      recover,
      eviction,
      "replicas/write": `${replicas}/${write}`,
    };
    for (const [name, value] of Object.entries(counted)) world.count(`${SETTING}${name}=${value}`);
    world.trace("world", () => `settings ${JSON.stringify(settings)}`);
    return world;
  };
}

/**
 * These clients leave out a mode that is the cluster's default, and so must learn it from the nodes. The
 * specialised callers ask for `quorum`, which their checkers need; a client in mode `all` raises that.
 */
function clientsFor(settings: Settings): ClientFactory {
  return (spec) => {
    const isAll = modesOf(settings, spec.seed, spec.name).write === "all";
    const readOf = (read: ReadMode | undefined): ReadMode | undefined =>
      read === settings.read ? undefined : read;
    const requestOf = (request: CallRequest): CallRequest => {
      if (request.kind === "get") return { ...request, read: readOf(request.read) };
      if (request.kind !== "write") return request;
      const write = isAll && request.write !== "async" ? "all" : request.write;
      return { ...request, write: write === settings.write ? undefined : write };
    };
    class Core extends ClientCore {
      override step(...[input, now]: Parameters<ClientCore["step"]>): ReturnType<ClientCore["step"]> {
        if (input.kind === "call") return super.step({ ...input, request: requestOf(input.request) }, now);
        if (input.kind !== "gets") return super.step(input, now);
        return super.step({ ...input, get: { ...input.get, read: readOf(input.get.read) } }, now);
      }
    }
    const chance = prngFor(spec.seed, `way of ${spec.name}`);
    const timing = chance.chance(0.75) ? { warmUpSets: chance.pick([0, 16])! } : { directBytesMax: 0 };
    return createClientWith(timing, Core)(spec);
  };
}
