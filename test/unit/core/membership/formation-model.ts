// A model of cluster bootstrap, with a few processes that run only the founder election. There is no clock:
// pending events happen in any order, and processes crash and are replaced at any moment. Thousands of runs
// take one second.

import type { Prng } from "../../../../src/base/hashing/prng.ts";
import type { MemberId } from "../../../../src/base/ids.ts";
import type { BootstrapElection } from "../../../../src/core/membership/bootstrap-election.ts";
import type { DiscoveryResult, NodeIdentity } from "../../../../src/core/state-machine.ts";

const STEPS_MAX = 600;

interface Process {
  readonly address: string;
  readonly id: MemberId;
  readonly generation: number;
  readonly formation: BootstrapElection;
  clusterId: string;
  /** Whether the process is in its cluster's ring. A cluster exists while at least one such process runs. */
  isMember: boolean;
}

/** One run of the bootstrap model. The random generator determines its outcome. */
export class FormationModel {
  /** Every cluster, in the order in which they were founded. */
  readonly founded: string[] = [];
  /** Describes the split brain, if a cluster was founded while another one existed. */
  violation: string | undefined;
  readonly #chance: Prng;
  readonly #create: (self: MemberId, seeds: readonly string[]) => BootstrapElection;
  readonly #addresses: readonly string[];
  readonly #running = new Map<string, Process>();
  readonly #inFlight: (() => void)[] = [];
  #generation = 0;
  /** Whether the network is faulty: on average one call in eight then gets no answer. */
  #isCut = true;

  constructor(chance: Prng, create: (self: MemberId, seeds: readonly string[]) => BootstrapElection) {
    this.#chance = chance;
    this.#create = create;
    this.#addresses = ["1:1", "2:1", "3:1", "4:1"].slice(0, 2 + chance.below(3));
  }

  /** Whether all processes are in the same cluster. */
  get isOne(): boolean {
    const clusters = new Set(this.#addresses.map((address) => this.#running.get(address)?.clusterId ?? ""));
    return clusters.size === 1 && !clusters.has("");
  }

  /** Crashes `faults` processes at random moments while links fail, then runs on without faults. */
  run(faults: number): void {
    for (const address of this.#addresses) this.#later(() => this.#start(address));
    for (let fault = 0; fault < faults; fault++) {
      const address = this.#chance.pick(this.#addresses)!;
      for (let step = this.#chance.below(80); step > 0; step--) this.#step();
      this.#running.delete(address);
      this.#later(() => this.#start(address));
    }
    this.#isCut = false;
    for (let step = 0; step < STEPS_MAX && !this.isOne && this.violation === undefined; step++) this.#step();
  }

  #later(work: () => void): void {
    this.#inFlight.push(work);
  }

  #step(): void {
    const index = this.#chance.below(this.#inFlight.length);
    this.#inFlight.splice(index, 1)[0]?.();
    for (const process of this.#running.values()) if (this.#isOver(process)) process.clusterId = "";
  }

  /** Whether the process was joining a cluster whose members have all crashed. */
  #isOver({ clusterId, isMember }: Process): boolean {
    const isOfIt = (other: Process) => other.isMember && other.clusterId === clusterId;
    return clusterId !== "" && !isMember && ![...this.#running.values()].some(isOfIt);
  }

  #start(address: string): void {
    if (this.#running.has(address)) return;
    const id = `${this.#chance.pick(["a", "b", "c", "d"])}${address}` as MemberId;
    const formation = this.#create(id, this.#addresses);
    const generation = ++this.#generation;
    const process = { address, id, generation, formation, clusterId: "", isMember: false };
    this.#running.set(address, process);
    this.#look(process);
  }

  #isUp(process: Process): boolean {
    return this.#running.get(process.address) === process;
  }

  #look(process: Process): void {
    if (!this.#isUp(process)) return;
    const others = this.#addresses.filter((address) => address !== process.address);
    const sights: DiscoveryResult[] = [];
    for (const at of others)
      this.#call(process, at, (met) => {
        sights.push({ at, met: met === undefined ? [] : [met], isWhole: met !== undefined });
        if (sights.length === others.length) this.#looked(process, sights);
      });
  }

  /**
   * Simulates a discovery call. Both sides state their identity when the connection opens. The callee learns
   * of the call in a later step, and the caller receives the answer after that.
   */
  #call(caller: Process, at: string, onAnswer: (met: NodeIdentity | undefined) => void): void {
    const answer = (met: NodeIdentity | undefined) =>
      this.#later(() => {
        if (this.#isUp(caller)) onAnswer(met);
      });
    this.#later(() => {
      const callee = this.#running.get(at);
      if (callee === undefined || (this.#isCut && this.#chance.chance(1 / 8))) return answer(undefined);
      const [by, met] = [introductionOf(caller), introductionOf(callee)];
      this.#later(() => {
        if (!this.#isUp(callee)) return answer(undefined);
        if (callee.clusterId === "") callee.formation.called(by);
        answer(met);
      });
    });
  }

  #looked(process: Process, sights: readonly DiscoveryResult[]): void {
    this.#later(() => this.#look(process));
    if (process.clusterId !== "") return;
    const member = sights.flatMap(({ met }) => met).find(({ clusterId }) => clusterId !== "");
    if (member !== undefined) this.#later(() => this.#join(process, member));
    if (process.formation.looked(sights, 0) === "found") this.#found(process);
  }

  #join(process: Process, { address, generation, clusterId }: NodeIdentity): void {
    const member = this.#running.get(address);
    if (process.clusterId !== "" || member?.generation !== generation || member.clusterId !== clusterId)
      return;
    process.clusterId = clusterId;
    this.#later(() => {
      process.isMember = process.clusterId === clusterId;
    });
  }

  #found(process: Process): void {
    const other = [...this.#running.values()].find(({ clusterId }) => clusterId !== "");
    if (other !== undefined) this.violation = `${process.id} founds beside ${other.id} of ${other.clusterId}`;
    process.clusterId = `g${process.generation}`;
    process.isMember = true;
    this.founded.push(process.clusterId);
  }
}

function introductionOf({ id, generation, address, clusterId }: Process): NodeIdentity {
  return { id, generation, address, clusterId };
}
