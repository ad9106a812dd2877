// Tells the save of a new session from that of an existing one. A request that was in flight during a logout
// still saves its copy of the session, which must not log the user in again.

/** A session object of @fastify/session. Versions before 11.2 copy what the store returns into a new one. */
interface FastifySession {
  readonly encryptedSessionId?: unknown;
  readonly [hidden: symbol]: { readonly cookies?: Readonly<Record<string, string>> } | undefined;
}

export class ExistingSessions {
  /** The ID under which each session object was loaded or saved. */
  readonly #ids = new WeakMap<object, string>();

  add<T extends object>(id: string, session: T): T {
    this.#ids.set(session, id);
    return session;
  }

  /** Whether this session object is a copy of what the store had under `id`. */
  has(id: string, session: object): boolean {
    return this.#ids.get(session) === id || isFromCookie(id, session as FastifySession);
  }
}

/** Whether the browser named this session. @fastify/session chooses another ID if the store lacks it. */
function isFromCookie(id: string, session: FastifySession): boolean {
  const { encryptedSessionId: signed } = session;
  const request = Object.getOwnPropertySymbols(session).find(({ description }) => description === "request");
  if (typeof signed !== "string" || request === undefined) return false;
  // A cookie can have a prefix, or the signature of an older secret.
  return Object.values(session[request]?.cookies ?? {}).some(
    (cookie) => cookie.endsWith(signed) || cookie.startsWith(`${id}.`),
  );
}
