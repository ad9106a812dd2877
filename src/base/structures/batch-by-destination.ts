// Groups items by destination into batches of bounded size. For example, a request about many hash slots is
// split into batches for the nodes that store them.

export interface Batch<Item, To> {
  readonly to: To;
  /** The items, in input order. */
  readonly items: readonly Item[];
}

/** Groups items by destination, at most `sizeMax` per batch. Batches are ordered by their first item. */
export function batchesOf<Item, To>(
  items: Iterable<Item>,
  destinationOf: (item: Item) => To,
  sizeMax: number,
): Batch<Item, To>[] {
  const open = new Map<To, Item[]>();
  const batches: { to: To; items: Item[] }[] = [];
  for (const item of items) {
    const to = destinationOf(item);
    const current = open.get(to);
    if (current !== undefined && current.length < sizeMax) {
      current.push(item);
      continue;
    }
    const batch = { to, items: [item] };
    open.set(to, batch.items);
    batches.push(batch);
  }
  return batches;
}
