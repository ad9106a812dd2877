// Finds out which database a client of node-postgres, Postgres.js or mysql2 is connected to, so that two
// databases never answer each other's queries, while the processes of one application share theirs.

/** Where these drivers keep the settings of a pool or a connection. */
const SETTINGS = [
  "connectionParameters",
  "options",
  "config.connectionConfig",
  "pool.config.connectionConfig",
  "config",
];
const LOCATIONS = ["connectionString", "host", "path", "socketPath"];
/** The user and the connection's parameters can select a schema or rows. */
const DETAILS = ["port", "database", "user", "options", "connection"];
/** The defaults of a pool of node-postgres. */
const VARIABLES = ["PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGOPTIONS"];

/** Returns the address without a password, or `undefined` for another driver. */
export function addressOf(client: object): string | undefined {
  const settings = SETTINGS.map((path) => path.split(".").reduce<unknown>(fieldOf, client)).find((one) =>
    LOCATIONS.some((name) => fieldOf(one, name)),
  );
  if (settings === undefined) return undefined;
  const parts = [...LOCATIONS, ...DETAILS].map((name) => fieldOf(settings, name));
  return JSON.stringify([parts, VARIABLES.map((name) => process.env[name])]).replace(
    /(\/\/[^:/@]*):[^@/]*@/,
    "$1@",
  );
}

function fieldOf(object: unknown, name: string): unknown {
  return (object as Readonly<Record<string, unknown>> | undefined)?.[name];
}
