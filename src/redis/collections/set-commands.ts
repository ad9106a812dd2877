// The set commands, except unions, intersections and differences (`set-operation-commands.ts`).

import { NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import { sampleRanks } from "../../core/collections/selection.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { SetReply } from "../protocol/reply.ts";
import type { CollectionCommand, CollectionCommands } from "./collection-command-runner.ts";
import {
  allRanks,
  atRandom,
  countAt,
  lookUpAll,
  memberAt,
  memberCommand,
  namedPart,
  popCountOf,
  randomCommand,
  readingAll,
  readingMembers,
  scanCommand,
  sizeCommand,
} from "./shared-collection-commands.ts";

const spop: CollectionCommand = {
  part: (call) => ({ kind: "set", selection: atRandom(popCountOf(call) ?? 0) }),
  run(call, keys) {
    if (call.count > 3) throw new CommandError(SYNTAX_ERROR);
    const count = call.count === 3 ? countAt(call, 2) : undefined;
    const set = keys.open(1, "set");
    if (set.size === 0 || count === 0) return count === undefined ? null : new SetReply([]);
    const ranks = sampleRanks(set.size, atRandom(count ?? 1));
    const members = ranks.map((rank) => memberAt(set, rank));
    // Remove from the highest index down, so that a removal does not shift the members still to be removed.
    for (const rank of ranks.sort((a, b) => b - a)) set.removeRanks(rank, rank + 1);
    keys.save(1, set);
    return count === undefined ? members[0]! : new SetReply(members);
  },
};

const smove: CollectionCommand = {
  part: ({ args }) => namedPart("set", [args[3]!]),
  run(call, keys) {
    const member = call.args[3]!;
    const source = keys.open(1, "set");
    if (!keys.exists(1)) return 0;
    const target = keys.open(2, "set");
    if (source === target) return Number(source.rankOf(member) >= 0);
    if (!source.remove(member)) return 0;
    if (target.put(member, NO_PAYLOAD)) keys.save(2, target);
    keys.save(1, source);
    return 1;
  },
};

export const SET_COMMANDS: CollectionCommands = {
  ...{ spop, smove },
  sadd: memberCommand("set", "put"),
  srem: memberCommand("set", "remove"),
  scard: sizeCommand("set"),
  sismember: readingMembers("set", (set, call) => Number(set.rankOf(call.args[2]!) >= 0)),
  smismember: readingMembers("set", (set, call) => lookUpAll(set, call, (rank) => Number(rank >= 0))),
  smembers: readingAll("set", (set) => new SetReply(allRanks(set).map((rank) => memberAt(set, rank)))),
  srandmember: randomCommand("set"),
  sscan: scanCommand("set"),
};
