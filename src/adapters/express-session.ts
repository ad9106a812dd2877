// Session store for express-session and @fastify/session. Sessions are stored as JSON, as in connect-redis,
// so an application can switch between connect-redis and this store without logging its users out.

import { type SessionData, Store } from "express-session";
import type { Cache, Ttl } from "../index.ts";
import { throwWithoutKey } from "./internal/error-keys.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { SessionLifetimes } from "./internal/session-lifetimes.ts";
import { hasSameMaxAge } from "./internal/session-merge.ts";
import { MARKER_FIELD, SessionOrigins } from "./internal/session-origins.ts";
import { SessionWriter } from "./internal/session-writer.ts";

export interface RingholdStoreOptions {
  readonly cache: Cache;
  /** Key prefix. Stores with the same prefix share their sessions. @default "sess:" */
  readonly prefix?: string | undefined;
  /**
   * TTL of sessions whose cookie has no expiry date: milliseconds, or text such as "12h". As in
   * connect-redis, text without a unit is seconds, and a function returns the seconds of every session. A
   * number that looks like seconds, such as 86400, is refused.
   * @default "1d"
   */
  readonly ttl?: Ttl | ((session: SessionData) => number) | undefined;
  /**
   * If true, sessions are never evicted, instead of last. When pinned entries fill half of a node's memory,
   * saving a new session fails with ERR_FULL, and a session that grows is stored unpinned.
   * @default false
   */
  readonly pinned?: boolean | undefined;
  /**
   * An unchanged session is renewed only if that extends it by this much, or by half its lifetime. With more
   * than the default, it can end before its cookie. 0 renews it on every request.
   * @default 1 % of the session's lifetime, at most "1m"
   */
  readonly touchAfter?: Ttl | undefined;
  /** If true, only a save extends a session. @default false */
  readonly disableTouch?: boolean | undefined;
  /** If true, sessions do not expire in the cache. @default false */
  readonly disableTTL?: boolean | undefined;
  /**
   * Whether sessions are read from the near cache. Other processes then see a logout up to `near.staleFor`
   * late.
   * @default false, whatever the cache has
   */
  readonly near?: boolean | undefined;
}

type Done<T = unknown> = (error?: unknown, result?: T) => void;

/**
 * A store for `session({ store })`. A session is kept for as long as its cookie. Without a callback, each
 * method returns a promise.
 *
 * @example
 * ```ts
 * const store = new RingholdStore({ cache, prefix: "sess:" });
 * app.use(session({ store, secret, resave: false, saveUninitialized: false }));
 * ```
 */
export class RingholdStore extends Store {
  readonly #view: Cache;
  readonly #sessions: LibraryStore;
  readonly #origins = new SessionOrigins();
  readonly #lifetimes: SessionLifetimes;
  readonly #writer: SessionWriter;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor(options: RingholdStoreOptions) {
    super();
    const { cache, prefix = "sess:", pinned, near = false, ...rest } = options;
    const { ttl, touchAfter, disableTouch, disableTTL, ...others } = rest;
    refuseOptions("RingholdStore", others);
    this.#view = cache.view(prefix);
    this.#sessions = new LibraryStore(cache, prefix, { pinned, near, evictLast: true });
    this.#lifetimes = new SessionLifetimes(options);
    this.#writer = new SessionWriter(this.#sessions, this.#origins, this.#lifetimes);
  }

  // `None` adds nothing for a caller. But TypeScript reads it as `any` when it checks an override, so a
  // subclass can use the signatures of express-session, which require a callback and return nothing.

  get<None extends never>(id: string, done?: None): Promise<SessionData | null> | None;
  get(id: string, done?: Done<SessionData | null>): void;
  get(id: string, done?: Done<SessionData | null>): unknown {
    return answer(this.#get(id), done);
  }

  /**
   * Stores what has changed in a session since this store loaded it, unless it was destroyed meanwhile. Any
   * other object replaces the session.
   */
  set<None extends never>(id: string, session: SessionData, done?: None): Promise<void> | None;
  set(id: string, session: SessionData, done?: Done): void;
  set(id: string, session: SessionData, done?: Done): unknown {
    const saved = this.#writer.save(id, session).then(() => {});
    return answer(saved, done);
  }

  /**
   * Saves a session for @fastify/session. Fails with the code ENOENT if the session has been destroyed, or
   * no longer has this generation.
   */
  compareAndSet<None extends never>(
    id: string,
    generation: string,
    session: SessionData,
    done?: None,
  ): Promise<void> | None;
  compareAndSet(id: string, generation: string, session: SessionData, done?: Done): void;
  compareAndSet(id: string, generation: string, session: SessionData, done?: Done): unknown {
    return answer(this.#writer.save(id, session, generation).then(throwUnlessSaved), done);
  }

  /** Extends the TTL of an unchanged session. Does not recreate a session that was destroyed elsewhere. */
  touch<None extends never>(id: string, session: SessionData, done?: None): Promise<boolean> | None;
  touch(id: string, session: SessionData, done?: Done): void;
  touch(id: string, session: SessionData, done?: Done): unknown {
    return answer(this.#touch(id, session), done);
  }

  destroy<None extends never>(id: string, done?: None): Promise<boolean> | None;
  destroy(id: string, done?: Done): void;
  destroy(id: string, done?: Done): unknown {
    return answer(this.#writer.destroy(id), done);
  }

  /** Deletes all sessions. */
  clear<None extends never>(done?: None): Promise<void> | None;
  clear(done?: Done): void;
  clear(done?: Done): unknown {
    return answer(this.#sessions.clear(), done);
  }

  length<None extends never>(done?: None): Promise<number> | None;
  length(done?: Done<number>): void;
  length(done?: Done<number>): unknown {
    return answer(this.#view.size(), done);
  }

  ids<None extends never>(done?: None): Promise<string[]> | None;
  ids(done?: Done<string[]>): void;
  ids(done?: Done<string[]>): unknown {
    return answer(this.#sessions.keys(), done);
  }

  /** Returns all sessions with their ids. They must fit into memory. */
  all<None extends never>(done?: None): Promise<(SessionData & { id: string })[]> | None;
  all(done?: Done<(SessionData & { id: string })[]>): void;
  all(done?: Done<(SessionData & { id: string })[]>): unknown {
    return answer(this.#all(), done);
  }

  /** Called by express-session, which copies what `get` has returned into a new object. */
  override createSession(
    ...[request, data]: Parameters<Store["createSession"]>
  ): ReturnType<Store["createSession"]> {
    const session = super.createSession(request, data);
    return Object.defineProperty(session, MARKER_FIELD, { enumerable: false });
  }

  async #get(id: string): Promise<SessionData | null> {
    const entry = await this.#writer.afterSaves(id, () => this.#sessions.getEntry<string>(id));
    return entry === undefined ? null : this.#origins.load(id, entry);
  }

  async #touch(id: string, session: SessionData): Promise<boolean> {
    const ttlMs = this.#lifetimes.ttlOf(session);
    const origin = await this.#writer.afterSaves(id, async () => this.#origins.of(id, session));
    if (!this.#lifetimes.isRenewalDue(ttlMs, origin?.entry?.expiresAt)) return true;
    // Another request may have renewed the session, or changed its lifetime.
    const held = await this.#sessions.getEntry<string>(id, { near: false });
    if (held === undefined) return false;
    if (origin && !hasSameMaxAge(JSON.parse(origin.text), JSON.parse(held.value))) return true;
    if (!this.#lifetimes.isRenewalDue(ttlMs, held.expiresAt)) return true;
    return this.#sessions.touch(id, ttlMs + this.#lifetimes.marginOf(ttlMs));
  }

  async #all(): Promise<(SessionData & { id: string })[]> {
    const ids = await this.#sessions.keys();
    const texts = await this.#sessions.getMany<string>(ids);
    return ids.flatMap((id, index) => {
      const text = texts[index];
      return text === undefined ? [] : [this.#origins.add({ ...JSON.parse(text), id }, { id, text })];
    });
  }
}

function throwUnlessSaved(isSaved: boolean): void {
  if (!isSaved)
    throw Object.assign(new Error("The session has been destroyed or regenerated"), { code: "ENOENT" });
}

/** Returns no promise beside a callback, because `util.promisify` warns of that. */
function answer<T>(work: Promise<T>, done: Done<T> | undefined): Promise<T> | undefined {
  const promise = work.catch(throwWithoutKey);
  // This also handles a rejection that nobody awaits, as in `req.session.destroy()` without a callback.
  promise.then(
    (result) => done?.(null, result),
    (error: unknown) => done?.(error),
  );
  return done === undefined ? promise : undefined;
}
