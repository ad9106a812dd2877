// Stands in for a database. Each shop has the products 1 to 100, all at one price.

import { setTimeout as sleep } from "node:timers/promises";

const SHOPS_BY_KEY = new Map([
  ["Bearer key-1", "shop-1"],
  ["Bearer key-12", "shop-12"],
]);
const prices = new Map([...SHOPS_BY_KEY.values()].map((shop) => [shop, 10]));
let queries = 0;

export const shopOf = (authorization) => SHOPS_BY_KEY.get(authorization);

/** Returns a Map of the products that exist. Each names the query that read it. */
export async function selectProducts(shop, ids) {
  const common = { shop, price: prices.get(shop), query: ++queries };
  await sleep(20);
  return new Map(ids.filter((id) => id >= 1 && id <= 100).map((id) => [id, { id, ...common }]));
}

export async function raisePrices(shop) {
  prices.set(shop, prices.get(shop) + 1);
}
