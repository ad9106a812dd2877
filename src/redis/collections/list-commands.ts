// The list commands, except those that block.

import type { Collection } from "../../core/collections/collection.ts";
import { NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import { byRanks, ranksBetween, type Selection } from "../../core/collections/selection.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, NOT_AN_INTEGER, SYNTAX_ERROR, wrongArity } from "../protocol/errors.ts";
import { parseInt64 } from "../protocol/numbers.ts";
import { NULL_ARRAY, OK, type Reply } from "../protocol/reply.ts";
import {
  type CollectionCommand,
  type CollectionCommands,
  editing,
  nativeEdit,
  type ReadCommand,
} from "./collection-command-runner.ts";
import {
  allRanks,
  countAt,
  listOf,
  memberAt,
  memberCommand,
  multiPopCommand,
  poppedPart,
  sizeCommand,
} from "./shared-collection-commands.ts";

type End = "left" | "right";

/** A partial LSET stores all elements up to its index again. Further in, a transaction can be cheaper. */
const NEAR_END_MAX = 64;
const ZERO_RANK =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";

function ifPresent(command: CollectionCommand): CollectionCommand {
  return { ifExisting: command, run: (call, keys) => (keys.exists(1) ? command.run(call, keys) : 0) };
}

function pop(list: Collection, end: End, count: number): Reply[] {
  const from = end === "left" ? 0 : Math.max(0, list.size - count);
  const to = Math.min(list.size, from + count);
  const popped = ranksBetween(from, to).map((rank) => memberAt(list, rank));
  list.removeRanks(from, to);
  return end === "left" ? popped : popped.reverse();
}

function popCommand(end: End): CollectionCommand {
  return {
    part: (call) => poppedPart(call, "list", end === "right"),
    run(call, keys) {
      if (call.count > 3) throw new CommandError(wrongArity(call.spec.name).text);
      const count = call.count === 3 ? countAt(call, 2) : undefined;
      const list = keys.open(1, "list");
      if (list.size === 0) return count === undefined ? null : NULL_ARRAY;
      const popped = pop(list, end, count ?? 1);
      if (popped.length > 0) keys.save(1, list);
      return count === undefined ? popped[0]! : popped;
    },
  };
}

function endAt(call: Call, index: number): End {
  const word = call.option(index);
  if (word !== "left" && word !== "right") throw new CommandError(SYNTAX_ERROR);
  return word;
}

/** The ends of LMOVE, and of RPOPLPUSH, which names none. */
function endsOf(call: Call): readonly [from: End, to: End] {
  return call.count === 3 ? ["right", "left"] : [endAt(call, 3), endAt(call, 4)];
}

const lmove: CollectionCommand = {
  part(call, _wallMs, key) {
    const end = endsOf(call)[key === call.key(1) ? 0 : 1];
    return call.key(1) === call.key(2)
      ? undefined
      : { kind: "list", selection: byRanks(0, 0, end === "right") };
  },
  run(call, keys) {
    const [from, to] = endsOf(call);
    const source = keys.open(1, "list");
    if (source.size === 0) return null;
    const target = keys.open(2, "list");
    const member = source.member(from === "left" ? 0 : source.size - 1);
    const [popped] = pop(source, from, 1);
    target.insert(to === "left" ? 0 : target.size, member, NO_PAYLOAD);
    keys.save(2, target);
    keys.save(1, source);
    return popped!;
  },
};

function rangeOf(call: Call): Selection {
  return byRanks(Number(call.integer(2)), Number(call.integer(3)));
}

const lindex: ReadCommand = {
  kind: "list",
  query(call) {
    const index = parseInt64(call.word(2));
    return [
      byRanks(Number(index ?? 0), Number(index ?? 0)),
      ({ found, size }) => {
        if (size > 0 && index === undefined) throw new CommandError(NOT_AN_INTEGER);
        return found.size === 0 ? null : memberAt(found, 0);
      },
    ];
  },
};

const lset: CollectionCommand = {
  part(call) {
    const index = parseInt64(call.word(2));
    if (index === undefined || Math.abs(Number(index)) > NEAR_END_MAX) return undefined;
    return { kind: "list", selection: byRanks(0, Number(index < 0 ? -1n - index : index), index < 0) };
  },
  run(call, keys) {
    const list = keys.open(1, "list");
    if (list.size === 0) throw new CommandError("ERR no such key");
    const index = Number(call.integer(2));
    if (index < -list.size || index >= list.size) throw new CommandError("ERR index out of range");
    list.replace(index < 0 ? list.size + index : index, call.args[3]!, NO_PAYLOAD);
    keys.save(1, list);
    return OK;
  },
};

const linsert: CollectionCommand = {
  run(call, keys) {
    const side = ["before", "after"].indexOf(call.option(2));
    if (side < 0) throw new CommandError(SYNTAX_ERROR);
    const list = keys.open(1, "list");
    const rank = list.rankOf(call.args[3]!);
    if (rank < 0) return list.size === 0 ? 0 : -1;
    list.insert(rank + side, call.args[4]!, NO_PAYLOAD);
    keys.save(1, list);
    return list.size;
  },
};

function ranksOf(list: Collection, member: Uint8Array): number[] {
  return allRanks(list).filter((rank) => list.hasAt(rank, member));
}

const lrem: CollectionCommand = {
  run(call, keys) {
    const count = Number(call.integer(2));
    const list = keys.open(1, "list");
    const matches = ranksOf(list, call.args[3]!);
    const ranks = count > 0 ? matches.slice(0, count) : matches.slice(count);
    for (const rank of ranks.reverse()) list.removeRanks(rank, rank + 1);
    if (ranks.length > 0) keys.save(1, list);
    return ranks.length;
  },
};

const lpos: ReadCommand = {
  kind: "list",
  query(call) {
    const { rank = 1, count, maxlen = 0 } = positionOptions(call);
    return [
      byRanks(0, maxlen - 1, rank < 0),
      ({ found, size }) => {
        const ranks = ranksOf(found, call.args[2]!);
        const ordered = rank > 0 ? ranks : ranks.reverse().map((each) => size - found.size + each);
        const matches = ordered.slice(Math.abs(rank) - 1);
        return count === undefined ? (matches[0] ?? null) : matches.slice(0, count || undefined);
      },
    ];
  },
};

type PositionOptions = Partial<Record<"rank" | "count" | "maxlen", number>>;

function positionOptions(call: Call): PositionOptions {
  const options: PositionOptions = {};
  for (let index = 3; index < call.count; index += 2) {
    const word = call.option(index);
    if (word !== "rank" && word !== "count" && word !== "maxlen") throw new CommandError(SYNTAX_ERROR);
    const value = Number(
      word === "rank" ? call.integer(index + 1) : (parseInt64(call.word(index + 1)) ?? -1),
    );
    if (word === "rank" && value === 0) throw new CommandError(ZERO_RANK);
    if (word !== "rank" && value < 0) throw new CommandError(`ERR ${word.toUpperCase()} can't be negative`);
    options[word] = value;
  }
  return options;
}

export const LIST_COMMANDS: CollectionCommands = {
  ...{ lindex, lset, linsert, lrem, lpos, lmove, rpoplpush: lmove },
  lpush: memberCommand("list", "pushFirst"),
  rpush: memberCommand("list", "pushLast"),
  lpushx: ifPresent(memberCommand("list", "pushFirst")),
  rpushx: ifPresent(memberCommand("list", "pushLast")),
  lpop: popCommand("left"),
  rpop: popCommand("right"),
  lmpop: multiPopCommand("list", ["left", "right"], pop),
  llen: sizeCommand("list"),
  lrange: {
    kind: "list",
    query: (call) => [rangeOf(call), ({ found }) => listOf(found, allRanks(found), false)],
  },
  ltrim: editing("list", (call) => ({ ...nativeEdit("list", "keepRange", rangeOf(call)), reply: () => OK })),
};
