// The channel names of keyspace notifications, and the setting `notify-keyspace-events` that selects them.

import { CommandError } from "./protocol/errors.ts";
import { globPrefix } from "./protocol/glob.ts";

/** Gets an empty message when notifications may have been lost. */
export const GAP_CHANNEL = "__ringhold__:gap";

const CHANNEL_PREFIXES = ["__keyspace@", "__keyevent@"];

/**
 * The event classes that the flag `A` stands for, and the other flags, in the order that Redis prints them.
 */
const CLASSES_OF_A = "g$lshzxetd";
const OTHER_FLAGS = "nKEm";

/** Whether the name can only be a notification channel. */
export function isNotificationChannel(name: string): boolean {
  return name === GAP_CHANNEL || CHANNEL_PREFIXES.some((prefix) => name.startsWith(prefix));
}

/**
 * Whether the pattern asks for notifications, as `__key*__:*` does. A wider pattern such as `*` does not:
 * it would make this node follow every change in the cluster for a client that may want none.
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
