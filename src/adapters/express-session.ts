// Sessions of express-session and @fastify/session. They are kept as JSON, as connect-redis keeps them: an
// application can change from one to the other with all its users logged in.

import { type SessionData, Store } from "express-session";
import type { Cache, Ttl } from "../index.ts";
import { LibraryStore } from "./internal/library-store.ts";

export interface RingholdStoreOptions {
  readonly cache: Cache;
  /** What the keys begin with. @default "sess:" */
  readonly prefix?: string | undefined;
  /** For sessions whose cookie ends with the browser. @default "1d" */
  readonly ttl?: Ttl | undefined;
  /**
   * Sessions are never evicted. When pinned entries fill half of a node's memory, saving a new session fails
   * with ERR_FULL.
   * @default false
   */
  readonly pinned?: boolean | undefined;
}

type Done<T = unknown> = (error?: unknown, result?: T) => void;

/**
 * A store for `session({ store })`. A session is kept for as long as its cookie.
 *
 * @example
 * ```ts
 * app.use(session({ store: new RingholdStore({ cache }), secret, resave: false, saveUninitialized: false }));
 * ```
 */
export class RingholdStore extends Store {
  readonly #view: Cache;
  readonly #sessions: LibraryStore;
  readonly #ttl: Ttl;

  constructor({ cache, prefix = "sess:", ttl = "1d", pinned }: RingholdStoreOptions) {
    super();
    this.#view = cache.view(prefix, { pinned });
    this.#sessions = new LibraryStore(this.#view);
    this.#ttl = ttl;
  }

  get(id: string, done: Done<SessionData | null>): void {
    answer(this.#sessions.get<string>(id).then(sessionOf), done);
  }

  set(id: string, session: SessionData, done?: Done): void {
    answer(this.#sessions.set({ key: id, value: JSON.stringify(session), ttl: this.#ttlOf(session) }), done);
  }

  /** Lets an unchanged session live on. One that was destroyed elsewhere stays so. */
  touch(id: string, session: SessionData, done?: Done): void {
    answer(this.#sessions.touch(id, this.#ttlOf(session)), done);
  }

  destroy(id: string, done?: Done): void {
    answer(this.#sessions.delete(id), done);
  }

  /** Ends all sessions. */
  clear(done?: Done): void {
    answer(this.#sessions.clear(), done);
  }

  length(done: Done<number>): void {
    answer(this.#view.size(), done);
  }

  ids(done: Done<string[]>): void {
    answer(this.#sessions.keys(), done);
  }

  /** All sessions, each with its id: they have to fit into memory. */
  all(done: Done<(SessionData & { id: string })[]>): void {
    answer(this.#all(), done);
  }

  async #all(): Promise<(SessionData & { id: string })[]> {
    const ids = await this.#sessions.keys();
    const texts = await this.#sessions.getMany<string>(ids);
    return texts.flatMap((text, index) => {
      const session = sessionOf(text);
      return session === null ? [] : [{ ...session, id: ids[index]! }];
    });
  }

  /** 0 when the cookie has ended. */
  #ttlOf({ cookie }: SessionData): Ttl {
    const { expires } = cookie;
    if (expires === undefined || expires === null) return this.#ttl;
    return Math.max(0, new Date(expires).getTime() - Date.now());
  }
}

function sessionOf(text: string | undefined): SessionData | null {
  return text === undefined ? null : (JSON.parse(text) as SessionData);
}

function answer<T>(promise: Promise<T>, done: Done<T> = () => {}): void {
  promise.then((result) => done(null, result), done);
}
