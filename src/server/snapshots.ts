// A node's snapshots: the last one is loaded before the node listens, others are written periodically, when
// an operator asks, and when the node stops. A failed snapshot never stops a node from serving: it shows in
// the log, status and metrics, and the next one runs on schedule, or when the disk has more room. Between
// snapshots, a journal records which keys change (`disk/journal.ts`).

import type { StatsFs } from "node:fs";
import { rm, statfs } from "node:fs/promises";
import { formatAddress } from "../base/connection/address.ts";
import { CacheError } from "../base/errors.ts";
import type { NodeCore } from "../core/node-core.ts";
import { mayBeBackup, type StopKind } from "../core/shared/warm-start.ts";
import type { SnapshotsStatus } from "../core/status.ts";
import { DataFolder, folderError } from "../disk/data-folder.ts";
import { Journal } from "../disk/journal.ts";
import { type WriteOptions, type Written, writeSnapshot } from "../disk/snapshot-writer.ts";
import { readStopRecord, writeStopRecord } from "../disk/stop-record.ts";
import { monotonicMs, readNow } from "../io/time/clock.ts";
import { clearInterval, clearTimeout, setInterval, setTimeout } from "../io/time/real-timers.ts";
import { isMissedByItsCluster, isWriterRunning, movedFolderError } from "./links/moved-folder.ts";
import { type KeptPlace, PlaceKeeper } from "./links/place-keeper.ts";
import { knownAddress } from "./node-name.ts";
import type { NodeLogger } from "./observability/logger.ts";
import type { ResolvedNodeOptions } from "./options.ts";
import type { OpenSnapshot, RestoredStore, SnapshotsSetup } from "./restored-store.ts";

const STOPPING = "This node is stopping, and will write a final snapshot";
/** How much of the journal a loss of power can cost. */
const SYNC_MS = 1_000;
/** The journal may grow as large as `memory`, or to this size: about a million changes. */
const JOURNAL_BYTES_MIN = 32 * 2 ** 20;
/** A journal this full brings the next snapshot forward, or makes the current one go on at full speed. */
const JOURNAL_SHARE_DUE = 0.5;
/** A failed snapshot is repeated when the free space has grown by this factor, which bounds the attempts. */
const ROOM_GROWTH_DUE = 1.25;
/**
 * A journal that begins this soon after an operator's snapshot keeps values too. With the default interval,
 * the next periodic snapshot comes later, and ends the time for a copy.
 */
const BACKUP_MS = 290_000;

/** Who asked for a snapshot. */
type Occasion = "periodic" | "operator" | "stop";

type Setup = SnapshotsSetup & Pick<KeptPlace, "credentials">;

/** What the snapshot writer needs from the running node. */
export type SnapshotSource = Pick<NodeCore, "lineage" | "wallMs" | "isServing">;

/** Loads the newest snapshot at startup, and schedules and writes new ones. */
export class Snapshots {
  readonly #restored: RestoredStore;
  readonly #folder: DataFolder;
  readonly #options: ResolvedNodeOptions;
  readonly #logger: NodeLogger;
  readonly #credentials: Setup["credentials"];
  readonly #journal: Journal;
  /** The path of the journal that this start has added. */
  #firstJournal: string | undefined;
  /** Whether the entries come from another process, and are newer than the folder's. */
  #isOutdated = false;
  #syncTimer: NodeJS.Timeout | undefined;
  /** How the node that wrote the loaded file stopped. */
  #previousStop: StopKind | undefined;
  #source: SnapshotSource | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** Resolves when the write in progress has ended, also if it fails. */
  #writing: Promise<void> | undefined;
  /** The write that begins after that one, for all operators who have asked since it began. */
  #next: Promise<Written> | undefined;
  /** Aborts the latest periodic write. */
  #periodic: AbortController | undefined;
  #resuming: Promise<void> | undefined;
  /** In Unix ms; see {@link BACKUP_MS}. */
  #backupUntilMs = 0;
  #writtenTotal = 0;
  #failuresTotal = 0;
  /** Whether the last snapshot failed. */
  #hasFailed = false;
  /** The disk's free bytes when the last snapshot began or failed, whichever is less. */
  #roomBytes = 0;
  /** Why the last snapshot failed, or its journal was given up. */
  #problem: string | undefined;
  /** Aborted when the node stops. */
  readonly #abort = new AbortController();

  private constructor(folder: DataFolder, restored: RestoredStore, { options, logger, credentials }: Setup) {
    this.#credentials = credentials;
    this.#folder = folder;
    this.#restored = restored;
    this.#options = options;
    this.#logger = logger;
    this.#journal = new Journal({
      folder,
      store: restored.store,
      bytesMax: Math.max(JOURNAL_BYTES_MIN, options.memoryBytes),
      onGivenUp: (cause, isRecorded) => this.#journalGivenUp(cause, isRecorded),
    });
  }

  /**
   * Locks the folder, and loads its newest snapshot unless `restored` is filled already.
   *
   * @throws {CacheError} when the folder is unusable
   */
  static async open(path: string, restored: RestoredStore, setup: Setup): Promise<Snapshots> {
    const folder = await DataFolder.open(path, { node: setup.options.name, cluster: setup.options.cluster });
    const snapshots = new Snapshots(folder, restored, setup);
    try {
      const newest = await openNewest(folder, setup);
      if (newest !== undefined && restored.warm.clusterId === "") {
        await snapshots.#load(newest);
        snapshots.#previousStop = restored.warm.stop;
      } else await newest?.reader.close();
      // From now on this node may acknowledge writes that the snapshot lacks.
      if (newest !== undefined) await snapshots.#resumeJournal(newest.reader.head.wallMs);
      if ((await readStopRecord(folder.path)) === "clean") await writeStopRecord(folder.path, undefined);
      return snapshots;
    } catch (error) {
      await snapshots.#journal.close();
      await folder.close();
      throw folderError(folder.path, error);
    }
  }

  async #resumeJournal(snapshotMs: number): Promise<void> {
    const stamp = await this.#folder.nextStamp();
    await this.#journal.begin(stamp);
    this.#isOutdated = this.#restored.warm.wallMs > snapshotMs;
    if (this.#isOutdated)
      this.#journal.giveUp(new Error("The entries have changed while no node used this folder"));
    else this.#firstJournal = this.#folder.journalFile(stamp);
  }

  async #load(snapshot: OpenSnapshot): Promise<void> {
    const { head, file } = snapshot.reader;
    const own = knownAddress(this.#options.listen, this.#options.advertise);
    const place = { writer: head.node, address: own ? formatAddress(own) : "" };
    // In a container, a folder that was moved aside keeps its identity when it is mounted at the same path.
    const mayBeReplaced =
      snapshot.isOriginal === true &&
      this.#options.isFounder &&
      head.members.length > 1 &&
      mayBeBackup(head, place);
    const isOriginal = mayBeReplaced
      ? !(await isWriterRunning(head, this.#credentials))
      : snapshot.isOriginal === true;
    const isCopy = mayBeBackup({ ...head, isOriginal }, place);
    if (isCopy && head.members.length > 1) {
      if (this.#options.isFounderByDefault && (await isMissedByItsCluster(head, this.#credentials))) {
        await snapshot.reader.close();
        throw movedFolderError(this.#folder.path, head);
      }
      this.#logger.info({ file }, "the snapshot may be a copy: only the option join leads to its cluster");
    }
    if (head.node !== this.#options.name)
      this.#logger[head.members.length > 1 ? "warn" : "info"](
        { file, writtenBy: head.node },
        "the snapshot was written under another name: keys may move, and a full cache evicts some",
      );
    const keeper = this.#keepPlace({ clusterId: head.genesisId, members: isCopy ? [] : head.members });
    await this.#restored.load({ ...snapshot, isOriginal }).finally(() => keeper.stop());
  }

  #keepPlace({ clusterId, members }: NonNullable<NodeCore["lineage"]>): PlaceKeeper {
    const { name: member, cluster: clusterName, seeds } = this.#options;
    const addresses = [...seeds, ...members.filter(({ id }) => id !== member).map(({ address }) => address)];
    return new PlaceKeeper({ member, clusterName, clusterId, addresses, credentials: this.#credentials });
  }

  get status(): SnapshotsStatus {
    const problem = this.#folder.takeoverError?.message ?? this.#problem;
    const totals = { writtenTotal: this.#writtenTotal, failuresTotal: this.#failuresTotal };
    return problem === undefined ? totals : { ...totals, problem };
  }

  /** Starts writing a snapshot every `snapshotEvery`. */
  start(source: SnapshotSource): void {
    this.#source = source;
    this.#schedule();
    this.#syncTimer = setInterval(() => this.#reviewJournal(), SYNC_MS).unref();
  }

  /** Call after the store has changed, before any message leaves the node. */
  flushJournal(): void {
    this.#journal.flush();
    this.#maybeBeginEarly();
  }

  #reviewJournal(): void {
    if (this.#folder.takeoverError !== undefined) return void this.#journal.close();
    this.#journal.sync();
    this.#maybeBeginEarly();
    if (this.#options.snapshotEveryMs > 0) void this.#maybeBeginAgain();
  }

  /** Until a snapshot follows a failed one or a journal that was given up, a crash may cost all entries. */
  async #maybeBeginAgain(): Promise<void> {
    const hasRoom = this.#hasFailed && (await this.#freeBytes()) > this.#roomBytes * ROOM_GROWTH_DUE;
    if (this.#hasFailed ? hasRoom : this.#journal.isGivenUp) this.#maybeBeginPeriodic();
  }

  /** Returns 0 if the system does not say. */
  async #freeBytes(): Promise<number> {
    const { bavail = 0, bsize = 0 } = await statfs(this.#folder.path).catch((): Partial<StatsFs> => ({}));
    return bavail * bsize;
  }

  #maybeBeginEarly(): void {
    // After a failure, the snapshot waits for its turn.
    const isDue = (this.#isOutdated || this.#journal.share > JOURNAL_SHARE_DUE) && !this.#hasFailed;
    if (isDue && this.#options.snapshotEveryMs > 0) this.#maybeBeginPeriodic();
  }

  #journalGivenUp(cause: unknown, isRecorded: boolean): void {
    const result = isRecorded ? "this node's snapshot is not served" : "old values can return";
    const text = `until the next snapshot, ${result} after a crash of all nodes`;
    this.#problem = `The journal has stopped: ${text}`;
    this.#logger[isRecorded ? "warn" : "error"]({ err: cause }, `the journal has stopped: ${text}`);
  }

  /** Call once the node serves again. Its snapshot is then no further behind than a periodic one. */
  resumed(): void {
    if (this.#restored.warm.stop === "outlived") this.#resuming = this.#recordStop(undefined);
  }

  /**
   * Call when the node begins to leave the ring. The journal then drops the slots, which only a crash needs.
   * After a graceful stop the folder keeps them, so that a restart copies only what has changed.
   */
  leaving(): void {
    this.#journal.mark();
  }

  /**
   * Writes a snapshot that begins after this call, and so has all earlier writes. It replaces a periodic one
   * in progress, but waits for another operator's, so that frequent calls cannot prevent every snapshot.
   *
   * @throws {CacheError} ERR_INVALID_OPTION when the folder or its disk rejects the write; {Error} when the
   * node has nothing to write yet
   */
  write(): Promise<Written> {
    this.#periodic?.abort();
    this.#next ??= Promise.resolve(this.#writing).then(() => {
      this.#next = undefined;
      return this.#begin("operator", this.#abort.signal);
    });
    return this.#next;
  }

  /** Aborts any write in progress and writes the final snapshot. Resolves to the error if that fails. */
  async finish(lineage: NodeCore["lineage"], stop?: StopKind): Promise<CacheError | undefined> {
    this.#abort.abort();
    this.#periodic?.abort();
    clearTimeout(this.#timer);
    clearInterval(this.#syncTimer);
    const keeper = lineage !== undefined && stop === "outlived" ? this.#keepPlace(lineage) : undefined;
    await this.#writing;
    await this.#resuming;
    await this.#journal.close();
    // Starts that fail must not use up the number of journals that a snapshot may have.
    if (this.#source === undefined && this.#firstJournal !== undefined)
      await rm(this.#firstJournal).catch((err) =>
        this.#logger.warn({ err }, "could not delete an unused journal"),
      );
    const failure = lineage === undefined ? undefined : await this.#writeLast(lineage);
    keeper?.stop();
    // A node that never ran leaves the record of the stop before it.
    const kind = this.#source === undefined ? this.#previousStop : stop;
    if (kind === "outlived" || (kind === "clean" && failure === undefined)) await this.#recordStop(kind);
    if (lineage === undefined) await this.#maybeRewindJournal();
    await this.#folder
      .close()
      .catch((err) => this.#logger.error({ err }, "could not unlock the data folder"));
    return failure;
  }

  async #recordStop(kind: StopKind | undefined): Promise<void> {
    if (this.#folder.takeoverError !== undefined) return;
    await writeStopRecord(this.#folder.path, kind).catch((err) =>
      this.#logger.error({ err }, "could not update the file last-stop in the data folder"),
    );
  }

  async #maybeRewindJournal(): Promise<void> {
    if (this.#folder.takeoverError !== undefined) return;
    await readStopRecord(this.#folder.path)
      .then((stop) => (stop === "outlived" ? this.#journal.rewind() : undefined))
      .catch((err) =>
        this.#logger.warn({ err }, "could not keep the handed-over entries in the data folder"),
      );
  }

  async #writeLast(lineage: NodeCore["lineage"]): Promise<CacheError | undefined> {
    try {
      await this.#write(lineage, "stop", { shouldThrottle: () => false });
      return undefined;
    } catch (cause) {
      const message = `Node ${this.#options.name} stopped without its last snapshot: ${this.#problem}`;
      return new CacheError("ERR_INVALID_OPTION", message, { details: { option: "data" }, cause });
    }
  }

  /** The interval counts from the end of any snapshot, which leaves an operator the time to copy a backup. */
  #schedule(): void {
    const { snapshotEveryMs } = this.#options;
    clearTimeout(this.#timer);
    // Schedule nothing once the node is stopping, because another node may then take over the data folder.
    if (snapshotEveryMs === 0 || this.#abort.signal.aborted) return;
    this.#timer = setTimeout(() => {
      this.#schedule();
      this.#maybeBeginPeriodic();
    }, snapshotEveryMs).unref();
  }

  #maybeBeginPeriodic(): void {
    const isBusy = this.#writing !== undefined || this.#next !== undefined;
    if (isBusy || this.#abort.signal.aborted || this.#source?.lineage === undefined) return;
    this.#periodic = new AbortController();
    void this.#begin("periodic", this.#periodic.signal);
  }

  #begin(occasion: Occasion, signal: AbortSignal): Promise<Written> {
    const shouldThrottle = (): boolean =>
      this.#journal.share <= JOURNAL_SHARE_DUE && this.#source?.isServing(readNow()) === true;
    const written = this.#write(this.#source?.lineage, occasion, { shouldThrottle, signal });
    // `#write` has already logged and counted any failure.
    const ended = (): void => {
      this.#writing = undefined;
      this.#schedule();
    };
    this.#writing = written.then(ended, ended);
    return written;
  }

  async #write(lineage: NodeCore["lineage"], occasion: Occasion, options: WriteOptions): Promise<Written> {
    const isStopping = () => options.signal?.aborted === true;
    if (isStopping()) throw new Error(STOPPING);
    if (lineage === undefined) throw new Error("This node is not in sync yet: the previous snapshot is kept");
    const beganMs = monotonicMs();
    const wallMs = Math.floor(this.#source?.wallMs(readNow()) ?? readNow().wallMs);
    const { name: node, cluster } = this.#options;
    const isBackup = occasion === "operator" || wallMs < this.#backupUntilMs;
    let written: Written | undefined;
    this.#roomBytes = await this.#freeBytes();
    try {
      await this.#folder.add(wallMs, async (handle, stamp) => {
        if (occasion !== "stop") await this.#journal.begin(stamp, { isBackup });
        const { clusterId: genesisId, members } = lineage;
        const head = { genesisId, members, cluster, node, wallMs, folderId: this.#folder.id };
        written = await writeSnapshot(handle, { store: this.#restored.store, head }, options);
      });
    } catch (error) {
      if (isStopping()) throw new Error(STOPPING);
      // Another program may have filled the disk meanwhile.
      this.#roomBytes = Math.min(this.#roomBytes, await this.#freeBytes());
      const failure = folderError(this.#folder.path, error);
      this.#failed(failure);
      throw failure;
    }
    this.#writtenTotal++;
    this.#isOutdated = false;
    this.#hasFailed = false;
    if (!this.#journal.isGivenUp) this.#problem = undefined;
    const ms = Math.round(monotonicMs() - beganMs);
    if (occasion === "operator") this.#backupUntilMs = wallMs + ms + BACKUP_MS;
    this.#logger.info({ ...written, ms }, "snapshot written");
    return written!; // `add` has called what sets it
  }

  #failed(error: unknown): void {
    this.#failuresTotal++;
    this.#hasFailed = true;
    this.#problem = error instanceof Error ? error.message : String(error);
    this.#logger.error({ err: error }, "snapshot failed");
  }
}

async function openNewest(
  folder: DataFolder,
  { options, logger }: SnapshotsSetup,
): Promise<OpenSnapshot | undefined> {
  let isNewest = true;
  const reader = await folder.newest({ node: options.name, cluster: options.cluster }, (file, reason) => {
    isNewest = false;
    logger.error({ file, reason }, "a snapshot is unusable: falling back to the previous one, if any");
  });
  const recorded = await readStopRecord(folder.path);
  const stop = recorded === "clean" && !isNewest ? undefined : recorded;
  if (reader === undefined) return undefined;
  try {
    const journals = stop === "clean" ? [] : await folder.journalsOf(reader.file);
    return { reader, stop, journals, isOriginal: reader.head.folderId === folder.id };
  } catch (error) {
    await reader.close();
    throw error;
  }
}
