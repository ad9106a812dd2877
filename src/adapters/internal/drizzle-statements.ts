// Routes the statements of one Drizzle database through the query cache, in place of Drizzle's own logic. It
// replaces methods of that database's objects, and of no class.
//
// 1. A write invalidates the queries after it has ended, or after its transaction has, whatever the outcome.
// 2. A query that overlaps a transaction of its connection neither reads the cache nor is stored.
// 3. Rows are stored under the name that their connection gave both before and after the query.
// 4. Only a pool's name is remembered, because a program can change a connection without Drizzle.

import { type Client, DRIVERS, type Driver, isPool } from "./drizzle-drivers.ts";
import type { CachedQueries, QueryOptions } from "./drizzle-queries.ts";
import { type Effect, effectsOf, wordsOf } from "./drizzle-sql.ts";

/** Queries remembered as not cacheable. For further ones, the database is asked each time. */
const REFUSED_MAX = 1_000;
const CONNECTIONS = new WeakMap<Session, Connection>();
/** By a driver's own object, because a program can create a database for each request. */
const FACTS = new WeakMap<object, Facts>();

type Facts = {
  poolName?: string | Promise<string | undefined> | undefined;
  doubt?: "replica" | "session" | undefined;
  refused: Set<string>;
};
type Run = () => Promise<unknown>;
type Body = (tx: Database) => unknown;
type Batch = (statements: readonly { _prepare(): Statement }[], ...rest: unknown[]) => Promise<unknown>;

/** The parts of Drizzle's classes that are used here. A transaction is a `Database` too. */
export interface Database {
  readonly session: Session;
  transaction(run: Body, config?: unknown): Promise<unknown>;
}

interface Session extends Pick<Database, "transaction">, Partial<Record<"batch" | "migrate", Batch>> {
  readonly client: Client;
  prepareQuery(...args: readonly unknown[]): Statement;
}

interface Statement {
  cache: unknown;
  /** Absent for raw SQL and relational queries. Only the latter have a mapper. */
  readonly queryMetadata?: { readonly type: string };
  readonly customResultMapper?: unknown;
  /** Absent unless the query is to be cached. Drizzle 1.0 has no `enable`. */
  readonly cacheConfig?: QueryOptions & { readonly enable?: true };
  getQuery(): { readonly sql: string };
  /** Takes the SQL, its parameters, and last the function that runs it. */
  queryWithCache?(...args: readonly unknown[]): Promise<unknown>;
}

/** Does nothing if the session is already tracked, or is of an unknown shape. */
export function track({ session }: Database, queries: CachedQueries): void {
  if (session?.prepareQuery !== undefined && !CONNECTIONS.has(session))
    new Connection(queries).track(session);
}

/** A pool or a single connection, or the connection that a pool has given to a transaction. */
class Connection {
  readonly #queries: CachedQueries;
  /** Whether an invalidation waits for the end of the open transactions. */
  #hasWritten = false;
  #transactionsOpen = 0;
  #transactionsBegun = 0;
  #hasRawTransaction = false;

  constructor(queries: CachedQueries) {
    this.#queries = queries;
  }

  /** `root` is the database's own session, and `session` may be that of one of its transactions. */
  track(session: Session, root = session): void {
    CONNECTIONS.set(session, this);
    this.#trackTransactions(session, root);
    for (const name of ["batch", "migrate"] as const) {
      const batch = session[name]?.bind(session);
      if (batch === undefined) continue;
      session[name] = async (statements, ...rest) => {
        const effects = statements
          .map((one) => one._prepare())
          .flatMap((one) => effectsIn(one, one.getQuery().sql));
        return this.#run(root, effects, () => batch(statements, ...rest));
      };
    }
    const prepareQuery = session.prepareQuery.bind(session);
    session.prepareQuery = (...args) => {
      const statement = prepareQuery(...args);
      const queryWithCache = statement.queryWithCache?.bind(statement);
      if (queryWithCache === undefined) return statement;
      // Without a cache, Drizzle's method only runs the statement and wraps its error.
      statement.cache = undefined;
      statement.queryWithCache = (...call) =>
        queryWithCache(...call.slice(0, -1), () => this.#execute(root, statement, call));
      return statement;
    };
  }

  #trackTransactions(parent: Session | Database, root: Session): void {
    const begin = parent.transaction.bind(parent);
    parent.transaction = async (run, config) => {
      const owners: Connection[] = [];
      const body: Body = (tx) => {
        // A pool gives the transaction a session of its own, and Postgres.js also each savepoint.
        const fallback = this.#transactionsOpen > 0 ? this : new Connection(this.#queries);
        const owner = CONNECTIONS.get(tx.session) ?? fallback;
        owners.push(owner);
        owner.#transactionsOpen++;
        owner.#transactionsBegun++;
        if (!CONNECTIONS.has(tx.session)) owner.track(tx.session, root);
        owner.#trackTransactions(tx, root);
        return run(tx);
      };
      try {
        return await begin(body, config);
      } finally {
        for (const owner of owners) if (--owner.#transactionsOpen === 0) await owner.#invalidate();
      }
    };
  }

  async #execute(root: Session, statement: Statement, call: readonly unknown[]): Promise<unknown> {
    const [sql, params, run] = [String(call[0]), call[1], call.at(-1) as Run];
    const { cacheConfig, queryMetadata } = statement;
    const effects = effectsIn(statement, sql);
    if (effects.some((effect) => effect !== "read")) return this.#run(root, effects, run);
    if (!cacheConfig || !queryMetadata || this.#transactionsOpen > 0 || this.#hasRawTransaction) return run();
    const { client } = root;
    const kind: string = Reflect.get(root.constructor, Symbol.for("drizzle:entityKind"));
    const driver = DRIVERS[kind];
    if (driver === undefined || !cacheConfig.enable) return this.#queries.explain("version") ?? run();
    const begun = this.#transactionsBegun;
    const facts = factsOf(client);
    if (facts.doubt !== undefined) return this.#queries.explain(facts.doubt) ?? run();
    if (facts.refused.has(sql)) return run();
    // A pool's first queries share one question, so it must not depend on their SQL.
    if (isPool(client)) facts.poolName ??= this.#nameOf(client, driver, "select");
    const name = await (isPool(client) ? facts.poolName : this.#nameOf(client, driver));
    if (name === undefined) return run();
    const storable = async (result: unknown): Promise<unknown> => {
      const isSame = (await this.#nameOf(client, driver, sql)) === name;
      return isSame && this.#transactionsBegun === begun ? driver.rowsOf(result as never) : undefined;
    };
    return this.#queries.select({ identity: [kind, name, sql, params], run, storable }, cacheConfig);
  }

  /** Asks the connection. Returns `undefined` if the query must not be cached. */
  async #nameOf(client: Client, driver: Driver, sql = ""): Promise<string | undefined> {
    const facts = factsOf(client);
    const answer = await driver.ask(client, sql ? wordsOf(sql) : undefined).catch(this.#queries.reportMiss);
    if (answer?.doubt !== "query") facts.doubt ??= answer?.doubt ?? undefined;
    else if (facts.refused.size < REFUSED_MAX) facts.refused.add(sql);
    const doubt = facts.doubt ?? answer?.doubt;
    if (doubt) return this.#queries.explain(doubt);
    if (isPool(client)) facts.poolName = answer?.name;
    return answer?.name;
  }

  async #run(root: Session, effects: readonly Effect[], run: Run): Promise<unknown> {
    const last = effects.findLast((effect) => effect === "begin" || effect === "end");
    if (effects.includes("set")) factsOf(root.client).doubt = "session";
    if (last === "begin") this.#transactionsBegun++;
    // Drizzle's own `begin` passes here too, and a failed one is followed by no `rollback`.
    const hadRawTransaction = this.#hasRawTransaction;
    this.#hasRawTransaction ||= last === "begin";
    try {
      return await run();
    } catch (error) {
      if (effects.length === 1 && last === "begin") this.#hasRawTransaction = hadRawTransaction;
      throw error;
    } finally {
      if (last === "end") this.#hasRawTransaction = false;
      // Raw SQL may have begun its transaction on another connection of a pool, so that defers nothing.
      const isEnd = effects.includes("end") || effects.includes("release");
      this.#hasWritten ||= (isEnd && this.#transactionsOpen === 0) || effects.includes("write");
      if (this.#transactionsOpen === 0) await this.#invalidate();
    }
  }

  async #invalidate(): Promise<void> {
    if (!this.#hasWritten) return;
    this.#hasWritten = false;
    await this.#queries.invalidate({ isAll: true, tags: [] });
  }
}

function effectsIn({ queryMetadata, customResultMapper }: Statement, sql: string): readonly Effect[] {
  if (queryMetadata !== undefined && queryMetadata.type !== "select") return ["write"];
  return effectsOf(sql, (queryMetadata ?? customResultMapper) !== undefined);
}

function factsOf(client: Client): Facts {
  const owner: object = Object(client?.options ?? client?.pool ?? client?.config ?? client);
  if (!FACTS.has(owner)) FACTS.set(owner, { refused: new Set() });
  return FACTS.get(owner)!;
}
