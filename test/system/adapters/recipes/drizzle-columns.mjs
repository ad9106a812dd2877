// Each column type of Drizzle in each of its modes, with a value. PostGIS and pgvector types need extensions.

import * as my from "drizzle-orm/mysql-core";
import * as pg from "drizzle-orm/pg-core";
import * as lite from "drizzle-orm/sqlite-core";

const BIG = 9_007_199_254_740_993n;
const BYTES = Buffer.from([0, 255, 65]);
const DATE = new Date("2024-02-29T12:34:56.789Z");
const DOCUMENT = JSON.parse('{"__proto__":{"a":[1,null]},"rows":[],"length":2,"columnType":1}');
const TEXT = "\ufeffAda 😀";

const withValue = (value, ...columns) => columns.map((column) => [column, value]);
/** A column whose values are exactly what the driver returns. */
const raw = (core, type) => core.customType({ dataType: () => type })();

export const POSTGRES_COLUMNS = [
  ...withValue(DOCUMENT, pg.jsonb(), pg.json()),
  ...withValue(7, pg.smallint(), pg.integer(), pg.bigint({ mode: "number" }), pg.serial(), pg.smallserial()),
  ...withValue(BIG, ...[pg.bigint, pg.bigserial, pg.numeric].map((type) => type({ mode: "bigint" }))),
  ...withValue(0.1, pg.real(), pg.doublePrecision(), pg.numeric(), pg.numeric({ mode: "number" })),
  ...withValue(TEXT, pg.text(), pg.varchar(), pg.char({ length: 9 })),
  ...withValue(DATE, pg.timestamp(), pg.timestamp({ withTimezone: true }), pg.date({ mode: "date" })),
  ...withValue("2024-02-29", pg.date(), pg.timestamp({ mode: "string" })),
  ...withValue("12:34:56", pg.time(), pg.time({ withTimezone: true }), pg.interval()),
  ...withValue("192.0.2.0/24", pg.inet(), pg.cidr()),
  ...withValue("02:00:00:00:00:01", pg.macaddr(), pg.macaddr8()),
  ...withValue([1, 2], pg.point(), pg.integer().array()),
  [pg.json(), { half: "\ud800" }],
  [pg.doublePrecision(), Number.NaN],
  [pg.boolean(), true],
  [pg.uuid(), "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"],
  [pg.pgEnum("mood", ["glad"])(), "glad"],
  [pg.point({ mode: "xy" }), { x: 1, y: 2 }],
  [pg.line(), [1, 2, 3]],
  [pg.line({ mode: "abc" }), { a: 1, b: 2, c: 3 }],
  [pg.bit({ dimensions: 3 }), "101"],
  [pg.text().array().array(), [[TEXT]]],
  [pg.timestamp().array(), [DATE]],
  [pg.interval().array(), ["1 day"]],
  [raw(pg, "bytea"), BYTES],
  [raw(pg, "bytea").array(), ["Ada"]],
  [pg.text(), null],
];

export const MYSQL_COLUMNS = [
  ...withValue(7, my.tinyint(), my.smallint(), my.mediumint(), my.int(), my.bigint({ mode: "number" })),
  ...withValue(BIG, my.bigint({ mode: "bigint" }), my.decimal({ precision: 20, mode: "bigint" })),
  ...withValue(1.5, my.real(), my.float(), my.double(), my.decimal(), my.decimal({ mode: "number" })),
  ...withValue(TEXT, my.tinytext(), my.text(), my.mediumtext(), my.longtext()),
  ...withValue("Ada", ...[my.char, my.varchar, my.binary, my.varbinary].map((type) => type({ length: 3 }))),
  ...withValue(DATE, my.date(), my.datetime({ fsp: 3 }), my.timestamp()),
  ...withValue("2024-02-29", ...[my.date, my.datetime, my.timestamp].map((type) => type({ mode: "string" }))),
  ...withValue(BYTES, raw(my, "blob"), raw(my, "bit(24)")),
  [my.serial(), undefined],
  [my.time(), "12:34:56"],
  [my.year(), 2024],
  [my.boolean(), true],
  [my.json(), DOCUMENT],
  [my.mysqlEnum(["glad"]), "glad"],
  [my.text(), null],
];

export const SQLITE_COLUMNS = [
  ...withValue(7, lite.integer(), lite.real(), lite.numeric()),
  ...withValue(7n, lite.numeric({ mode: "number" }), lite.numeric({ mode: "bigint" })),
  ...withValue(DATE, lite.integer({ mode: "timestamp" }), lite.integer({ mode: "timestamp_ms" })),
  ...withValue(DOCUMENT, lite.text({ mode: "json" }), lite.blob({ mode: "json" })),
  ...withValue(BYTES, lite.blob({ mode: "buffer" }), raw(lite, "blob")),
  [lite.blob({ mode: "bigint" }), BIG],
  [lite.integer({ mode: "boolean" }), true],
  [lite.text(), TEXT],
  [lite.text(), null],
];
