// Remembers what each session object held when it was loaded, so that a save can tell what has changed.
//
// Both libraries copy what the store returns into an object of their own, with `for...in`, and Fastify does
// not show the store that step. So a loaded session inherits a marker, which the copy takes along.

import type { SessionData } from "express-session";
import type { CacheEntry } from "../../index.ts";

export const MARKER_FIELD = "__ringholdOrigin";

export interface Origin {
  readonly id: string;
  /** The session's JSON when it was loaded, or last saved. */
  readonly text: string;
  /** The values of its fields at that time, to tell by identity which ones a request has assigned. */
  readonly values?: readonly unknown[];
  /** The entry that was loaded; absent after a save. */
  readonly entry?: CacheEntry<string>;
}

/** Never appears in JSON. */
class Marker {
  toJSON(): undefined {}
}

export class SessionOrigins {
  /** By marker, or by session object. */
  readonly #origins = new WeakMap<object, Origin>();

  /** Returns the session of an entry, with a marker. */
  load(id: string, entry: CacheEntry<string>): SessionData {
    // A structured clone of a session stores the marker as `{}`, which would hide the new one.
    const { [MARKER_FIELD]: _, ...session } = JSON.parse(entry.value);
    const marker = this.add(new Marker(), { id, text: entry.value, values: Object.values(session), entry });
    return Object.setPrototypeOf(session, { [MARKER_FIELD]: marker });
  }

  add<T extends object>(session: T, origin: Origin): T {
    this.#origins.set(session, origin);
    return session;
  }

  /** Returns nothing for an object that this store has not loaded or saved under `id`. */
  of(id: string, session: object): Origin | undefined {
    const origin = this.#origins.get(session) ?? this.#origins.get(Reflect.get(session, MARKER_FIELD));
    return origin?.id === id ? origin : undefined;
  }
}
