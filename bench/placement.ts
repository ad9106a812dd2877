// How evenly are copies spread with zones and weights, and how many does a join move?
//
// `fullest` is the most copies on a member over its share by weight. `moved` is the copies that change hands
// when one node joins, over those that the new node gets. Both are ideally 1, and neither depends on the
// machine. Run with `npm run bench -- placement`.

import { renderTable } from "../src/base/text/text-table.ts";
import { machines, zones } from "./placement/layouts.ts";

const rows = [
  ...[4, 10, 30, 100].map((count) => machines(`${count} machines`, Array<number>(count).fill(1))),
  machines("6 machines, one of weight 2", [2, 1, 1, 1, 1, 1]),
  ...[3, 10, 33, 100].map((size) => zones([size, size, size])),
  ...[
    [3, 3, 3, 1],
    [3, 2, 1],
    [3, 3, 1],
    [5, 1],
  ].map(zones),
];
const columns = ["layout", "fullest", "moved", "tolerates"].map((title) => ({ title }));
console.log(renderTable(columns, rows).join("\n"));
