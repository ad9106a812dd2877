// Asks a connection whose rows it returns, for each driver whose queries are cached.

import { randomUUID } from "node:crypto";
import { statSync } from "node:fs";
import { hostname } from "node:os";

const POSTGRES_NAME = `select row(pg_postmaster_start_time(), current_database(), current_schemas(true),
  current_user, session_user, current_setting('TimeZone'), txid_current_if_assigned())::text as name,
  current_setting('search_path') as path`;
/** Finds whatever could make `POSTGRES` doubt a query. It is much cheaper to plan. */
const POSTGRES_SUSPECTS = `${POSTGRES_NAME},
  case when true = any(
    array(select relkind = 'v' or relrowsecurity from pg_class where relname = any($1::text::name[]))
    || array(select oid >= 16384 and prolang > 13 from pg_proc where proname = any($1::text::name[])))
    then 'yes' end as suspect`;
/**
 * A view or function can hide a table with row security, or a setting such as `app.tenant`, which no catalog
 * lists. Objects that did not come with the server have an `oid` from 16384, and languages 12 and 13 are C.
 * `pg_settings` is slow, so it is skipped while the path is `$2`, which the client had without a `SET`.
 */
const POSTGRES = `with named as (
  select oid, relkind = 'v' as hides, relnamespace as space, pg_table_is_visible(oid) as visible
    from pg_class where relname = any($1::text::name[])
  union all select null, true, pronamespace, pg_function_is_visible(oid)
    from pg_proc where proname = any($1::text::name[]) and oid >= 16384 and prolang > 13)
  ${POSTGRES_NAME}, case when pg_is_in_recovery() then 'replica'
    when pg_my_temp_schema() <> 0 or current_user <> session_user
      or current_setting('search_path') is distinct from $2
        and (select source from pg_settings where name = 'search_path') = 'session' then 'session'
    when 'current_setting' = any($1::text::name[]) or exists (select from named
      where (visible or space in (select oid from pg_namespace where nspname = any($1::text::name[])))
      and case when not hides then row_security_active(oid) else exists (select from pg_policy)
        or exists (select from pg_proc where oid >= 16384 and prosrc ~* 'current_setting|^$')
        or exists (select from pg_rewrite where oid >= 16384 and pg_get_ruledef(oid) ~ 'current_setting') end)
    then 'query' end as doubt`;
/** A view can read a session's variables only through a stored function, whose name it quotes. */
const VIEWS = "select 1 from information_schema.views where table_schema in (database(), :words)";
const MYSQL = `select concat_ws('/', @@hostname, @@datadir, quote(database()), current_user(),
    substring_index(user(), '@', 1), @@time_zone /*M! , current_role(), if(@@in_transaction, uuid(), '') */
    /*!80000 , current_role() */) as name,
  case when concat(@@read_only) not in ('0', 'OFF') then 'replica'
    when '@' in (:words) or '(' in (:words)
      and exists (select 1 from information_schema.routines where routine_name in (:words))
      or exists (${VIEWS} and table_name in (:words)) and exists (${VIEWS} and view_definition rlike '^$|\`[(]')
    then 'query' end as doubt`;

export interface Answer {
  /** Equal only for connections on which a query returns the same rows. */
  readonly name: string;
  /** Why the name is not enough, for the connection or only for this query. */
  readonly doubt?: "replica" | "session" | "query" | null;
}

/** By position, because a driver can transform the names of columns. The last is a doubt or a suspicion. */
type PostgresRow = readonly [name: string, path: string, flag?: string | null];

/** What is used of the drivers' pools and connections. */
export interface Client {
  readonly options?: { readonly max?: number };
  readonly config?: { readonly host?: string; readonly port?: number; readonly socketPath?: string };
  readonly pool?: Client & {
    readonly config: { readonly connectionLimit: number; connectionConfig: object };
  };
  readonly protocol?: string;
  readonly release?: unknown;
  listenerCount?(event: string): number;
  query<Result>(query: string | object, values: object): Promise<Result>;
  unsafe(text: string, values: object): Promise<object[]>;
  execute(text: string): Promise<{ readonly rows: readonly { readonly file: string }[] }>;
}

export interface Driver {
  /** `words` are those of a query. Without them, only the name is needed. */
  ask(client: Client, words?: readonly string[]): Promise<Answer>;
  /** Keeps the rows where Drizzle looks for them, and drops the driver's parsers and column definitions. */
  rowsOf(result: never): unknown;
}

const PRIVATE_NAMES = new WeakMap<Client, string>();
/** Each client's latest answer to `POSTGRES` without a doubt. */
const TRUSTED = new WeakMap<Client, { readonly name: string; readonly path: string }>();

/** By the `entityKind` of Drizzle's session. */
export const DRIVERS: Readonly<Record<string, Driver>> = {
  NodePgSession: {
    ask: askPostgres(async (client, ...query) => (await client.query<{ rows: object[] }>(...query)).rows),
    rowsOf: ({ rows }: { rows: unknown }) => ({ rows }),
  },
  PostgresJsSession: {
    ask: askPostgres((client, ...query) => client.unsafe(...query)),
    rowsOf: (rows: unknown[]) => [...rows],
  },
  MySql2Session: { ask: askMySql, rowsOf: ([rows]: unknown[]) => [rows] },
  // A row is an object whose indexes are not enumerable.
  LibSQLSession: { ask: askLibSql, rowsOf: (rows: unknown[][]) => rows.map((row) => Array.from(row)) },
};

/** Whether a program cannot choose the connection of its next query, and so cannot rely on a `SET` there. */
export function isPool(client: Client): boolean {
  const size = client.options?.max ?? client.pool?.config.connectionLimit ?? 1;
  if (["query", "connect", "getConnection"].some((method) => definitionsOf(client, method) > 1)) return false;
  return size !== 1 && client.release === undefined && !(client.pool ?? client).listenerCount?.("acquire");
}

/** More than one means that a subclass or a patch overrides the method, perhaps to route each tenant. */
function definitionsOf(object: object | null, method: string): number {
  return object
    ? Number(Object.hasOwn(object, method)) + definitionsOf(Object.getPrototypeOf(object), method)
    : 0;
}

function askPostgres(
  run: (client: Client, text: string, values: unknown[]) => Promise<object[]>,
): Driver["ask"] {
  return async (client, words) => {
    const ask = async (text: string, ...values: unknown[]) =>
      Object.values((await run(client, text, values))[0]!) as unknown as PostgresRow;
    if (words === undefined) return { name: (await ask(POSTGRES_NAME))[0] };
    const names = `{${words.map((word) => JSON.stringify(word)).join()}}`;
    const trusted = TRUSTED.get(client);
    if (trusted !== undefined && !words.includes("current_setting")) {
      // An equal name means the same server, roles and temporary schema.
      const [name, path, suspect] = await ask(POSTGRES_SUSPECTS, names);
      if (name === trusted.name && path === trusted.path && !suspect) return { name };
    }
    const [name, path, doubt] = await ask(POSTGRES, names, trusted?.path ?? null);
    if (!doubt) TRUSTED.set(client, { name, path });
    return { name, doubt: doubt as Answer["doubt"] & {} };
  };
}

async function askMySql(client: Client, words: readonly string[] = [""]): Promise<Answer> {
  const query = { sql: MYSQL, namedPlaceholders: true, rowsAsArray: true, nestTables: false };
  const [[[name, doubt]]] = await client.query<[[[string, Answer["doubt"] & {}]]]>(query, { words });
  const { host, port, socketPath }: Client["config"] & {} =
    client.pool?.config.connectionConfig ?? client.config!;
  return { name: JSON.stringify([host, port, socketPath, name]), doubt };
}

/** A database in memory or on a server has no name that another client could know. */
async function askLibSql(client: Client): Promise<Answer> {
  if (!PRIVATE_NAMES.has(client)) PRIVATE_NAMES.set(client, randomUUID());
  const list = client.protocol === "file" ? await client.execute("pragma database_list") : undefined;
  const names = (list?.rows ?? [{ file: "" }]).map(({ file }) =>
    file === "" ? PRIVATE_NAMES.get(client) : [hostname(), file, statSync(file).birthtimeMs],
  );
  return { name: JSON.stringify(names) };
}
