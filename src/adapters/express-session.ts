// Session store for express-session and @fastify/session. Sessions are stored as JSON, as in connect-redis,
// so an application can switch between connect-redis and this store without logging its users out.

import { type SessionData, Store } from "express-session";
import { invalidOption } from "../base/errors.ts";
import { type Cache, type CacheEntry, CacheError, type ReadOptions, type Ttl } from "../index.ts";
import { throwWithoutKey } from "./internal/error-keys.ts";
import { ExistingSessions } from "./internal/existing-sessions.ts";
import { LibraryStore } from "./internal/key-value-store.ts";
import { refuseOptions } from "./internal/known-options.ts";
import { SessionRenewals, toMs } from "./internal/session-renewals.ts";
import { libraryTtl, SECONDS } from "./internal/ttl.ts";

/** Attempts of `compareAndSet`, after which it fails. Each retry means that another request has saved. */
const ATTEMPTS_MAX = 100;
const DAY_SECONDS = 86_400;
/** Outlasts any cookie. The cache would refuse the TTL of `maxAge: Date.now() + x` as a timestamp. */
const COOKIE_MS_MAX = 3_650 * DAY_SECONDS * SECONDS;

export interface RingholdStoreOptions {
  readonly cache: Cache;
  /** Key prefix. @default "sess:" */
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

interface SessionEntry {
  readonly key: string;
  readonly value: string;
  readonly ttl: number;
}

type Done<T = unknown> = (error?: unknown, result?: T) => void;

/**
 * A store for `session({ store })`. A session is kept for as long as its cookie. Without a callback, each
 * method returns a promise.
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
  readonly #existing = new ExistingSessions();
  readonly #ttl: number | ((session: SessionData) => number);
  readonly #isTouchDisabled: boolean;
  readonly #isTtlDisabled: boolean;

  /** @throws {CacheError} ERR_INVALID_OPTION */
  constructor({
    cache,
    prefix = "sess:",
    ttl,
    pinned,
    touchAfter,
    disableTouch = false,
    disableTTL = false,
    near = false,
    ...others
  }: RingholdStoreOptions) {
    super();
    refuseOptions("RingholdStore", others);
    this.#view = cache.view(prefix);
    this.#sessions = new LibraryStore(cache, prefix, { pinned, near, evictLast: true });
    this.#renewals = new SessionRenewals(touchAfter);
    this.#ttl = typeof ttl === "function" ? ttl : resolveTtl(ttl);
    this.#isTouchDisabled = disableTouch || disableTTL;
    this.#isTtlDisabled = disableTTL;
  }

  get(id: string): Promise<SessionData | null>;
  get(id: string, done?: Done<SessionData | null>): void;
  get(id: string, done?: Done<SessionData | null>): unknown {
    return answer(this.#get(id), done);
  }

  /** Stores a session. Does not recreate one that was destroyed after it had been loaded. */
  set(id: string, session: SessionData): Promise<void>;
  set(id: string, session: SessionData, done?: Done): void;
  set(id: string, session: SessionData, done?: Done): unknown {
    return answer(this.#set(id, session), done);
  }

  /**
   * Replaces a session for @fastify/session. Fails with the code ENOENT if the session has been destroyed, or
   * no longer has this generation.
   */
  compareAndSet(id: string, generation: string, session: SessionData): Promise<void>;
  compareAndSet(id: string, generation: string, session: SessionData, done?: Done): void;
  compareAndSet(id: string, generation: string, session: SessionData, done?: Done): unknown {
    return answer(this.#replace({ id, generation }, session), done);
  }

  /** Extends the TTL of an unchanged session. Does not recreate a session that was destroyed elsewhere. */
  touch(id: string, session: SessionData): Promise<boolean>;
  touch(id: string, session: SessionData, done?: Done): void;
  touch(id: string, session: SessionData, done?: Done): unknown {
    return answer(this.#touch(id, session), done);
  }

  destroy(id: string): Promise<boolean>;
  destroy(id: string, done?: Done): void;
  destroy(id: string, done?: Done): unknown {
    this.#renewals.forget(id);
    return answer(this.#sessions.delete(id), done);
  }

  /** Deletes all sessions. */
  clear(): Promise<void>;
  clear(done?: Done): void;
  clear(done?: Done): unknown {
    return answer(this.#sessions.clear(), done);
  }

  length(): Promise<number>;
  length(done?: Done<number>): void;
  length(done?: Done<number>): unknown {
    return answer(this.#view.size(), done);
  }

  ids(): Promise<string[]>;
  ids(done?: Done<string[]>): void;
  ids(done?: Done<string[]>): unknown {
    return answer(this.#sessions.keys(), done);
  }

  /** Returns all sessions with their ids. They must fit into memory. */
  all(): Promise<(SessionData & { id: string })[]>;
  all(done?: Done<(SessionData & { id: string })[]>): void;
  all(done?: Done<(SessionData & { id: string })[]>): unknown {
    return answer(this.#all(), done);
  }

  /** Called by express-session, which copies what `get` has returned into a new object. */
  override createSession(
    ...[request, data]: Parameters<Store["createSession"]>
  ): ReturnType<Store["createSession"]> {
    const session = super.createSession(request, data);
    return this.#existing.has(session.id, data) ? this.#existing.add(session.id, session) : session;
  }

  async #get(id: string): Promise<SessionData | null> {
    const session = sessionOf((await this.#read(id))?.value);
    return session && this.#existing.add(id, session);
  }

  async #set(id: string, session: SessionData): Promise<void> {
    this.#renewals.forget(id);
    const entry = { key: id, value: JSON.stringify(session), ttl: this.#ttlOf(session) };
    await this.#sessions.saveSession(entry, this.#existing.has(id, session) ? { ifPresent: true } : {});
    // A request can save its new session twice. A program's own object may be a template for new sessions.
    if ("save" in session) this.#existing.add(id, session);
  }

  async #touch(id: string, session: SessionData): Promise<boolean> {
    const ttlMs = this.#ttlOf(session);
    if (!this.#isRenewalDue(id, ttlMs)) return true;
    return this.#sessions.touch(id, ttlMs + this.#renewals.marginOf(ttlMs));
  }

  #isRenewalDue(id: string, ttlMs: number): boolean {
    return !this.#isTouchDisabled && this.#renewals.maybeBegin(id, ttlMs);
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
      if (isRenewal && !this.#isRenewalDue(id, entry.ttl)) return;
      const saved = isRenewal ? withMargin(entry, this.#renewals.marginOf(entry.ttl)) : entry;
      // Of concurrent saves the last wins, so this one can count as overwritten. Otherwise n parallel
      // requests of one browser would need n rounds.
      const isOverwritten = previous !== undefined && (held.value !== previous || held.value === saved.value);
      if (
        (keepsGeneration && isOverwritten) ||
        (await this.#sessions.saveSession(saved, { ifVersion: held.version }))
      )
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
      const id = ids[index]!;
      return session === null ? [] : [this.#existing.add(id, { ...session, id })];
    });
  }

  /** Returns the time until the cookie expires (0 if it has), or the default TTL if it has no expiry date. */
  #ttlOf(session: SessionData): number {
    if (this.#isTtlDisabled) return Number.POSITIVE_INFINITY;
    if (typeof this.#ttl === "function") return this.#ttl(session) * SECONDS;
    const { expires } = session.cookie ?? {};
    if (expires === undefined || expires === null) return this.#ttl;
    return Math.min(COOKIE_MS_MAX, Math.max(0, new Date(expires).getTime() - Date.now()));
  }
}

function resolveTtl(ttl: Ttl | undefined): number {
  // In connect-redis, a number is seconds. Sessions of 86400 ms would log everybody out after a minute.
  if (
    typeof ttl === "number" &&
    ttl < Number.MAX_SAFE_INTEGER &&
    (ttl % SECONDS > 0 || (ttl % DAY_SECONDS === 0 && ttl % 60_000 > 0))
  )
    throw invalidOption("ttl", `text with a unit, such as "${ttl}s" or "${ttl}ms"`, ttl);
  const ttlMs = toMs((typeof ttl === "string" ? libraryTtl(ttl, SECONDS) : ttl) || DAY_SECONDS * SECONDS);
  if (!(ttlMs > 0)) throw invalidOption("ttl", 'a duration such as "12h"', ttl);
  return ttlMs;
}

/** Extends the stored cookie too, because @fastify/session ends a session by that date. */
function withMargin(entry: SessionEntry, marginMs: number): SessionEntry {
  const session = JSON.parse(entry.value) as SessionData;
  const { expires, originalMaxAge } = session.cookie;
  if (expires && originalMaxAge) session.cookie.expires = new Date(new Date(expires).getTime() + marginMs);
  return { key: entry.key, value: JSON.stringify(session), ttl: entry.ttl + marginMs };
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
