// Routes the statements of one Drizzle database through the query cache, in place of Drizzle's own logic.
//
// 1. A write invalidates its tables after it has ended, or after its transaction has, whatever the outcome.
// 2. A query that overlaps a transaction of its connection neither reads the cache nor is stored.

import type { QueryExpiry } from "./drizzle-expiry.ts";
import type { CachedQueries } from "./drizzle-queries.ts";

const BEGIN = /^\s*(begin|start\s+transaction)\b[^;]*;?\s*$/i;
const END = /^\s*(commit|end|abort|rollback)\b(?!.*\bto\b)/i;
/** A table as Drizzle writes it. Its own list lacks unions, and the subqueries of conditions. */
const TABLE = /\b(?:from|join|into|update)\s+["`]([^"`]+)["`](?:\.["`]([^"`]+)["`])?/gi;
const CONNECTIONS = new WeakMap<Session, Connection>();

type Run = () => Promise<unknown>;
type Body = (tx: Database) => unknown;

interface Call {
  readonly sql: string;
  readonly params: readonly unknown[];
  readonly run: Run;
}

/** The parts of Drizzle's classes that are used here. A transaction is a `Database` too. */
export interface Database {
  readonly session: Session;
  transaction(run: Body, config?: unknown): Promise<unknown>;
}

export interface Session extends Pick<Database, "transaction"> {
  readonly cache: object;
  /** The driver's pool or connection. */
  readonly client?: object;
  prepareQuery(...args: readonly unknown[]): Statement;
  batch?(statements: readonly { _prepare(): Statement }[], ...rest: readonly unknown[]): Promise<unknown>;
}

interface Statement {
  cache: unknown;
  /** Absent for raw SQL. */
  readonly queryMetadata?: { readonly type: string; readonly tables: readonly string[] };
  /** Absent unless the query is to be cached. */
  readonly cacheConfig?: {
    readonly tag?: string;
    readonly autoInvalidate?: boolean;
    readonly config?: QueryExpiry;
  };
  readonly query?: { readonly sql: string };
  queryWithCache(sql: string, params: readonly unknown[], run: Run): Promise<unknown>;
}

/** Returns false, and does nothing, if the session is already tracked. */
export function maybeTrack(session: Session, queries: CachedQueries): boolean {
  if (CONNECTIONS.has(session)) return false;
  new Connection(queries, queries.nameOf(session.client ?? session)).track(session);
  return true;
}

/** A pool or a single connection, or the connection that a pool has given to a transaction. */
class Connection {
  readonly #queries: CachedQueries;
  readonly #database: string;
  /** The tables that the open transactions have written. */
  readonly #written = new Set<string>();
  #transactionsOpen = 0;
  #transactionsBegun = 0;
  /** Whether raw SQL has begun a transaction. */
  #hasRawTransaction = false;

  constructor(queries: CachedQueries, database: string) {
    this.#queries = queries;
    this.#database = database;
  }

  track(session: Session): void {
    CONNECTIONS.set(session, this);
    const { prepareQuery, batch } = session;
    this.#trackTransactions(session);
    if (batch !== undefined)
      session.batch = (statements, ...rest) =>
        this.#write(
          statements.flatMap((one) => writtenBy(one._prepare())),
          () => batch.call(session, statements, ...rest),
        );
    session.prepareQuery = (...args) => {
      const statement = prepareQuery.call(session, ...args);
      const { queryWithCache } = statement;
      // Without a cache, Drizzle's method only runs the statement and wraps its error.
      statement.cache = undefined;
      statement.queryWithCache = (sql, params, run) =>
        queryWithCache.call(statement, sql, params, () => this.#execute(statement, { sql, params, run }));
      return statement;
    };
  }

  #trackTransactions(parent: Session | Database): void {
    const { transaction } = parent;
    parent.transaction = (run, config) =>
      this.#transaction((body) => transaction.call(parent, body, config), run);
  }

  async #transaction(begin: (body: Body) => Promise<unknown>, run: Body): Promise<unknown> {
    const owners: Connection[] = [];
    try {
      return await begin((tx) => {
        // A pool gives the transaction a session of its own, and Postgres.js also each savepoint.
        const fallback = this.#transactionsOpen > 0 ? this : new Connection(this.#queries, this.#database);
        const owner = CONNECTIONS.get(tx.session) ?? fallback;
        owners.push(owner);
        owner.#transactionsOpen++;
        owner.#transactionsBegun++;
        if (!CONNECTIONS.has(tx.session)) owner.track(tx.session);
        owner.#trackTransactions(tx);
        return run(tx);
      });
    } finally {
      for (const owner of owners) {
        owner.#transactionsOpen--;
        await owner.#invalidate();
      }
    }
  }

  #execute({ queryMetadata, cacheConfig }: Statement, call: Call): Promise<unknown> {
    if (queryMetadata === undefined) return this.#raw(call);
    if (queryMetadata.type !== "select")
      return this.#write([...queryMetadata.tables, ...tablesIn(call.sql)], call.run);
    if (cacheConfig === undefined || this.#isInTransaction()) return call.run();
    const { tag, autoInvalidate, config = {} } = cacheConfig;
    const begun = this.#transactionsBegun;
    return this.#queries.select({
      ...call,
      database: this.#database,
      tags: [
        ...(autoInvalidate ? [...queryMetadata.tables, ...tablesIn(call.sql)] : []),
        ...(tag === undefined ? [] : [tag]),
      ],
      expiry: config,
      mayStore: () => this.#transactionsBegun === begun,
    });
  }

  async #raw({ sql, run }: Call): Promise<unknown> {
    if (END.test(sql)) return this.#write([], () => run().finally(() => (this.#hasRawTransaction = false)));
    if (!BEGIN.test(sql)) return run();
    this.#transactionsBegun++;
    this.#hasRawTransaction = true;
    return run().catch((error: unknown) => {
      this.#hasRawTransaction = false;
      throw error;
    });
  }

  async #write(tables: readonly string[], run: Run): Promise<unknown> {
    try {
      return await run();
    } finally {
      for (const table of tables) this.#written.add(table);
      // Raw SQL may have begun its transaction on another connection of a pool, so that defers nothing.
      if (this.#transactionsOpen === 0) await this.#invalidate();
    }
  }

  async #invalidate(): Promise<void> {
    const tables = [...this.#written];
    if (!this.#isInTransaction()) this.#written.clear();
    await this.#queries.invalidate(tables);
  }

  #isInTransaction(): boolean {
    return this.#transactionsOpen > 0 || this.#hasRawTransaction;
  }
}

/** Drizzle names a table with its schema only for PostgreSQL, so both forms are returned. */
function tablesIn(sql: string): readonly string[] {
  return [...sql.matchAll(TABLE)].flatMap(([, first = "", second]) =>
    second === undefined ? [first] : [second, `${first}.${second}`],
  );
}

function writtenBy({ queryMetadata, query }: Statement): readonly string[] {
  if (queryMetadata === undefined || queryMetadata.type === "select") return [];
  return [...queryMetadata.tables, ...tablesIn(query?.sql ?? "")];
}
