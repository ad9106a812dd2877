// The channel names of keyspace notifications, and the setting `notify-keyspace-events` that selects them.

import { CommandError } from "./errors.ts";
import { globPrefix } from "./glob.ts";

/** The channel on which subscribers get an empty message when keyspace notifications may have been lost. */
export const GAP_CHANNEL = "__ringhold__:gap";

const CHANNEL_PREFIXES = ["__keyspace@", "__keyevent@"];

/** The `notify-keyspace-events` flags that `A` stands for. Both lists are in Redis' order. */
const CLASSES_OF_A = "g$lshzxetd";
const OTHER_FLAGS = "nKEm";

/** Whether the channel name is one of those that carry keyspace notifications. */
export function isNotificationChannel(name: string): boolean {
  return name === GAP_CHANNEL || CHANNEL_PREFIXES.some((prefix) => name.startsWith(prefix));
}

/**
 * Whether a PSUBSCRIBE pattern explicitly asks for keyspace notifications, as `__key*__:*` does. A catch-all
 * pattern such as `*` does not count, so that it does not make this node poll for every change in the
 * cluster.
 */
export function isNotificationPattern(pattern: string): boolean {
  const start = globPrefix(pattern);
  if (isNotificationChannel(start)) return true;
  return start.startsWith("__key") && CHANNEL_PREFIXES.some((prefix) => prefix.startsWith(start));
}

/** The value of `notify-keyspace-events` on one node. All events are on until a client sets it. */
export class NotificationFlags {
  #flags = new Set(`${CLASSES_OF_A}KE`);

  has(flag: string): boolean {
    return this.#flags.has(flag);
  }

  /** @throws {CommandError} for an unknown flag */
  set(text: string): void {
    const flags = new Set(text.replaceAll("A", CLASSES_OF_A));
    if ([...flags].some((flag) => !(CLASSES_OF_A + OTHER_FLAGS).includes(flag))) {
      throw new CommandError(
        "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.",
      );
    }
    this.#flags = flags;
  }

  toString(): string {
    const text = [...(CLASSES_OF_A + OTHER_FLAGS)].filter((flag) => this.#flags.has(flag)).join("");
    return text.replace(CLASSES_OF_A, "A");
  }
}
