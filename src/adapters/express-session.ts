// Session store for express-session and @fastify/session. Sessions are stored as JSON, as in connect-redis,
// so an application can switch between connect-redis and this store without logging its users out.

import { type SessionData, Store } from "express-session";
import { type Cache, type CacheEntry, CacheError, type ReadOptions, type Ttl } from "../index.ts";
import { throwWithoutKey } from "./internal/error-keys.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { SessionRenewals } from "./internal/session-renewals.ts";
import { libraryTtl, SECONDS } from "./internal/ttl.ts";

/** Attempts of `compareAndSet`, after which it fails. Each retry means that another request has saved. */
const ATTEMPTS_MAX = 100;
const TTL_DEFAULT = "1d";

export interface RingholdStoreOptions {
  readonly cache: Cache;
  /** Key prefix. @default "sess:" */
  readonly prefix?: string | undefined;
  /**
   * TTL of sessions whose cookie has no expiry date: milliseconds, or text such as "12h". As in
   * connect-redis, text without a unit is seconds, and a function returns the seconds of every session.
   * @default "1d"
   */
  readonly ttl?: Ttl | ((session: SessionData) => number) | undefined;
  /**
   * If true, sessions are never evicted to free memory. When pinned entries fill half of a node's memory,
   * saving a new session fails with ERR_FULL, and a session that grows is stored unpinned.
   * @default false
   */
  readonly pinned?: boolean | undefined;
  /**
   * An unchanged session is renewed only if that extends it by this much, or by half its lifetime. It can
   * therefore end that much before its cookie. 0 renews it on every request.
   * @default 1 % of the session's lifetime, at most "1m"
   */
  readonly touchAfter?: Ttl | undefined;
  /**
   * Whether sessions are read from the near cache. Other processes then see a logout up to `near.staleFor`
   * late.
   * @default false, whatever the cache has
   */
  readonly near?: boolean | undefined;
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
  readonly #renewals: SessionRenewals;
  readonly #ttl: Ttl | ((session: SessionData) => number);

  constructor({
    cache,
    prefix = "sess:",
    ttl = TTL_DEFAULT,
    pinned,
    touchAfter,
    near = false,
  }: RingholdStoreOptions) {
    super();
    this.#view = cache.view(prefix);
    this.#sessions = new LibraryStore(cache, prefix, { pinned, near });
    this.#renewals = new SessionRenewals(touchAfter);
    this.#ttl = (typeof ttl === "string" ? libraryTtl(ttl, SECONDS) : ttl) || TTL_DEFAULT;
  }

  get(id: string, done: Done<SessionData | null>): void {
    answer(
      this.#read(id).then((entry) => sessionOf(entry?.value)),
      done,
    );
  }

  set(id: string, session: SessionData, done?: Done): void {
    this.#renewals.forget(id);
    const entry = { key: id, value: JSON.stringify(session), ttl: this.#ttlOf(session) };
    answer(
      this.#sessions.saveSession(entry).then(() => undefined),
      done,
    );
  }

  /**
   * Replaces a session for @fastify/session. Fails with the code ENOENT if the session has been destroyed, or
   * no longer has this generation.
   */
  compareAndSet(id: string, generation: string, session: SessionData, done?: Done): void {
    answer(this.#replace({ id, generation }, session), done);
  }

  /** Extends the TTL of an unchanged session. Does not recreate a session that was destroyed elsewhere. */
  touch(id: string, session: SessionData, done?: Done): void {
    const ttl = this.#ttlOf(session);
    answer(this.#renewals.maybeBegin(id, ttl) ? this.#sessions.touch(id, ttl) : Promise.resolve(true), done);
  }

  destroy(id: string, done?: Done): void {
    this.#renewals.forget(id);
    answer(this.#sessions.delete(id), done);
  }

  /** Deletes all sessions. */
  clear(done?: Done): void {
    answer(this.#sessions.clear(), done);
  }

  length(done: Done<number>): void {
    answer(this.#view.size(), done);
  }

  ids(done: Done<string[]>): void {
    answer(this.#sessions.keys(), done);
  }

  /** Returns all sessions with their ids. They must fit into memory. */
  all(done: Done<(SessionData & { id: string })[]>): void {
    answer(this.#all(), done);
  }

  async #read(id: string, options?: ReadOptions): Promise<CacheEntry<string> | undefined> {
    const entry = await this.#sessions.getEntry<string>(id, options);
    this.#renewals.noteExpiry(id, entry?.expiresAt);
    return entry;
  }

  async #replace(
    { id, generation }: Record<"id" | "generation", string>,
    session: SessionData,
  ): Promise<void> {
    const entry = { key: id, value: JSON.stringify(session), ttl: this.#ttlOf(session) };
    const keepsGeneration = generationOf(session, id) === generation;
    /** The session as the previous attempt read it from a quorum. */
    let previous: string | undefined;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const read = attempt === 0 ? undefined : "quorum";
      const held = await this.#read(id, { read, near: false });
      if (held === undefined || generationOf(sessionOf(held.value), id) !== generation) {
        // One replica can lag, and ENOENT logs the user out.
        if (read === undefined) continue;
        throw Object.assign(new Error("The session has been destroyed or regenerated"), { code: "ENOENT" });
      }
      // @fastify/session has no `touch`: it saves an unchanged session with a later cookie.
      const isRenewal = withoutExpiry(held.value) === withoutExpiry(entry.value);
      if (isRenewal && !this.#renewals.maybeBegin(id, entry.ttl)) return;
      // Of concurrent saves the last wins, so this one can count as overwritten. Otherwise n parallel
      // requests of one browser would need n rounds.
      const isOverwritten = previous !== undefined && (held.value !== previous || held.value === entry.value);
      if ((keepsGeneration && isOverwritten) || (await this.#sessions.saveSession(entry, held.version)))
        return;
      if (read !== undefined) previous = held.value;
    }
    throw new CacheError("ERR_CONFLICT", "Cannot save the session: other requests keep changing it", {
      applied: "no",
    });
  }

  async #all(): Promise<(SessionData & { id: string })[]> {
    const ids = await this.#sessions.keys();
    const texts = await this.#sessions.getMany<string>(ids);
    return texts.flatMap((text, index) => {
      const session = sessionOf(text);
      return session === null ? [] : [{ ...session, id: ids[index]! }];
    });
  }

  /** Returns the time until the cookie expires (0 if it has), or the default TTL if it has no expiry date. */
  #ttlOf(session: SessionData): Ttl {
    if (typeof this.#ttl === "function") return this.#ttl(session) * SECONDS;
    const { expires } = session.cookie;
    if (expires === undefined || expires === null) return this.#ttl;
    return Math.max(0, new Date(expires).getTime() - Date.now());
  }
}

function sessionOf(text: string | undefined): SessionData | null {
  return text === undefined ? null : (JSON.parse(text) as SessionData);
}

function withoutExpiry(text: string): string {
  const session = JSON.parse(text) as SessionData;
  return JSON.stringify({
    ...session,
    cookie: { ...session.cookie, expires: undefined, originalExpires: undefined },
  });
}

/** A session that an earlier @fastify/session or express-session stored has its ID as its generation. */
function generationOf(session: object | null, id: string): string {
  const marked = session as { readonly __fastifySessionMetadata?: { readonly generation?: string } } | null;
  return marked?.__fastifySessionMetadata?.generation ?? id;
}

function answer<T>(promise: Promise<T>, done: Done<T> = () => {}): void {
  promise.catch(throwWithoutKey).then((result) => done(null, result), done);
}
