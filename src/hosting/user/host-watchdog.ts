// Notices a host that hangs. A stopped process is continued, which keeps its entries. Any other is named in a
// warning, and is killed if it stays silent, so that its users start a new one.
//
// Silence is counted in ticks, not in time, so that a pause of this process or of the machine does not count.

import { identifyProcess, processState, signalProcess } from "../../io/os/os-process.ts";
import type { HostProcess } from "../channel/host-process.ts";

export const WATCHDOG_TICK_MS = 1_000;
const CONTINUE_TICKS = 3;
/** Before `createCache` gives up waiting. */
const WARN_TICKS = 8;
/** Long enough for a machine that swaps, because the host may have the only copy of the entries. */
const KILL_TICKS = 30;

export class HostWatchdog {
  readonly #find: () => HostProcess | undefined;
  #silentTicks = 0;

  constructor(find: () => HostProcess | undefined) {
    this.#find = find;
  }

  heard(): void {
    this.#silentTicks = 0;
  }

  /** Call every {@link WATCHDOG_TICK_MS} while the host should be sending. May return a warning. */
  tick(): string | undefined {
    const ticks = ++this.#silentTicks;
    if (![CONTINUE_TICKS, WARN_TICKS, KILL_TICKS].includes(ticks)) return undefined;
    const host = this.#find();
    const node = `The cache's node${host === undefined ? "" : ` (process ${host.pid})`}`;
    const target = host?.isBackground ? identifyProcess(host.pid) : undefined;
    if (target !== undefined && ticks === KILL_TICKS && signalProcess(target, "SIGKILL"))
      return `${node} has not answered for ${ticks} s, and was killed. A new one starts`;
    if (target !== undefined && ticks === CONTINUE_TICKS && processState(target) === "paused")
      return signalProcess(target, "SIGCONT")
        ? `${node} was stopped by a signal, and was continued`
        : undefined;
    return ticks === WARN_TICKS ? `${node} does not answer. If you kill it, a new one starts` : undefined;
  }
}
