// A page that one server renders and all servers serve, until the tag "prices" is revalidated.

import { cacheLife, cacheTag } from "next/cache";

/** Stands for a slow database query. */
async function loadPrices() {
  "use cache";
  cacheTag("prices");
  cacheLife("hours");
  return { loadedAt: new Date().toISOString() };
}

export default async function Page() {
  const { loadedAt } = await loadPrices();
  return (
    <p>
      Prices as of <time>{loadedAt}</time>
    </p>
  );
}
