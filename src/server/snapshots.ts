// A node's snapshots: the last one is loaded before the node listens, others are written periodically, when
// an operator asks, and when the node stops. A failed snapshot never stops a node from serving: it shows in
// the log, status and metrics, and the next one runs on schedule.

import { CacheError } from "../base/errors.ts";
import type { Hashes } from "../base/hash.ts";
import type { MemberId } from "../base/ids.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { SnapshotsStatus } from "../core/status.ts";
import { SegmentStore } from "../core/store/segment-store.ts";
import { NO_WATCH, type Store, type StoreWatch } from "../core/store/store.ts";
import type { StopKind, WarmStart } from "../core/warm-start.ts";
import { DataFolder, type FolderOwner, folderError } from "../disk/data-folder.ts";
import { type WriteOptions, type Written, writeSnapshot } from "../disk/snapshot-writer.ts";
import { readStopRecord, writeStopRecord } from "../disk/stop-record.ts";
import { monotonicMs, readNow } from "../io/clock.ts";
import { clearTimeout, setTimeout } from "../io/real-timers.ts";
import type { NodeLogger } from "./observability/logger.ts";
import type { ResolvedNodeOptions } from "./options.ts";
import { entryAllocator } from "./resources/entry-allocator.ts";

const NOTHING: WarmStart = Object.freeze({ genesisId: "", wallMs: 0, members: [], rules: [] });

const STOPPING = "This node is stopping, and will write a final snapshot";

/** The node's options and services that snapshots depend on. */
interface SnapshotsSetup {
  readonly options: ResolvedNodeOptions;
  readonly hashes: Hashes;
  readonly logger: NodeLogger;
}

/** What the snapshot writer needs from the running node. */
export interface SnapshotSource {
  /** The cluster ID and ring members to record; see {@link NodeCore.lineage}. */
  readonly lineage: NodeCore["lineage"];
  /** Returns the time in Unix ms, corrected for this node's clock skew against the other nodes. */
  wallMs(): number;
  /** Whether the node is currently serving clients. */
  isServing(): boolean;
}

/** Loads the newest snapshot at startup, and schedules and writes new ones. */
export class Snapshots {
  /** The node's store, filled from the snapshot if there was one. */
  readonly store: Store;
  readonly warm: WarmStart;
  readonly #folder: DataFolder;
  readonly #options: ResolvedNodeOptions;
  readonly #logger: NodeLogger;
  readonly #watch: LateWatch;
  #source: SnapshotSource | undefined;
  #timer: NodeJS.Timeout | undefined;
  #writing: Promise<Written> | undefined;
  #writtenTotal = 0;
  #failuresTotal = 0;
  /** The error message of the last snapshot attempt; `undefined` if it succeeded. */
  #problem: string | undefined;
  /** Aborted when the node stops. */
  readonly #abort = new AbortController();

  private constructor(
    parts: { readonly folder: DataFolder; readonly store: Store; readonly watch: LateWatch },
    warm: WarmStart,
    { options, logger }: SnapshotsSetup,
  ) {
    this.#folder = parts.folder;
    this.store = parts.store;
    this.#watch = parts.watch;
    this.warm = warm;
    this.#options = options;
    this.#logger = logger;
  }

  /** Locks the folder and loads the newest snapshot. @throws {CacheError} when the folder is unusable */
  static async open(path: string, setup: SnapshotsSetup): Promise<Snapshots> {
    const { options, hashes, logger } = setup;
    const { name: node, cluster, memoryBytes } = options;
    const owner = { node, cluster };
    const folder = await DataFolder.open(path, owner);
    try {
      const watch = new LateWatch();
      const memory = entryAllocator(logger, monotonicMs);
      const store = new SegmentStore({ bytesMax: memoryBytes }, hashes, watch, memory);
      const warm = await load(folder, owner, store, logger);
      return new Snapshots({ folder, store, watch }, warm, setup);
    } catch (error) {
      await folder.close();
      throw error;
    }
  }

  get status(): SnapshotsStatus {
    const problem = this.#folder.takeoverError?.message ?? this.#problem;
    const totals = { writtenTotal: this.#writtenTotal, failuresTotal: this.#failuresTotal };
    return problem === undefined ? totals : { ...totals, problem };
  }

  /** Sets the listener that is told of all changes to the store from now on. */
  watchWith(watch: StoreWatch): void {
    this.#watch.target = watch;
  }

  /** Starts writing a snapshot every `snapshotEvery`. */
  start(source: SnapshotSource): void {
    this.#source = source;
    this.#schedule();
  }

  /**
   * Writes a snapshot now, or joins the one in progress (single-flight).
   *
   * @throws {CacheError} ERR_INVALID_OPTION when the folder or its disk rejects the write; {Error} when the
   * node has nothing to write yet
   */
  write(): Promise<Written> {
    const shouldThrottle = () => this.#source?.isServing() ?? false;
    const { signal } = this.#abort;
    this.#writing ??= this.#write(this.#source?.lineage, { shouldThrottle, signal }).finally(() => {
      this.#writing = undefined;
    });
    return this.#writing;
  }

  /** Aborts any write in progress and writes the final snapshot. Resolves to the error if that fails. */
  async finish(lineage: NodeCore["lineage"], stop?: StopKind): Promise<CacheError | undefined> {
    this.#abort.abort();
    clearTimeout(this.#timer);
    await this.#writing?.catch(() => {});
    const failure = lineage === undefined ? undefined : await this.#writeLast(lineage);
    // A node that never ran leaves the record of the stop before it.
    const kind = this.#source === undefined ? this.warm.stop : stop;
    if (kind === "outlived" || (kind === "clean" && failure === undefined)) await this.#recordStop(kind);
    await this.#folder
      .close()
      .catch((err) => this.#logger.error({ err }, "could not unlock the data folder"));
    return failure;
  }

  async #recordStop(kind: StopKind): Promise<void> {
    if (this.#folder.takeoverError !== undefined) return;
    await writeStopRecord(this.#folder.path, kind).catch((err) =>
      this.#logger.error({ err }, "could not update the file last-stop in the data folder"),
    );
  }

  async #writeLast(lineage: NodeCore["lineage"]): Promise<CacheError | undefined> {
    try {
      await this.#write(lineage, { shouldThrottle: () => false });
      return undefined;
    } catch (cause) {
      const message = `Node ${this.#options.name} stopped without its last snapshot: ${this.#problem}`;
      return new CacheError("ERR_INVALID_OPTION", message, { details: { option: "data" }, cause });
    }
  }

  #schedule(): void {
    const { snapshotEveryMs } = this.#options;
    // Schedule nothing once the node is stopping, because another node may then take over the data folder.
    if (snapshotEveryMs === 0 || this.#abort.signal.aborted) return;
    this.#timer = setTimeout(() => {
      const isDue = this.#source?.lineage !== undefined;
      const written = isDue ? this.write() : Promise.resolve();
      // `#write` has already logged and counted any failure.
      void written.catch(() => {}).finally(() => this.#schedule());
    }, snapshotEveryMs).unref();
  }

  async #write(lineage: NodeCore["lineage"], options: WriteOptions): Promise<Written> {
    const isStopping = () => options.signal?.aborted === true;
    if (isStopping()) throw new Error(STOPPING);
    if (lineage === undefined) throw new Error("This node is not in sync yet: the previous snapshot is kept");
    const beganMs = monotonicMs();
    const wallMs = Math.floor(this.#source?.wallMs() ?? readNow().wallMs);
    const { name: node, cluster } = this.#options;
    let written: Written | undefined;
    try {
      await this.#folder.add(wallMs, async (handle) => {
        const head = { ...lineage, cluster, node, wallMs };
        written = await writeSnapshot(handle, { store: this.store, head }, options);
      });
    } catch (error) {
      if (isStopping()) throw new Error(STOPPING);
      const failure = folderError(this.#folder.path, error);
      this.#failed(failure);
      throw failure;
    }
    this.#writtenTotal++;
    this.#problem = undefined;
    const ms = Math.round(monotonicMs() - beganMs);
    this.#logger.info({ ...written, ms }, "snapshot written");
    return written!; // `add` has called what sets it
  }

  #failed(error: unknown): void {
    this.#failuresTotal++;
    this.#problem = error instanceof Error ? error.message : String(error);
    this.#logger.error({ err: error }, "snapshot failed");
  }
}

async function load(
  folder: DataFolder,
  owner: FolderOwner,
  store: Store,
  logger: NodeLogger,
): Promise<WarmStart> {
  const onDamaged = (file: string, reason: string) =>
    logger.error({ file, reason }, "a snapshot is unusable: falling back to the previous one, if any");
  let isNewest = true;
  const reader = await folder.newest(owner, (...damage) => {
    isNewest = false;
    onDamaged(...damage);
  });
  if (reader === undefined) return NOTHING;
  const beganMs = monotonicMs();
  try {
    const { head, rules, entries, bytes, slotsDamaged, preparedKeys } = await reader.load(store);
    const ms = Math.round(monotonicMs() - beganMs);
    const facts = { file: reader.file, entries, bytes, ms };
    if (slotsDamaged === 0) logger.info(facts, "snapshot loaded");
    else logger.error({ ...facts, slotsDamaged }, "snapshot loaded, except for damaged slots");
    // The next lines put the node's current name in the saved member list, in case the node was renamed.
    const id = owner.node as MemberId; // checked with the options
    const members = head.members.filter((member) => member.id !== id || head.node === id);
    const renamed = members.map((member) => (member.id === head.node ? { ...member, id } : member));
    const recorded = await readStopRecord(folder.path);
    // From now on this node may acknowledge writes that the snapshot lacks.
    if (recorded === "clean") await writeStopRecord(folder.path, undefined);
    const stop = recorded === "clean" && (!isNewest || slotsDamaged > 0) ? undefined : recorded;
    return { genesisId: head.genesisId, wallMs: head.wallMs, members: renamed, rules, preparedKeys, stop };
  } finally {
    await reader.close();
  }
}

/** Forwards store changes to a listener that is set later: the store is created before its listener. */
class LateWatch implements StoreWatch {
  target = NO_WATCH;

  watches(slot: Parameters<StoreWatch["watches"]>[0]): boolean {
    return this.target.watches(slot);
  }

  changed(...change: Parameters<StoreWatch["changed"]>): void {
    this.target.changed(...change);
  }

  gone(...change: Parameters<StoreWatch["gone"]>): void {
    this.target.gone(...change);
  }

  cleared(...change: Parameters<StoreWatch["cleared"]>): void {
    this.target.cleared(...change);
  }
}
