// The commands on the expiry of hash fields: HSETEX, HEXPIRE, HTTL, HPERSIST and variants. Reads skip a
// field that has expired, and the hash's next write removes it. The key expires with its last field.

import { Collection } from "../../core/collections/collection.ts";
import { fieldPayload, NO_PAYLOAD } from "../../core/collections/collection-format.ts";
import { byMembers } from "../../core/collections/selection.ts";
import { setFieldExpiry } from "../../core/write/collection-edits.ts";
import type { Call } from "../calls/command-call.ts";
import { CommandError, SYNTAX_ERROR } from "../protocol/errors.ts";
import { type ExpiryUnit, expiryUnit, instantOf } from "../protocol/expiry.ts";
import { formatOf } from "../protocol/values.ts";
import {
  type CollectionCommand,
  type CollectionCommands,
  nativeEdit,
  type ReadCommand,
} from "./collection-command-runner.ts";
import { namedPart } from "./shared-collection-commands.ts";

/** What the commands answer for each field. */
const RESULT = { absent: -2, persistent: -1, skipped: 0, changed: 1, deleted: 2 } as const;

/** Whether a field's expiry may change. `current` is 0 for a field that never expires. */
const CONDITIONS: ReadonlyMap<string, (current: number, next: number) => boolean> = new Map([
  ["nx", (current: number) => current === 0],
  ["xx", (current: number) => current !== 0],
  ["gt", (current: number, next: number) => current !== 0 && next > current],
  ["lt", (current: number, next: number) => current === 0 || next < current],
]);

/** The options of HSETEX. Those of one group exclude each other. */
const SET_OPTIONS = [
  ["nx", "xx"],
  ["fnx", "fxx"],
  ["ex", "px", "exat", "pxat", "keepttl"],
];

const WRONG_COUNT = "ERR numfields should be greater than 0 and match the provided number of fields";

/** Parses `FIELDS count field...`, which begins at argument `index`. */
function fieldsAt(call: Call, index: number): readonly Uint8Array[] {
  if (call.option(index) !== "fields") throw new CommandError(SYNTAX_ERROR);
  const fields = call.args.slice(index + 2);
  if (Number(call.integer(index + 1)) === fields.length && fields.length > 0) return fields;
  if (call.spec.isReadOnly) throw new CommandError(SYNTAX_ERROR);
  throw new CommandError(WRONG_COUNT);
}

function expiryOf(
  call: Call,
  unit: ExpiryUnit,
  { wallMs, index = 2 }: { wallMs: number; index?: number },
): number {
  const { name } = call.spec;
  if (call.integer(index) < 0n) throw new CommandError(`ERR invalid expire time in '${name}' command`);
  return instantOf(call.word(index), unit, wallMs, name);
}

function expireCommand(unit: ExpiryUnit): CollectionCommand {
  return {
    part: (call) => namedPart("hash", fieldsAt(call, CONDITIONS.has(call.option(3)) ? 4 : 3)),
    native(call, wallMs) {
      // An edit has one result, so it serves only one field without a condition.
      if (call.count !== 6 || CONDITIONS.has(call.option(3))) return undefined;
      const [field] = fieldsAt(call, 3);
      const expiresAt = expiryOf(call, unit, { wallMs });
      if (expiresAt <= wallMs) return undefined;
      const { edit } = nativeEdit("hash", "expire", [[field!, NO_PAYLOAD]], expiresAt);
      return { edit, reply: (count) => [count === 0 ? RESULT.absent : RESULT.changed] };
    },
    run(call, keys) {
      const allows = CONDITIONS.get(call.option(3));
      const fields = fieldsAt(call, allows === undefined ? 3 : 4);
      const expiresAt = expiryOf(call, unit, keys);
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

interface FieldsToSet {
  /** The options other than an expiry time. */
  readonly flags: readonly string[];
  readonly expiresAt: number | undefined;
  readonly pairs: readonly (readonly [field: Uint8Array, value: Uint8Array])[];
}

function parseHsetex(call: Call, wallMs: number): FieldsToSet {
  let end = 2;
  while (end < call.count - 1 && call.option(end) !== "fields") end++;
  if (end === call.count - 1) throw new CommandError(WRONG_COUNT);
  const given: string[] = [];
  let expiresAt: number | undefined;
  for (let index = 2; index < end; index++) {
    const option = call.option(index);
    const group = SET_OPTIONS.find((options) => options.includes(option));
    if (group === undefined || given.some((other) => other !== option && group.includes(other)))
      throw new CommandError(SYNTAX_ERROR);
    if (!given.includes(option)) given.push(option);
    const unit = expiryUnit(option);
    if (unit !== undefined) expiresAt = expiryOf(call, unit, { wallMs, index: ++index });
  }
  const rest = call.args.slice(end + 2);
  const length = Number(call.integer(end + 1));
  if (length === 0 || 2 * length !== rest.length) throw new CommandError(WRONG_COUNT);
  const pairs = Array.from({ length }, (_, index) => [rest[2 * index]!, rest[2 * index + 1]!] as const);
  return { flags: given.filter((option) => expiryUnit(option) === undefined), expiresAt, pairs };
}

const hsetex: CollectionCommand = {
  part(call, wallMs) {
    const { flags, pairs } = parseHsetex(call, wallMs);
    const needsSize = flags.includes("nx") || flags.includes("xx");
    return needsSize
      ? undefined
      : namedPart(
          "hash",
          pairs.map(([field]) => field),
        );
  },
  native(call, wallMs) {
    const { flags, expiresAt, pairs } = parseHsetex(call, wallMs);
    if (flags.length > 0 || (expiresAt !== undefined && expiresAt <= wallMs)) return undefined;
    // Encoded as a hash, whose header says that fields expire.
    const fields = Collection.empty("hash");
    for (const [field, value] of pairs) fields.put(field, fieldPayload(formatOf(value), value, expiresAt));
    const members = fields.encode().value!; // it has a field
    return { edit: { ...nativeEdit("hash", "put", []).edit, members }, reply: () => 1 };
  },
  run(call, keys) {
    const { flags, expiresAt, pairs } = parseHsetex(call, keys.wallMs);
    const hash = keys.open(1, "hash");
    const present = pairs.filter(([field]) => hash.rankOf(field) >= 0).length;
    if (flags.includes(hash.size > 0 ? "nx" : "xx")) return 0;
    if (flags.includes("fnx") ? present > 0 : flags.includes("fxx") && present < pairs.length) return 0;
    const isPast = expiresAt !== undefined && expiresAt <= keys.wallMs;
    for (const [field, value] of pairs) {
      const at = flags.includes("keepttl") ? hash.expiresAt(hash.rankOf(field)) : expiresAt;
      if (isPast) hash.remove(field);
      else hash.put(field, fieldPayload(formatOf(value), value, at));
    }
    if (!isPast || present > 0) keys.save(1, hash);
    return 1;
  },
};

const hpersist: CollectionCommand = {
  part: (call) => namedPart("hash", fieldsAt(call, 2)),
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
  hsetex,
  httl: ttlCommand(1000, true),
  hpttl: ttlCommand(1, true),
  hexpiretime: ttlCommand(1000, false),
  hpexpiretime: ttlCommand(1, false),
};
