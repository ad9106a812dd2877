// Tells whether the operating system has restarted. That loses all that it had not yet written to the disk.

import { readFile } from "node:fs/promises";
import { uptime } from "node:os";
import { wallMs } from "../io/time/clock.ts";

/** The boot ID of Linux. On other systems, the time of the boot in Unix ms. */
export type Boot = string | number;

/** Two boots are further apart. A clock that is set by more counts as a restart, which costs only entries. */
const BOOT_TOLERANCE_MS = 10_000;

export function currentBoot(): Promise<Boot> {
  const bootMs = (): number => Math.round(wallMs() - 1000 * uptime());
  return readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(bootMs);
}

export function isSameBoot(one: Boot, other: Boot): boolean {
  return one === other || Math.abs(Number(one) - Number(other)) <= BOOT_TOLERANCE_MS;
}
