// The workloads of the `app` benchmark, one per row of its result table, and the values that they store.

import { generateDocuments } from "../../lib/documents.ts";

export type Operation = "get" | "set" | "increment";

export interface Workload {
  readonly operation: Operation;
  /** With `documents`, the sets take turns with several kinds of JSON documents. */
  readonly value: keyof typeof VALUES | "documents";
  readonly callers: number;
  /** Calls a second, started on a schedule. @default each caller makes its calls back to back */
  readonly rate?: number;
}

export interface Row {
  /** The name that selects this row with the `--only` flag. */
  readonly name: string;
  readonly title: string;
  readonly workload: Workload;
  /** Whether Ringhold's client is connected with the value-encoding option `records`. */
  readonly useRecords?: true;
}

function product(id: number): object {
  return {
    id,
    sku: `SKU-${id}-0042`,
    title: `A product with the number ${id}`,
    price: 19.99 + id,
    inStock: id % 2 === 0,
    tags: ["new", "sale"],
    seller: { id: 7, name: "Shop", rating: 4.5 },
  };
}

export const VALUES = {
  session: {
    cookie: { originalMaxAge: 86_400_000, expires: "2027-01-01T00:00:00.000Z", httpOnly: true, path: "/" },
    user: product(1),
  },
  rows: Array.from({ length: 300 }, (_, id) => product(id)),
  page: '<div class="row"><a href="/p/1">Größe</a></div>'.repeat(2_100),
} as const;

export function valuesOf({ value }: Workload): readonly unknown[] {
  return value === "documents" ? Object.values(generateDocuments()) : [VALUES[value]];
}

function workload(operation: Operation, value: Workload["value"], callers = 8): Workload {
  return { operation, value, callers };
}

export const ROWS: readonly Row[] = [
  { name: "get-1", title: "get, 272 B object, one caller", workload: workload("get", "session", 1) },
  { name: "get-8", title: "get, 272 B object, 8 callers", workload: workload("get", "session") },
  { name: "set-8", title: "set, 272 B object, 8 callers", workload: workload("set", "session") },
  {
    name: "increment-8",
    title: "increment, 5,000 keys, 8 callers",
    workload: workload("increment", "session"),
  },
  { name: "get-rows", title: "get, 300 rows (50 kB), 8 callers", workload: workload("get", "rows") },
  {
    name: "get-records",
    title: "get, 300 rows, `records`",
    workload: workload("get", "rows"),
    useRecords: true,
  },
  { name: "set-rows", title: "set, 300 rows, 8 callers", workload: workload("set", "rows") },
  { name: "get-documents", title: "get, JSON documents, 8 callers", workload: workload("get", "documents") },
  { name: "set-documents", title: "set, JSON documents, 8 callers", workload: workload("set", "documents") },
  { name: "set-page", title: "set, 103 kB of text, 8 callers", workload: workload("set", "page") },
  ...(["get", "set", "increment"] as const).map((operation) => ({
    name: `${operation}-paced`,
    title: `${operation}, 200 calls a second`,
    workload: { ...workload(operation, "session", 1), rate: 200 },
  })),
];
