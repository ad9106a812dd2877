// Judges a race: the results, both reads and the final entries must fit one serial order of the two calls.
// Every departure that the manual allows has a name, so that its uses are counted.

import type { CallRecord, Race, Run, SerialRun, State } from "./race.ts";

/** The calls that act on each key by itself. */
const PER_KEY = /^(clear|invalidateTags|flush|mset )/;
/** Calls that read first and then store on condition, so that another write makes them do nothing. */
const YIELDING = /ifVersion|getOrSet/;

/** Deliveries take a tenth of a millisecond, and the pauses after a conflict a few. */
const CALL_MS_MAX = 250;

export type Verdict = { readonly fault: string } | { readonly excuse: string | undefined };

/** @param serial Both serial orders. */
export function judge(race: Race, run: Run, serial: readonly SerialRun[]): Verdict {
  const { calls, final } = run;
  if (calls.length === 0) return { fault: "a call hangs" };
  const failed = calls.findIndex(({ result }) => result.isFailure);
  const excuse = failed === -1 ? undefined : failureExcuse(race, failed);
  if (failed !== -1 && excuse === undefined) return { fault: "a call fails" };
  if (race.event === undefined && calls.some(({ tookMs }) => tookMs > CALL_MS_MAX))
    return { fault: "a call waits for a timeout" };
  const isOptional = (side: number) => calls[side]!.result.isFailure || YIELDING.test(race.calls[side]!);
  const orders = serial.flatMap((order) => [order, ...shortened(order, isOptional)]);
  const timely = orders.filter(
    (order) => hasResults(order, race, calls) && isInRealTimeOrder(order, race, calls),
  );
  const fitting = timely.filter(({ states }) => String(states.at(-1)) === String(final));
  if (fitting.some((order) => hasReads(order, race, calls))) return { excuse };
  if (race.write === "async" && race.event?.kind === "crash r1")
    return { excuse: "async writes in a failover" };
  if (race.replicas === 1 && race.event?.kind === "crash r1") return { excuse: "the only copy is lost" };
  if (fitting.length > 0) return { fault: "stale read" };
  if (isSplit(race, final, orders)) return { excuse: "not atomic across keys" };
  const isCutShort = calls.some(({ result }, side) => result.isFailure && PER_KEY.test(race.calls[side]!));
  if (isCutShort && [0, 1].every((key) => timely.some(({ states }) => states.at(-1)![key] === final[key])))
    return { excuse: "a failed call has changed some of its keys" };
  if (isWriteSkew(race, final, serial)) return { excuse: "a key that a Redis transaction only reads" };
  return { fault: "no serial order" };
}

function failureExcuse({ event, calls, write, at }: Race, side: number): string | undefined {
  if (event?.kind.startsWith("crash") === true) {
    const node = at[side] === "replica" ? `r${2 + side}` : at[side];
    if (event.kind === `crash ${node}`) return "the caller's node has crashed";
    return write === "all" ? "write all with a replica down" : "contended writes in a crash";
  }
  if (event !== undefined && calls.every((name) => name.startsWith("flush")))
    return "two clears in a ring change";
  return calls.some((name) => name.startsWith("flush")) && calls.some(hasTwoKeys)
    ? "a transaction beside a clear"
    : undefined;
}

function hasTwoKeys(name: string): boolean {
  return /\$other|transaction|move/.test(name);
}

/** The beginnings of the order that leave out only optional calls. */
function shortened(
  { sides, results, states }: SerialRun,
  isOptional: (side: number) => boolean,
): SerialRun[] {
  return [0, 1]
    .filter((length) => sides.slice(length).every(isOptional))
    .map((length) => ({ sides: sides.slice(0, length), results, states: states.slice(0, length + 1) }));
}

function hasResults({ sides, results }: SerialRun, race: Race, calls: readonly CallRecord[]): boolean {
  return calls.every(({ result: { text, isFailure } }, side) => {
    // A load returns its own value also if another write has won.
    if (isFailure || race.calls[side] === "getOrSet") return true;
    return text === (sides.includes(side) ? results[side] : "false");
  });
}

function isInRealTimeOrder({ sides }: SerialRun, race: Race, calls: readonly CallRecord[]): boolean {
  const [first, second] = sides;
  if (first === undefined || second === undefined || !isAwaited(race, calls, second)) return true;
  return calls[second]!.returnedStep > calls[first]!.beganStep;
}

/** Whether the call has taken effect when it returns. */
function isAwaited(race: Race, calls: readonly CallRecord[], side: number): boolean {
  return !calls[side]!.result.isFailure && race.calls[side] !== "getOrSet";
}

/** A read must see the writes that have returned, and may see those in flight. */
function hasReads({ sides, states }: SerialRun, race: Race, calls: readonly CallRecord[]): boolean {
  return calls.every(({ seen, returnedStep }) => {
    const isRequired = (side: number, index: number) =>
      isAwaited(race, calls, side) &&
      calls[side]!.returnedStep <= returnedStep &&
      states[index]![0] !== states[index + 1]![0];
    return states.slice(sides.findLastIndex(isRequired) + 1).some(([entry]) => entry === seen);
  });
}

/** Whether a call that is not atomic explains the entries, each of which fits an order of its own. */
function isSplit({ calls }: Race, final: State, orders: readonly SerialRun[]): boolean {
  const isPerKey = calls.some((name) => PER_KEY.test(name));
  // COPY reads one key and then writes the other, which may have changed meanwhile.
  const isCopy = calls.some((name) => name.startsWith("copy"));
  const areBothOnTwo = calls.every((name) => hasTwoKeys(name) || PER_KEY.test(name));
  if (!areBothOnTwo || !(isPerKey || isCopy)) return false;
  const isRemoval = calls.some((name) => /^(clear|invalidateTags|flush)/.test(name));
  // A removal may pass a key before the other call writes it. But a copied value keeps its age.
  const isCarried = calls.some((name) => /copy|rename/.test(name));
  const mayBePassed = isRemoval && !isCarried;
  const fits = (key: number) =>
    orders.some(({ states }) =>
      states.slice(mayBePassed ? 1 : -1).some((state) => state[key] === final[key]),
    );
  // Even an atomic copy or rename can fall between the two writes of an MSET.
  return fits(0) && ((isCarried && !isRemoval) || fits(1));
}

/** Whether a Redis transaction and another have each changed one key, from the first value of the other. */
function isWriteSkew({ calls }: Race, final: State, serial: readonly SerialRun[]): boolean {
  const changesOnly = (key: number) =>
    serial.some(
      ({ states: [first, next] }) => next![key] === final[key] && next![1 - key] === first![1 - key],
    );
  const hasCommand = calls.some((name) => name.includes("$other"));
  return hasCommand && calls.every(hasTwoKeys) && changesOnly(0) && changesOnly(1);
}
