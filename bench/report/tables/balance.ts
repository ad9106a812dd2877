// How evenly the ring spreads copies. This is computed, so one round is enough.

import { machines, zones } from "../../placement/layouts.ts";
import type { Table } from "../table.ts";

export function measure(): Table {
  const head = ["layout", "fullest node over its share", "copies moved by a join over those needed"];
  const rows = [
    ...[10, 100].map((count) => machines(`${count} machines`, Array<number>(count).fill(1))),
    ...[3, 33, 100].map((size) => zones([size, size, size])),
  ];
  return { head, rows: rows.map((row) => row.slice(0, head.length)) };
}
