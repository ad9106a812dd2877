// The serial orders with which a race is compared. Each is a list of turns. A call takes one turn, or two if
// the manual says that it is not atomic, so every entry and result must still come from the calls themselves.

import {
  applyToModel,
  type Episode,
  operandsOf,
  type PlannedCall,
  usesDatabases,
  WHOLE_CLEAR,
} from "./calls.ts";

export const REMOVAL = /^(clear|invalidateTags|flush)/;

type KeyName = "key" | "other";

export interface Turn {
  /** The call's index in the race. */
  readonly side: number;
  /** The call acts only on this key. */
  readonly only?: KeyName;
  /** The call only reads this key, for its later turn. */
  readonly reads?: KeyName;
  /** The call finds this key as it was in its earlier turn. */
  readonly hasRead?: KeyName;
}

/** The turns of one call, or of all. */
export type Order = readonly Turn[];

/** The ways in which the call may take two turns. */
export function splitsOf(name: string, side: number): Order[] {
  const keys = ["key", "other"] as const;
  if (REMOVAL.test(name) || name.startsWith("mset "))
    return [keys, keys.toReversed()].map((each) => each.map((only) => ({ side, only })));
  // COPY reads one key and then writes the other. A Redis transaction checks a key that it only reads just
  // before its commit.
  if (!name.includes("$other")) return [];
  return keys.map((key) => [
    { side, reads: key },
    { side, hasRead: key },
  ]);
}

/** The ways in which a removal may also take a value that was written after its first turn. */
export function repeatsOf(calls: readonly string[], side: number): Order[] {
  // With numbered databases in use, each request of a `clear()` empties the whole of database 0.
  const isRepeated = calls[side] === WHOLE_CLEAR && usesDatabases(calls);
  // A copy finds its target removed, and keeps the age of its source.
  const isCarried = REMOVAL.test(calls[side]!) && calls.some((name) => /copy|rename/.test(name));
  const firsts: Turn[] = [
    ...(isRepeated ? [{ side }] : []),
    ...(isCarried ? [{ side, only: "other" } as const] : []),
  ];
  return firsts.map((first) => [first, { side }]);
}

/** Yields every interleaving of one way of each call. */
export function* ordersOf(
  ways: readonly (readonly Order[])[],
  chosen: readonly Order[] = [],
): Generator<Order> {
  const next = ways[chosen.length];
  if (next === undefined) yield* interleavings(chosen);
  else for (const way of next) yield* ordersOf(ways, [...chosen, way]);
}

function* interleavings(calls: readonly Order[]): Generator<Order> {
  if (calls.every(({ length }) => length === 0)) yield [];
  for (const [index, [first, ...rest]] of calls.entries())
    if (first !== undefined)
      for (const tail of interleavings(calls.with(index, rest))) yield [first, ...tail];
}

/** Whether a copy or a rename takes its value past a removal, which the product prevents. */
export function evadesRemoval(order: Order, calls: readonly string[]): boolean {
  return order.some(({ side, reads }, written) => {
    if (reads !== undefined || !/copy|rename/.test(calls[side]!)) return false;
    const read = order.findIndex((turn) => turn.side === side);
    const removed = (remover: number, key: KeyName) =>
      order.findLastIndex((turn) => turn.side === remover && (turn.only ?? key) === key);
    return calls.some((name, remover) => {
      const [source, target] = [removed(remover, "key"), removed(remover, "other")];
      // A value that a third call wrote meanwhile is newer than the removal.
      const isFresh = order.slice(0, read).some((turn) => turn.side !== remover);
      return REMOVAL.test(name) && read < source && target !== -1 && target < written && !isFresh;
    });
  });
}

/** The call that carries out the turn; `undefined` if the turn changes nothing. */
export function callOf(turn: Turn, calls: readonly string[], episode: Episode): PlannedCall | undefined {
  const { side, only, reads, hasRead } = turn;
  const [name, operands] = [calls[side]!, operandsOf(episode, side)];
  const copy = `copy${side}:${episode.prefix}`;
  if (reads)
    return { name: "copy $key $other", operands: { ...operands, key: operands[reads], other: copy } };
  if (hasRead) return { name, operands: { ...operands, [hasRead]: copy } };
  if (!only) return { name, operands };
  const key = operands[only];
  if (name === "invalidateTags" && !episode.model.entries.get(key)?.tags.length) return undefined;
  return { name: REMOVAL.test(name) ? "del $key" : "set $key $value", operands: { ...operands, key } };
}

/** Applies the turn to the model. Returns false if the call changes a key that it was only to read. */
export function maybeTakeTurn(turn: Turn, calls: readonly string[], episode: Episode): boolean {
  const call = callOf(turn, calls, episode);
  if (call === undefined) return true;
  const read = () => turn.hasRead && episode.model.entries.get(call.operands[turn.hasRead]);
  const before = read();
  applyToModel(call);
  return read() === before;
}
