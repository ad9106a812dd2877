// Judges a race: the results, the callers' reads and the final entries must fit one serial order of the
// calls. Every departure that the manual allows has a name, so that its uses are counted.

import { isCommand, READS, WATCHED_DELETE } from "./calls.ts";
import { roleOf } from "./cluster.ts";
import { type CallRecord, callerOf, modelStatesOf, type Race, type Run, type State } from "./race.ts";
import { evadesRemoval, type Order, ordersOf, REMOVAL, repeatsOf, splitsOf } from "./serial-orders.ts";

/** Deliveries take a tenth of a millisecond, and the pauses after a conflict a few. */
const CALL_MS_MAX = 250;

export type Verdict = { readonly fault: string } | { readonly excuse: string | undefined };

/** @param resultsOf Returns what each call returns in a serial order, by side. */
export async function judge(
  race: Race,
  run: Run,
  resultsOf: (order: Order) => Promise<readonly string[]>,
): Promise<Verdict> {
  const { calls, final } = run;
  if (calls.length === 0) return { fault: "a call hangs" };
  const excuses = calls.flatMap(({ result }, side) =>
    result.isFailure ? [failureExcuse(race, run, side)] : [],
  );
  if (excuses.includes(undefined)) return { fault: "a call fails" };
  if (race.event === undefined && calls.some(({ tookMs }) => tookMs > CALL_MS_MAX))
    return { fault: "a call waits for a timeout" };

  let fault = "no serial order";
  for (const maySplit of [false, true]) {
    for (const order of ordersOf(calls.map((_, side) => waysOf(race, run, side, maySplit)))) {
      if (evadesRemoval(order, race.calls)) continue;
      const states = modelStatesOf(race, order);
      if (states === undefined || String(states.at(-1)) !== String(final)) continue;
      if (!isInRealTimeOrder(order, states, race, calls)) continue;
      if (!hasResults(order, await resultsOf(order), race, calls)) continue;
      if (hasReads(order, states, race, calls))
        return { excuse: maySplit ? "not atomic across keys" : excuses[0] };
      fault = "stale read";
    }
  }
  return isAsyncFailover(race, run) ? { excuse: "async writes lost or repeated in a failover" } : { fault };
}

function failureExcuse(race: Race, run: Run, side: number): string | undefined {
  const { event, calls, write, at, kind } = race;
  const mayBeApplied = run.calls[side]!.result.mayBeApplied;
  if (event?.kind.startsWith("crash") === true) {
    const hasOneNode = isCommand(kind, calls[side]!) || at[side] !== "r1";
    const node = roleOf(at[side]!, callerOf(race, side), race.replicas);
    if (hasOneNode && event.kind === `crash ${node}`) return "the caller's only node has crashed";
    if (write === "all" && !(calls[side]! in READS)) return "write all with a replica down";
  }
  // Of four or more replicas, a new one rarely has the key's history.
  if (event !== undefined && (event.kind.startsWith("crash") || race.replicas >= 4)) {
    const isRival = (other: CallRecord, index: number) =>
      index !== side && !(calls[index]! in READS) && other.returnedStep > run.calls[side]!.beganStep;
    if (mayBeApplied && run.calls.some(isRival)) return "unknown outcome of contended writes";
  }
  if (!mayBeApplied) return undefined;
  const isBesideClear = calls.some((name, other) => other !== side && name.startsWith("flush"));
  // To a new replica, an earlier clear with a version from the future looks like a concurrent one.
  if (
    event !== undefined &&
    calls[side]!.startsWith("flush") &&
    (isBesideClear || race.clock === "future clear")
  )
    return "two clears in a ring change";
  return isBesideClear && /\$other|transaction|move/.test(calls[side]!)
    ? "a transaction beside a clear"
    : undefined;
}

/** The turns that the call may have taken. */
function waysOf(race: Race, { calls }: Run, side: number, maySplit: boolean): Order[] {
  const [name, { result }] = [race.calls[side]!, calls[side]!];
  const splits = maySplit ? splitsOf(name, side) : [];
  const whole = [[{ side }], ...splits, ...(maySplit ? repeatsOf(race.calls, side) : [])];
  // The client repeats a failed removal, which then also takes what was written in its first 100 ms.
  const repeated = REMOVAL.test(name) && !isCommand(race.kind, name) ? [[{ side }, { side }]] : [];
  if (result.isFailure)
    return [
      [],
      ...(result.mayBeApplied ? [...whole, ...repeated] : []),
      ...splits.map((way) => way.slice(0, 1)),
    ];
  // These read first and then store on condition, so that another write makes them do nothing.
  const hasYielded =
    name.startsWith("getOrSet") ||
    (name.includes("ifVersion") && result.text === "false") ||
    (name === WATCHED_DELETE && result.text.endsWith("*-1"));
  return hasYielded ? [[], ...whole] : whole;
}

function hasResults(
  order: Order,
  results: readonly string[],
  race: Race,
  calls: readonly CallRecord[],
): boolean {
  return order.every(({ side, only }) => {
    // A load returns its own value also if another write has won.
    return only !== undefined || !isAwaited(race, calls, side) || calls[side]!.result.text === results[side];
  });
}

function isInRealTimeOrder(
  order: Order,
  states: readonly State[],
  race: Race,
  calls: readonly CallRecord[],
): boolean {
  const changes = (index: number, key: 0 | 1) => states[index]![key] !== states[index + 1]![key];
  return order.every(({ side: first }, index) => {
    const name = race.calls[first]!;
    // A quorum may lack an acknowledged `async` write.
    if (race.write === "async" && name in READS) return true;
    // A command that writes nothing is a default read, and may miss a write in flight that another has seen.
    const isRead = isCommand(race.kind, name) && !changes(index, 0) && !changes(index, 1);
    const isOver = (side: number) =>
      isAwaited(race, calls, side) && calls[side]!.returnedStep <= calls[first]!.beganStep;
    return !order.some(
      ({ side }, at) => at > index && side !== first && isOver(side) && (!isRead || changes(at, 0)),
    );
  });
}

/** Whether the call has taken effect when it returns. */
function isAwaited(race: Race, calls: readonly CallRecord[], side: number): boolean {
  return !calls[side]!.result.isFailure && !race.calls[side]!.startsWith("getOrSet");
}

/** A read must see the writes that have returned, and may see those in flight. */
function hasReads(order: Order, states: readonly State[], race: Race, calls: readonly CallRecord[]): boolean {
  return calls.every(({ seen, returnedStep }, reader) => {
    if (seen.startsWith("ERR_")) return mayReadFail(race, calls, reader);
    const required = order.findLastIndex(
      ({ side }, index) =>
        isAwaited(race, calls, side) &&
        calls[side]!.returnedStep <= returnedStep &&
        states[index]![0] !== states[index + 1]![0],
    );
    // During an invalidation, a default read may miss a tagged value that a write is just replacing.
    const isInvalidating = race.calls.some(
      (name, side) => name === "invalidateTags" && calls[side]!.returnedStep > returnedStep,
    );
    const fits = ([entry]: State) =>
      entry === seen || (isInvalidating && seen === "none" && entry.endsWith("tagged"));
    return states.slice(required + 1).some(fits);
  });
}

/**
 * Whether the read had to wait for a write of its client that cannot succeed: a removal, which the client
 * repeats, or the third call, which the caller makes just before it reads.
 */
function mayReadFail(race: Race, calls: readonly CallRecord[], reader: number): boolean {
  return race.calls.some((name, side) => {
    const isOfClient = callerOf(race, side) === callerOf(race, reader) && race.at[side] === "r1";
    if (!isOfClient || isCommand(race.kind, name) || !calls[side]!.result.isFailure) return false;
    return REMOVAL.test(name) || name.startsWith("delete") || (side > reader && !(name in READS));
  });
}

/**
 * Whether lost or repeated writes explain every entry that was seen. That can befall only a call that began
 * before the crash, and never a removal, which waits for a quorum.
 */
function isAsyncFailover(race: Race, run: Run): boolean {
  const { write, event } = race;
  if (write !== "async" || event?.kind !== "crash r1") return false;
  const ways = run.calls.map(({ beganStep }, side) => {
    const isAtRisk = beganStep <= event.step && !REMOVAL.test(race.calls[side]!);
    const halves = splitsOf(race.calls[side]!, side).map((way) => way.slice(0, 1));
    return [...waysOf(race, run, side, true), ...(isAtRisk ? [[], [{ side }, { side }], ...halves] : [])];
  });
  const histories = [...ordersOf(ways)].map((order) => modelStatesOf(race, order) ?? []);
  const entries = new Set(histories.flat().map(([entry]) => entry));
  return (
    histories.some((states) => String(states.at(-1)) === String(run.final)) &&
    run.calls.every(({ seen }) => entries.has(seen))
  );
}
