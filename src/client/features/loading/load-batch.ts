// Gathers the loads of the keys of one `getOrSetMany`, and runs them in one call of its `load` function.
//
// Each key is fetched as by `getOrSet`. The batch runs when the nodes have answered each key's first request.
// It never waits for a key that another caller loads, so callers with overlapping lists cannot wait for each
// other in a circle. If such a load fails, its keys come here later, and form a further batch.

import { nextTurn } from "../../../io/time/real-timers.ts";
import { fromApplication } from "../../calls/failed-calls.ts";
import { kindOf } from "../../values/object-kinds.ts";
import type { LoadRunner } from "./load-runner.ts";
import type { KeyLoad, ListPlan, LoadedValue, LoaderPorts } from "./loader-types.ts";
import { inSlices } from "./slices.ts";

/** How long late keys wait for a further one. Those of one failed load come a round trip or two apart. */
const LINGER_MS = 20;

interface Member extends KeyLoad {
  resolve(loaded: LoadedValue): void;
  reject(error: unknown): void;
}

export class LoadBatch {
  readonly #list: ListPlan;
  readonly #runner: LoadRunner;
  readonly #after: LoaderPorts["after"];
  readonly #members: Member[] = [];
  #hasRun = false;

  constructor(list: ListPlan, runner: LoadRunner, after: LoaderPorts["after"]) {
    this.#list = list;
    this.#runner = runner;
    this.#after = after;
  }

  add({ key, abort, kind }: KeyLoad): Promise<LoadedValue> {
    if (this.#hasRun && this.#members.length === 0) this.#linger(1);
    return new Promise((resolve, reject) => this.#members.push({ key, abort, kind, resolve, reject }));
  }

  #linger(count: number): void {
    this.#after(LINGER_MS, () =>
      this.#members.length > count ? this.#linger(this.#members.length) : this.run(),
    );
  }

  /**
   * Loads the keys that were added and are still wanted, in the order of the list. Later ones run by
   * themselves, after a pause.
   */
  run(): void {
    this.#hasRun = true;
    const wanted: Member[] = [];
    for (const member of this.#members.splice(0)) {
      if (member.abort.signal.aborted) member.reject(member.abort.signal.reason);
      else wanted.push(member);
    }
    if (wanted.length === 0) return;
    const positions = new Map<string, number>();
    for (const key of this.#list.keys) if (!positions.has(key)) positions.set(key, positions.size);
    wanted.sort((a, b) => positions.get(a.key)! - positions.get(b.key)!); // every member is in the list
    const keys = wanted.map(({ key }) => key);
    const signal = whenAllAbort(wanted);
    void this.#runner
      .run(wanted, this.#list, () => this.#list.load(keys, signal))
      .then(
        (rows) => this.#settle(wanted, rows),
        (error: unknown) => inSlices(wanted, ({ reject }) => reject(error)),
      );
  }

  /** An `Error` in a row's place fails that key, as in DataLoader. */
  async #settle(members: readonly Member[], rows: readonly LoadedValue[]): Promise<void> {
    const failed: (readonly [Member, unknown])[] = [];
    await inSlices(members, (member, index) => {
      const row = rows[index]!; // one row for each member
      if (isError(row.value)) failed.push([member, fromApplication(row.value)]);
      else member.resolve(row);
    });
    if (failed.length === 0) return;
    this.#list.stats.count("loadErrors");
    // A failed key ends the call, which would abandon the other rows if they were not yet being stored.
    await nextTurn();
    await inSlices(failed, ([member, error]) => member.reject(error));
  }
}

function isError(value: unknown): boolean {
  return typeof value === "object" && value !== null && kindOf(value) === "error";
}

/** Returns a signal that aborts when all loads have. It listens to one of them at a time. */
function whenAllAbort(loads: readonly KeyLoad[]): AbortSignal {
  const all = new AbortController();
  let index = 0;
  const watchNext = (): void => {
    while (loads[index]?.abort.signal.aborted === true) index++;
    if (index < loads.length) loads[index]!.abort.signal.addEventListener("abort", watchNext, { once: true });
    else all.abort(loads[0]!.abort.signal.reason);
  };
  watchNext();
  return all.signal;
}
