// The `config` that Drizzle passes with a query that it caches. `drizzle.ts` documents its fields.

export type QueryExpiry = Readonly<Partial<Record<"ex" | "px" | "exat" | "pxat", number>>>;
