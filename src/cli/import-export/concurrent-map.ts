// Runs calls concurrently in a sliding window, and yields their results in input order. The order tells an
// import exactly which lines are done, and lets an export use a single writer.

/** Timeout for reading or writing one entry. It is long because the call may queue behind large values. */
export const CALL_MS_MAX = 30_000;
/** Limit on calls that are in flight or not yet yielded. At the limit, no further input is read. */
const CALLS_MAX = 256;
/** Limit on the total memory of the calls in flight. A single call that is larger than this runs alone. */
const BYTES_MAX = 32 * 1024 * 1024;

export interface OrderedCalls<Item, Result> {
  call(item: Item): Promise<Result>;
  /** Estimates how many bytes of memory `call(item)` will hold. */
  bytesOf(item: Item): number;
}

interface Pending<Result> {
  readonly result: Promise<Result>;
  readonly bytes: number;
  isSettled: boolean;
}

/** Yields each call's result in input order. If a call fails, throws after yielding the earlier results. */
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
