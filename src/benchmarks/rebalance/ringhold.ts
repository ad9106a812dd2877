// Runs the rebalance benchmark on Ringhold, using a local cluster of real processes. Each node's status says
// how much data it has copied. The expected amount is computed by comparing the old and the new hash ring.

import { isInRing } from "../../core/messages/members.ts";
import { describeProgress } from "../../core/rebalance/copy-progress.ts";
import { Ring, ringParameters } from "../../core/ring/ring.ts";
import { idealMovedCopiesShare, movedCopiesShare } from "../../core/ring/ring-diff.ts";
import type { NodeStatus } from "../../core/status.ts";
import { type Cache, connect } from "../../index.ts";
import { loadHashes } from "../../io/hashes.ts";
import type { LocalCluster } from "../../local/local-cluster.ts";
import { fetchNodeStatus } from "../../local/node-http.ts";
import { waitFor } from "../../local/wait.ts";
import { startRingholdNodes, stopOnFailure } from "../peers/start-servers.ts";
import { ringMembersOf } from "../traffic/moved-keys.ts";
import { Filler } from "./filler.ts";
import { changeOf } from "./steps.ts";
import type { Moved, Step, Subject, SubjectOptions } from "./system-under-test.ts";

/** Time until a dead node is evicted: less than the default 60 s, so that the benchmark need not wait. */
const DEAD_GRACE_MS = 5_000;
const SAFE_TIMEOUT_MS = 180_000;
/** On shared cores, a million keys can take longer than a local cluster waits by default. */
const JOIN = { timeoutMs: 600_000 } as const;
const TIDY_TIMEOUT_MS = 20_000;
const POLL_MS = 50;

/** Starts the nodes. With `fullBytes`, it then fills them, and tells `onFill` the share that is done. */
export async function startRinghold(
  options: SubjectOptions,
  onFill?: (share: number) => void,
): Promise<Subject> {
  const isFull = options.fullBytes !== undefined;
  const nodeArguments = [
    ...["--replicas", String(options.copies), "--dead-grace", `${DEAD_GRACE_MS}ms`],
    ...["--memory", isFull ? `${options.fullBytes}b` : "1gb", "--log-level", "warn"],
  ];
  const { nodes, zones } = options;
  const { cluster, stop } = await startRingholdNodes(nodes, nodeArguments, { zones, hasSnapshots: isFull });
  const cache = await stopOnFailure({ stop }, () =>
    connect(cluster.url(), { timeout: options.callTimeoutMs }),
  );
  const filler = isFull ? new Filler(cache, options) : undefined;
  const subject = new RingholdSubject({ cluster, cache, options, filler, stopNodes: stop });
  await stopOnFailure(subject, async () => filler?.start(onFill));
  return subject;
}

interface Parts {
  readonly cluster: LocalCluster;
  readonly cache: Cache;
  readonly options: SubjectOptions;
  readonly stopNodes: () => Promise<void>;
  readonly filler: Filler | undefined;
}

/** A step that was taken. `sinceMs` is when data began to move. */
type Taken = Pick<Moved, "startMs"> & { readonly sinceMs: number };

class RingholdSubject implements Subject {
  readonly name = "Ringhold";
  readonly description: string;
  readonly copies: number;
  readonly target: Cache;
  readonly #parts: Parts;
  #isStopped = false;

  constructor(parts: Parts) {
    this.#parts = parts;
    // An evicted key could not be told from a lost one.
    this.target = parts.filler === undefined ? parts.cache : parts.cache.view("p:", { pinned: true });
    this.copies = parts.options.copies;
    this.description = `Ringhold, Node ${process.version}, ${this.copies} copies, quorum writes${parts.filler === undefined ? "" : ", full, with snapshots"}`;
  }

  async take(step: Step): Promise<Moved> {
    const before = await this.#parts.cluster.statuses();
    const ringBefore = await ringOf(before);
    const counts = new Map([...before].map(([name, { copied }]) => [name, copied]));
    const keys = this.#parts.filler === undefined ? this.#parts.options.keys : await this.#parts.cache.size();
    const running = this.#parts.cluster.runningNodes().map(({ name }) => name);
    const { startMs, sinceMs } = await this.#change(step, running);
    if (step === "restart") counts.delete(running.at(-1)!);
    await this.#parts.cluster.untilSafe({ timeoutMs: SAFE_TIMEOUT_MS });
    const moveMs = performance.now() - sinceMs;
    const after = await this.#parts.cluster.statuses();
    const ringAfter = await ringOf(after);
    const all = keys * Math.min(this.copies, ringAfter.members.length);
    let [keysMoved, bytesMoved] = [0, 0];
    for (const [name, { copied }] of after) {
      keysMoved += copied.entriesTotal - (counts.get(name)?.entriesTotal ?? 0);
      bytesMoved += copied.bytesTotal - (counts.get(name)?.bytesTotal ?? 0);
    }
    const keysPlanned = Math.round(movedCopiesShare(ringBefore, ringAfter) * all);
    const keysIdeal = Math.round(idealMovedCopiesShare(ringBefore, ringAfter) * all);
    return { startMs, moveMs, keysMoved, bytesMoved, keysPlanned, keysIdeal };
  }

  async progress(): Promise<string> {
    const changes = [...(await this.#parts.cluster.statuses()).values()].map(({ change }) => change);
    return changes.some(({ slotsTotal }) => slotsTotal > 0)
      ? describeProgress(changes)
      : "waiting for the ring to change";
  }

  /** The newest nodes are those that go or restart. */
  async #change(step: Step, running: readonly string[]): Promise<Taken> {
    const { cluster } = this.#parts;
    const newest = running.at(-1)!; // `checkSteps` leaves one
    const beginMs = performance.now();
    const { added, gone } = changeOf(step, running.length);
    if (step === "kill") return this.#kill(newest);
    let sinceMs = beginMs;
    if (step === "restart") {
      await cluster.stopNode(newest);
      sinceMs = await this.#timeStart(newest, cluster.restart(newest, JOIN));
    }
    if (added > 0) sinceMs = await this.#timeStart(cluster.nextName(), cluster.addMany(added, JOIN));
    if (gone > 0) await cluster.removeMany(running.slice(-gone));
    return { startMs: sinceMs - beginMs, sinceMs };
  }

  /** Waits for the start, and returns when the node first answered: a move excludes its start-up. */
  async #timeStart(name: string, started: Promise<unknown>): Promise<number> {
    const isAnswering = async (): Promise<boolean> => {
      const node = this.#parts.cluster.nodes().find((each) => each.name === name);
      return node !== undefined && fetchNodeStatus(node.address).then(Boolean, () => false);
    };
    const answering = waitFor(isAnswering, {
      what: "the new process to answer",
      intervalMs: POLL_MS,
      timeoutMs: SAFE_TIMEOUT_MS,
    });
    await Promise.race([answering, started]);
    const sinceMs = performance.now();
    await started;
    return sinceMs;
  }

  async #kill(name: string): Promise<Taken> {
    const { cluster } = this.#parts;
    const beginMs = performance.now();
    await cluster.kill(name);
    await cluster.untilDead(name);
    // The other nodes wait for `--dead-grace`, then drop the dead node and re-replicate its data.
    const ringStates = async () =>
      [...(await cluster.statuses()).values()].flatMap(({ members }) =>
        members.filter(({ id }) => id === name).map(({ ringState }) => ringState),
      );
    const timing = { timeoutMs: SAFE_TIMEOUT_MS, intervalMs: POLL_MS };
    const hasEvictionBegun = async () => (await ringStates()).some((state) => state !== "active");
    await waitFor(hasEvictionBegun, { what: `${name} to start being evicted`, ...timing });
    const sinceMs = performance.now();
    await waitFor(async () => !(await ringStates()).some(isInRing), {
      what: `${name} to be evicted`,
      ...timing,
    });
    return { startMs: sinceMs - beginMs, sinceMs };
  }

  /** Waits until the nodes have deleted their copies of the keys that moved to other nodes. */
  async untilMovedKeysDropped(): Promise<void> {
    const isTidy = async (): Promise<boolean> => {
      const statuses = [...(await this.#parts.cluster.statuses()).values()];
      const held = statuses.reduce((sum, { store }) => sum + store.entries, 0);
      return held <= (await this.#parts.cache.size()) * this.copies * 1.01;
    };
    await waitFor(isTidy, {
      what: "moved keys to be dropped",
      timeoutMs: TIDY_TIMEOUT_MS,
      intervalMs: POLL_MS,
    }).catch(() => {});
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    const { cache, filler, stopNodes } = this.#parts;
    filler?.stop();
    await cache.close();
    await stopNodes();
  }
}

/** Builds the current ring from the status of the first ready node. */
async function ringOf(statuses: ReadonlyMap<string, NodeStatus>): Promise<Ring> {
  const status = [...statuses.values()].find(({ ringId, isReady }) => ringId !== "" && isReady);
  if (status === undefined) throw new Error("No node has joined the cluster yet");
  return Ring.build(ringMembersOf(status), ringParameters(status.replicas), await loadHashes());
}
