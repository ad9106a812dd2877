// Saves the changes of each request to its session, by compare-and-set. Saves of one session that arrive
// during a write form one batch. Otherwise n parallel requests of one browser would need n rounds each.

import type { SessionData } from "express-session";
import { type CacheEntry, CacheError } from "../../index.ts";
import type { LibraryStore } from "./key-value-store.ts";
import type { SessionLifetimes } from "./session-lifetimes.ts";
import { mergeSession } from "./session-merge.ts";
import type { SessionOrigins } from "./session-origins.ts";

/** Attempts of a batch, after which it fails. Each retry means that another process has saved. */
const ATTEMPTS_MAX = 100;

type Held = CacheEntry<string> | undefined;

interface Save {
  readonly session: SessionData;
  /** The session's JSON at the time of the call. */
  readonly text: string;
  /** The generation that @fastify/session requires of the stored session. */
  readonly generation: string | undefined;
}

interface Batch {
  /** Takes further saves until the write begins and empties it. */
  readonly waiting: Save[];
  readonly applied: Promise<readonly Save[]>;
  /** Shared by the successive batches of a session, and called when one of them fails. */
  readonly onFailure: Set<() => void>;
}

interface Outcome {
  readonly stored: SessionData | undefined;
  readonly ttlMs: number;
  readonly applied: readonly Save[];
}

export class SessionWriter {
  readonly #sessions: LibraryStore;
  readonly #origins: SessionOrigins;
  readonly #lifetimes: SessionLifetimes;
  /** The latest batch of each session that is being saved. */
  readonly #batches = new Map<string, Batch>();

  constructor(sessions: LibraryStore, origins: SessionOrigins, lifetimes: SessionLifetimes) {
    this.#sessions = sessions;
    this.#origins = origins;
    this.#lifetimes = lifetimes;
  }

  /** Returns false if the session that the request loaded has been destroyed, or has another generation. */
  async save(id: string, session: SessionData, generation?: string): Promise<boolean> {
    const save = { session, text: JSON.stringify(session), generation };
    return this.#inTime(id, () => this.#save(id, save), "maybe");
  }

  /** Runs a read once the earlier saves of this session have settled, as a request need not await its own. */
  afterSaves<T>(id: string, read: () => Promise<T>): Promise<T> {
    return this.#inTime(id, () => this.#inTurn(id, read));
  }

  /** Deletes a session between its earlier saves and the later ones, which therefore begin a new batch. */
  destroy(id: string): Promise<boolean> {
    const batch = this.#batches.get(id);
    if (batch !== undefined) this.#batches.set(id, { ...batch, waiting: [] });
    return this.#inTime(id, () => this.#inTurn(id, () => this.#sessions.delete(id)), "maybe");
  }

  /**
   * Ends a call by its own deadline if a save fails while it waits, so that timeouts do not add up.
   * Saves that succeed may delay it for longer, as in a paced burst. A late write keeps its turn.
   */
  #inTime<T>(id: string, call: () => Promise<T>, applied?: "maybe"): Promise<T> {
    const onFailure = this.#batches.get(id)?.onFailure;
    const timeoutMs = onFailure && this.#sessions.timeoutMs;
    if (onFailure === undefined || timeoutMs === undefined) return call();
    const deadlineMs = performance.now() + timeoutMs;
    return new Promise<T>((resolve, reject) => {
      let timer: AbortSignal | undefined;
      const fail = (): void => {
        const message = `No answer within ${timeoutMs} ms, including the wait for the session's earlier saves`;
        reject(new CacheError("ERR_TIMEOUT", message, { applied }));
      };
      const startTimer = (): void => {
        // A test's fake timers do not replace this one.
        timer ??= AbortSignal.timeout(Math.max(0, Math.ceil(deadlineMs - performance.now())));
        timer.addEventListener("abort", fail);
      };
      onFailure.add(startTimer);
      void call()
        .then(resolve, reject)
        .finally(() => onFailure.delete(startTimer) && timer?.removeEventListener("abort", fail));
    });
  }

  async #save(id: string, save: Save): Promise<boolean> {
    let batch = this.#batches.get(id);
    if (batch?.waiting.length) batch.waiting.push(save);
    else {
      const waiting = [save];
      const onFailure = batch?.onFailure ?? new Set();
      batch = { waiting, onFailure, applied: this.#inTurn(id, () => this.#write(id, waiting.splice(0))) };
      batch.applied.catch(() => {
        for (const listener of onFailure) listener();
      });
      this.#batches.set(id, batch);
    }
    try {
      return (await batch.applied).includes(save);
    } finally {
      if (this.#batches.get(id)?.applied === batch.applied) this.#batches.delete(id);
    }
  }

  #inTurn<T>(id: string, call: () => Promise<T>): Promise<T> {
    return this.#batches.get(id)?.applied.then(call, call) ?? call();
  }

  /** Returns the saves that took effect. */
  async #write(id: string, saves: readonly Save[]): Promise<readonly Save[]> {
    const first = saves[0]!; // A batch begins with a save.
    const origin = this.#origins.of(id, first.session);
    // `set` always writes, so it first assumes that nothing has changed since its request loaded the session.
    const isKnown = first.generation === undefined && (origin === undefined || origin.entry !== undefined);
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const read = attempt === 0 ? undefined : "quorum";
      const held =
        attempt === 0 && isKnown
          ? origin?.entry
          : await this.#sessions.getEntry<string>(id, { read, near: false });
      const outcome = this.#apply(id, saves, held);
      // One replica can lag, and a refusal logs the user out.
      if (outcome.applied.length < saves.length && attempt === 0) continue;
      if (!(await this.#store(id, outcome, held))) continue;
      // A request can save its new session twice. A program's own object may be a template for new sessions.
      for (const { session, text } of outcome.applied)
        if ("save" in session || this.#origins.of(id, session))
          this.#origins.add(session, { id, text, values: Object.values(session) });
      return outcome.applied;
    }
    throw new CacheError("ERR_CONFLICT", "Cannot save the session: other requests keep changing it", {
      applied: "no",
    });
  }

  #apply(id: string, saves: readonly Save[], held: Held): Outcome {
    let stored: SessionData | undefined = held && JSON.parse(held.value);
    let ttlMs = Number.POSITIVE_INFINITY;
    const applied: Save[] = [];
    const bases = new Map<object, string>();
    for (const save of saves) {
      const { session, text, generation } = save;
      const origin = this.#origins.of(id, session);
      const base = bases.get(session) ?? origin?.text;
      // The libraries create the cookie anew for each request.
      const assigned = Object.keys(session).filter(
        (name) => name !== "cookie" && !origin?.values?.includes(Reflect.get(session, name)),
      );
      if (generation !== undefined && generationOf(stored, id) !== generation) continue;
      if (base === undefined) stored = JSON.parse(text) as SessionData;
      // An earlier save of this batch may have ended the session with an expired cookie.
      else if (stored === undefined || ttlMs <= 0) continue;
      else stored = mergeSession({ base: JSON.parse(base), own: JSON.parse(text), stored }, assigned);
      ttlMs = this.#lifetimes.ttlOf(session, stored.cookie);
      bases.set(session, text);
      applied.push(save);
    }
    return { stored, ttlMs, applied };
  }

  /** Returns false if the entry has changed since `held` was read. */
  async #store(id: string, { stored, ttlMs, applied }: Outcome, held: Held): Promise<boolean> {
    if (stored === undefined || applied.length === 0) return true;
    // @fastify/session has no `touch`: it saves an unchanged session with a later cookie.
    const isRenewal =
      held !== undefined &&
      applied.every(({ generation }) => generation !== undefined) &&
      withoutExpiry(JSON.parse(held.value)) === withoutExpiry(stored);
    if (isRenewal && !this.#lifetimes.isRenewalDue(ttlMs, held.expiresAt)) return true;
    const marginMs = isRenewal ? this.#lifetimes.marginOf(ttlMs) : 0;
    const entry = { key: id, value: JSON.stringify(withMargin(stored, marginMs)), ttl: ttlMs + marginMs };
    return this.#sessions.saveSession(entry, held && { ifVersion: held.version });
  }
}

/** Extends the stored cookie too, because @fastify/session ends a session by that date. */
function withMargin(session: SessionData, marginMs: number): SessionData {
  const { cookie } = session;
  if (marginMs > 0 && cookie?.expires && cookie.originalMaxAge)
    cookie.expires = new Date(new Date(cookie.expires).getTime() + marginMs);
  return session;
}

function withoutExpiry(session: SessionData): string {
  const cookie = { ...session.cookie, expires: undefined, originalExpires: undefined };
  return JSON.stringify({ ...session, cookie });
}

/** A session that an earlier @fastify/session or express-session stored has its ID as its generation. */
function generationOf(session: object | undefined, id: string): string | undefined {
  return session && (Reflect.get(session, "__fastifySessionMetadata")?.generation ?? id);
}
