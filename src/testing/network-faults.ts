// The faults of a test cluster's network: isolations, one partition, and delays. They are independent, and
// belong to a node's name, so they outlast its restart. A hold stands in for a pause on Windows. Pure.

/** Stands for any client where a node's name is expected. */
export const CLIENT = "";

export type IsolatedFrom = "clients" | "nodes";

/** Decides which connections are cut, and how long the others delay their bytes. */
export class NetworkFaults {
  readonly #isolated = { clients: new Set<string>(), nodes: new Set<string>() };
  readonly #held = new Set<string>();
  readonly #delaysMs = new Map<string, number>();
  /** The nodes outside the partition's largest group: each one's group, or "none" if it reaches all. */
  readonly #groups = new Map<string, number | "none">();

  /** Cuts the node off from clients or nodes, or from both. Earlier isolations stay. */
  isolate(name: string, from?: IsolatedFrom): void {
    if (from !== "nodes") this.#isolated.clients.add(name);
    if (from !== "clients") this.#isolated.nodes.add(name);
  }

  /** Replaces the partition. A node that is not yet among `names` will be in the first largest group. */
  partition(groups: readonly (readonly string[])[], names: readonly string[]): void {
    const bySize = groups.toSorted((a, b) => b.length - a.length);
    this.#groups.clear();
    for (const name of names) {
      const index = bySize.findIndex((group) => group.includes(name));
      if (index !== 0) this.#groups.set(name, index === -1 ? "none" : index);
    }
  }

  /** Delays everything that the node sends. */
  delay(name: string, ms: number): void {
    this.#delaysMs.set(name, ms);
  }

  /** Holds all the node's traffic until {@link release}. Like a pause, this outlasts {@link heal}. */
  hold(name: string): void {
    this.#held.add(name);
  }

  release(name: string): void {
    this.#held.delete(name);
  }

  /** Drops the faults of a removed node, so that a new node with its name starts without them. */
  forget(name: string): void {
    for (const table of this.#tables()) table.delete(name);
  }

  heal(): void {
    for (const table of this.#tables()) table.clear();
  }

  /** Whether the node is isolated from the other nodes, or is in a smaller group of the partition. */
  isCutOff(name: string): boolean {
    return (
      this.#held.has(name) || this.#isolated.nodes.has(name) || typeof this.#groups.get(name) === "number"
    );
  }

  /** Whether nothing passes between two nodes, or between a node and {@link CLIENT}. */
  isCut(ends: readonly [string, string]): boolean {
    if (ends.some((end) => this.#held.has(end))) return true;
    if (ends.includes(CLIENT)) return ends.some((end) => this.#isolated.clients.has(end));
    if (ends.some((end) => this.#isolated.nodes.has(end))) return true;
    const [first, second] = ends.map((end) => this.#groups.get(end));
    return first !== second && first !== "none" && second !== "none";
  }

  /** Whether the node is isolated from both clients and other nodes. */
  isFullyIsolated(name: string): boolean {
    return this.#held.has(name) || (this.#isolated.clients.has(name) && this.#isolated.nodes.has(name));
  }

  delayMsOf(sender: string): number {
    return this.#delaysMs.get(sender) ?? 0;
  }

  #tables(): (Set<string> | Map<string, unknown>)[] {
    return [this.#isolated.clients, this.#isolated.nodes, this.#delaysMs, this.#groups];
  }
}
