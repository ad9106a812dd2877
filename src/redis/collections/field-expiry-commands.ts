// The commands on the expiry of hash fields: HEXPIRE, HTTL, HPERSIST and their variants. Reads skip a field
// that has expired, and the hash's next write removes it. The key expires with its last field.

import { NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import { byMembers } from "../../core/collections/selection.ts";
import { setFieldExpiry } from "../../core/write/collection-edits.ts";
import type { Call } from "../command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { type ExpiryUnit, instantOf } from "../protocol/expiry.ts";
import {
  type CollectionCommand,
  type CollectionCommands,
  nativeEdit,
  type ReadCommand,
} from "./collection-command-runner.ts";

/** What the commands answer for each field. */
const RESULT = { absent: -2, persistent: -1, skipped: 0, changed: 1, deleted: 2 } as const;

/** Whether a field's expiry may change. `current` is 0 for a field that never expires. */
const CONDITIONS: ReadonlyMap<string, (current: number, next: number) => boolean> = new Map([
  ["nx", (current: number) => current === 0],
  ["xx", (current: number) => current !== 0],
  ["gt", (current: number, next: number) => current !== 0 && next > current],
  ["lt", (current: number, next: number) => current === 0 || next < current],
]);

/** Parses `FIELDS count field...`, which begins at argument `index`. */
function fieldsAt(call: Call, index: number): readonly Uint8Array[] {
  if (call.option(index) !== "fields") throw new CommandError(SYNTAX_ERROR);
  const fields = call.args.slice(index + 2);
  if (Number(call.integer(index + 1)) === fields.length && fields.length > 0) return fields;
  if (call.spec.isReadOnly) throw new CommandError(SYNTAX_ERROR);
  throw new CommandError("ERR numfields should be greater than 0 and match the provided number of fields");
}

function expiryOf(call: Call, unit: ExpiryUnit, wallMs: number): number {
  const { name } = call.spec;
  if (call.integer(2) < 0n) throw new CommandError(`ERR invalid expire time in '${name}' command`);
  return instantOf(call.word(2), unit, wallMs, name);
}

function expireCommand(unit: ExpiryUnit): CollectionCommand {
  return {
    native(call, wallMs) {
      // An edit has one result, so it serves only one field without a condition.
      if (call.count !== 6 || CONDITIONS.has(call.option(3))) return undefined;
      const [field] = fieldsAt(call, 3);
      const expiresAt = expiryOf(call, unit, wallMs);
      if (expiresAt <= wallMs) return undefined;
      const { edit } = nativeEdit("hash", "expire", [[field!, NO_PAYLOAD]], expiresAt);
      return { edit, reply: (count) => [count === 0 ? RESULT.absent : RESULT.changed] };
    },
    run(call, keys) {
      const allows = CONDITIONS.get(call.option(3));
      const fields = fieldsAt(call, allows === undefined ? 3 : 4);
      const expiresAt = expiryOf(call, unit, keys.wallMs);
      const hash = keys.open(1, "hash");
      const results = fields.map((field) => {
        const rank = hash.rankOf(field);
        if (rank < 0) return RESULT.absent;
        if (allows?.(hash.expiresAt(rank), expiresAt) === false) return RESULT.skipped;
        const isPast = expiresAt <= keys.wallMs;
        if (isPast) hash.removeRanks(rank, rank + 1);
        else setFieldExpiry(hash, rank, expiresAt);
        return isPast ? RESULT.deleted : RESULT.changed;
      });
      if (results.some((result) => result > RESULT.skipped)) keys.save(1, hash);
      return results;
    },
  };
}

const hpersist: CollectionCommand = {
  run(call, keys) {
    const fields = fieldsAt(call, 2);
    const hash = keys.open(1, "hash");
    const results = fields.map((field) => {
      const rank = hash.rankOf(field);
      if (hash.expiresAt(rank) === 0) return rank < 0 ? RESULT.absent : RESULT.persistent;
      setFieldExpiry(hash, rank, 0);
      return RESULT.changed;
    });
    if (results.includes(RESULT.changed)) keys.save(1, hash);
    return results;
  },
};

function ttlCommand(unitMs: 1 | 1000, isRelative: boolean): ReadCommand {
  return {
    kind: "hash",
    query(call) {
      const fields = fieldsAt(call, 2);
      return [
        byMembers(fields),
        ({ found }, wallMs) =>
          fields.map((field) => {
            const rank = found.rankOf(field);
            if (found.expiresAt(rank) === 0) return rank < 0 ? RESULT.absent : RESULT.persistent;
            return Math.ceil((found.expiresAt(rank) - (isRelative ? wallMs : 0)) / unitMs);
          }),
      ];
    },
  };
}

export const FIELD_EXPIRY_COMMANDS: CollectionCommands = {
  hexpire: expireCommand("ex"),
  hpexpire: expireCommand("px"),
  hexpireat: expireCommand("exat"),
  hpexpireat: expireCommand("pxat"),
  hpersist,
  httl: ttlCommand(1000, true),
  hpttl: ttlCommand(1, true),
  hexpiretime: ttlCommand(1000, false),
  hpexpiretime: ttlCommand(1, false),
};
