// Seed discovery (`--join`): dials seed addresses for the node's state machine, and reports which nodes
// answered.
//
// A seed name may resolve to several nodes, so it is resolved each time and every address is dialled. A seed
// counts as fully reached once all its IPv4 addresses, or all its IPv6 addresses, have answered: nodes often
// listen on only one IP version. Live members are not dialled again. This node recognises itself under any
// name: by its address, by its host name, or by the identity that answers.

import { hostname } from "node:os";
import {
  type Address,
  formatAddress,
  isIpAddress,
  isLoopbackHost,
  parseAddress,
} from "../../base/connection/address.ts";
import { CacheError } from "../../base/errors.ts";
import { isOut } from "../../core/membership/record-merge.ts";
import { SeedAnswers } from "../../core/recovery/seed-answers.ts";
import type { DiscoveryResult, Input, ListedAddress, NodeIdentity } from "../../core/state-machine.ts";
import type { NodeStatus } from "../../core/status.ts";
import { localAddresses } from "../../io/network/local-addresses.ts";
import { lookUp } from "./dns.ts";
import { isConnectionRefused } from "./peer-links.ts";

/** Maximum concurrent dials to seeds. */
const DIALS_MAX = 32;

export interface SeedDiscoveryPorts {
  /** This node's advertised `host:port`. */
  readonly ownAddress: string;
  /** Whether this node has a cluster ID. */
  hasCluster(): boolean;
  /** The members that are alive, by `host:port`. */
  liveMembers(): ReadonlyMap<string, NodeIdentity>;
  /**
   * Connects to `ip`, one address of the seed name `at`. Resolves to the identity of the node that answers,
   * or to `undefined` if this node has reached itself.
   *
   * @throws {CacheError} when the address is unreachable or the peer is rejected
   */
  meet(at: string, ip: string): Promise<NodeIdentity | undefined>;
  feed(input: Input): void;
  /** Resolves a DNS name to all its addresses. @default the system's resolver */
  readonly lookUp?: ((host: string) => Promise<readonly string[]>) | undefined;
}

/** The outcome of dialling one IP address of a seed; `who` is `undefined` for this node itself. */
interface Answer {
  readonly ip: string;
  readonly who: NodeIdentity | Error | undefined;
}

interface Round {
  readonly live: ReadonlyMap<string, NodeIdentity>;
  readonly hadCluster: boolean;
  /** This round's dials by IP address and port, so that an address behind several names is dialled once. */
  readonly calls: Map<string, Promise<Answer>>;
  /** The seeds whose addresses were combined from several DNS answers. */
  readonly combined: Set<string>;
}

interface SeedResult extends DiscoveryResult {
  readonly problem: Error | undefined;
}

/** Resolves and dials seed addresses, and remembers why each failed. */
export class SeedDiscovery {
  readonly #ports: SeedDiscoveryPorts;
  readonly #waiting: (() => void)[] = [];
  readonly #answers = new Map<string, SeedAnswers>();
  #dialsInFlight = 0;
  #problems: ReadonlyMap<string, Error> = new Map();

  constructor(ports: SeedDiscoveryPorts) {
    this.#ports = ports;
  }

  /** For each seed address except this node's own, why the last attempt to join through it failed. */
  get problems(): ReadonlyMap<string, Error> {
    return this.#problems;
  }

  /** The startup error if every seed rejected this node; only a configuration change can fix that. */
  get refusal(): CacheError | undefined {
    const refusals = [...this.#problems.values()].filter(isRefusal);
    return refusals.length === this.#problems.size ? refusals[0] : undefined;
  }

  /** Dials each seed address once, and then tells the node's state machine which nodes answered. */
  async look(at: readonly string[]): Promise<void> {
    const ports = this.#ports;
    const look: Round = {
      live: ports.liveMembers(),
      hadCluster: ports.hasCluster(),
      calls: new Map(),
      combined: new Set(),
    };
    for (const seed of this.#answers.keys()) if (!at.includes(seed)) this.#answers.delete(seed);
    const results = await Promise.all(at.map((each) => this.#probeSeed(each, look)));
    this.#problems = new Map(
      results.flatMap(({ at: each, problem }) => (problem === undefined ? [] : [[each, problem]])),
    );
    this.#ports.feed({ kind: "looked", sights: results });
  }

  async #probeSeed(at: string, look: Round): Promise<SeedResult> {
    const answers = await this.#answersAt(at, look).catch((error: Error): Answer[] => [
      { ip: "", who: error },
    ]);
    const met = answers.flatMap(({ who }) => (who === undefined || who instanceof Error ? [] : [who]));
    const hasSelf = answers.some(({ who }) => who === undefined);
    const failures = answers.map(({ who }) => who).filter((who) => who instanceof Error);
    const refusal = failures.find(isClusterRefusal);
    const isWhole = [true, false].some((isIpv6) => {
      const ofKind = answers.filter(({ ip }) => ip.includes(":") === isIpv6);
      return ofKind.length > 0 && ofKind.every(({ who }) => !(who instanceof Error));
    });
    const isClusterless = met.length > 0 && met.every(({ clusterId }) => clusterId === "");
    const problem = isWhole ? (isClusterless ? clusterless(at, met) : undefined) : (refusal ?? failures[0]);
    return {
      at,
      met,
      hasSelf,
      isWhole,
      problem,
      isRefused: refusal !== undefined,
      listed: this.#listedAt(at, answers),
      isCombined: look.combined.has(at),
    };
  }

  /** The seed's addresses of the IP version on which nodes answered; `undefined` if the lookup failed. */
  #listedAt(at: string, answers: readonly Answer[]): readonly ListedAddress[] | undefined {
    const { ownAddress } = this.#ports;
    const sample = answers.find(({ who }) => !(who instanceof Error)) ?? answers[0];
    if (sample === undefined || (sample.ip === "" && sample.who instanceof Error)) return undefined;
    const port = parseAddress(at)?.port ?? 0;
    return answers
      .filter(({ ip }) => ip.includes(":") === sample.ip.includes(":"))
      .map(({ ip, who }) => {
        const address = ip === "" ? at : formatAddress({ host: ip, port });
        if (who instanceof Error) return { address, answer: isConnectionRefused(who) ? "refused" : "silent" };
        return { address, answer: "node", advertised: who?.address ?? ownAddress };
      });
  }

  /** Resolves a seed and dials each of its addresses. @throws {CacheError} when the DNS lookup fails */
  async #answersAt(at: string, look: Round): Promise<readonly Answer[]> {
    const address = parseAddress(at);
    if (address === undefined || at === this.#ports.ownAddress) return [{ ip: "", who: undefined }];
    const { host, port } = address;
    const ips = isIpAddress(host)
      ? [host]
      : this.#combine(at, await (this.#ports.lookUp ?? lookUp)(host), look);
    if (this.#isOwnName(address, ips)) return [{ ip: "", who: undefined }];
    return Promise.all(
      ips.map((ip) => {
        const key = formatAddress({ host: ip, port });
        const known = look.live.get(key);
        if (known !== undefined) return { ip, who: known };
        const call = look.calls.get(key) ?? this.#dial(at, ip, look);
        look.calls.set(key, call);
        return call;
      }),
    );
  }

  #combine(at: string, answer: readonly string[], look: Round): readonly string[] {
    const answers = this.#answers.get(at) ?? new SeedAnswers();
    this.#answers.set(at, answers);
    const { addresses, isCombined } = answers.add(answer);
    if (isCombined) look.combined.add(at);
    return addresses;
  }

  async #dial(at: string, ip: string, look: Round): Promise<Answer> {
    if (this.#dialsInFlight >= DIALS_MAX) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.#dialsInFlight++;
    try {
      // Skip this seed if the node has meanwhile joined through another one, which told it of all members.
      if (!look.hadCluster && this.#ports.hasCluster())
        return { ip, who: new Error("was skipped, because another seed had answered") };
      return { ip, who: await this.#ports.meet(at, ip) };
    } catch (error) {
      return { ip, who: error as Error };
    } finally {
      this.#dialsInFlight--;
      this.#waiting.shift()?.();
    }
  }

  /**
   * Whether a seed address is this node's own host name and port. Connecting cannot always show that, because
   * a host name often resolves to an IP address on which the node does not listen.
   */
  #isOwnName({ host, port }: Address, ips: readonly string[]): boolean {
    const own = hostname().toLowerCase();
    const name = host.toLowerCase();
    const isNamed = name === own || name.startsWith(`${own}.`);
    return isNamed && port === parseAddress(this.#ports.ownAddress)?.port && ips.every(isOfThisMachine);
  }
}

/** The members that are alive and have not left, by address; empty while this node has no cluster. */
export function liveMembers(clusterId: string, { members }: NodeStatus): ReadonlyMap<string, NodeIdentity> {
  const live = members.filter(({ liveness, ringState }) => liveness === "alive" && !isOut(ringState));
  const rest = { generation: 0, clusterId };
  return new Map(clusterId === "" ? [] : live.map(({ id, address }) => [address, { id, address, ...rest }]));
}

function isOfThisMachine(ip: string): boolean {
  if (isLoopbackHost(ip)) return true;
  return localAddresses().some(({ address }) => address === ip);
}

/** Whether the dial failed because a live cluster of this name and secret has other ring parameters. */
export function isClusterRefusal(error: Error): boolean {
  return error instanceof CacheError && error.details.refusedBy !== undefined;
}

/** Whether a seed has refused this node for its credentials, release or cluster. */
export function isRefusal(error: Error): error is CacheError {
  return error instanceof CacheError && (error.code === "ERR_UNAUTHORIZED" || error.code === "ERR_PROTOCOL");
}

function clusterless(at: string, met: readonly NodeIdentity[]): CacheError {
  const names = met.map(({ id }) => id).join(", ");
  return new CacheError("ERR_UNREACHABLE", `${at} (${names}) has not joined a cluster yet`);
}
