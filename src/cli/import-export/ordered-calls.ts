// Runs many calls at once and hands their results on in the order of the items: a sliding window. The order
// tells an import exactly which lines are done, and lets an export write from one place.

/** Calls in flight or waiting to be handed on. At the bound the next item is not read. */
const CALLS_MAX = 256;
/** Bytes that these calls may hold together; a single larger one runs alone. */
const BYTES_MAX = 32 * 1024 * 1024;

/** The call to make for each item. */
export interface OrderedCalls<Item, Result> {
  call(item: Item): Promise<Result>;
  /** Roughly the memory that the item's call will hold. */
  bytesOf(item: Item): number;
}

interface Pending<Result> {
  readonly result: Promise<Result>;
  readonly bytes: number;
  isSettled: boolean;
}

/** Yields each call's result. Throws the first failure in the items' order, after the results before it. */
export async function* inOrder<Item, Result>(
  items: AsyncIterable<Item>,
  { call, bytesOf }: OrderedCalls<Item, Result>,
): AsyncGenerator<Result> {
  const window: Pending<Result>[] = [];
  let bytes = 0;
  for await (const item of items) {
    const pending: Pending<Result> = { bytes: bytesOf(item), result: call(item), isSettled: false };
    const settle = (): void => {
      pending.isSettled = true;
    };
    pending.result.then(settle, settle);
    window.push(pending);
    bytes += pending.bytes;
    while (window[0]?.isSettled === true || window.length >= CALLS_MAX || bytes >= BYTES_MAX) {
      const first = window.shift()!; // Each condition implies a call in the window.
      bytes -= first.bytes;
      yield await first.result;
    }
  }
  for (const { result } of window) yield await result;
}
