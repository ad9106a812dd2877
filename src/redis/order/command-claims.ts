// What each command claims in its connection's order (`command-order.ts`).
//
//   command                                  default mode               unordered mode
//   lookup, such as GET                      shares its keys' lanes     shares its hash tags' lanes
//   other read or write of keys              exclusive                  holds its hash tags' lanes
//   script that names all its keys           exclusive                  holds its hash tags' lanes
//   other script                             exclusive                  exclusive
//   EXEC that names all its keys             exclusive                  holds its hash tags' lanes
//   PUBLISH                                  waits for all before it    waits for all before it
//   anything else, such as PING or WATCH     alone                      alone
//
// A key without a hash tag is its own tag. Lanes ignore databases, because MOVE and COPY cross them.

import { type CommandSpec, keyIndexes } from "../protocol/command-table.ts";
import type { Script, ScriptCache } from "../scripts/script-cache.ts";
import type { Queued, QueuedTransaction } from "../session/session.ts";
import type { Claim } from "./command-order.ts";

export const ALONE: Claim = { kind: "alone" };
const EXCLUSIVE: Claim = { kind: "exclusive" };
/** For a script that may touch keys that it does not name. */
export const ANY_KEYS: Claim = { kind: "exclusive" };
const MESSAGE: Claim = { kind: "message" };
/** For MULTI, and for a request that is refused or only queued. */
export const NO_KEYS: Claim = { kind: "lanes", names: [], isShared: false };

/** A command with more keys runs alone. It has enough operations of its own to run concurrently. */
const CLAIMED_KEYS_MAX = 1_024;
/** A larger transaction runs alone, which bounds the memory of those that wait. */
const TRANSACTION_BYTES_MAX = 64 * 1024;

export interface ClaimRules {
  readonly isUnordered: boolean;
  readonly scripts: Pick<ScriptCache, "add" | "find" | "isConfined">;
}

/** @param isLookup Whether the command reads through `pipelining/shared-lookups.ts`. */
export function commandClaim(command: Queued, isLookup: boolean, rules: ClaimRules): Claim {
  const { spec } = command;
  if (spec.name === "multi") return NO_KEYS;
  if (spec.name === "publish" || spec.name === "spublish") return MESSAGE;
  if (!rules.isUnordered && spec.hasOneKey && !spec.isReadOnly) return EXCLUSIVE;
  const keys = keysOf(command, rules);
  if (keys.length === 0) return spec.name.startsWith("eval") ? ANY_KEYS : ALONE;
  return rules.isUnordered || (isLookup && spec.isReadOnly) ? claimOfKeys(keys, isLookup, rules) : EXCLUSIVE;
}

export function transactionClaim(
  { queue, bytes, watched, isBroken }: QueuedTransaction,
  rules: ClaimRules,
): Claim {
  if (isBroken || watched.size > 0 || bytes > TRANSACTION_BYTES_MAX) return ALONE;
  const keys = queue.map((command) => keysOf(command, rules));
  if (keys.length === 0 || keys.some(({ length }) => length === 0)) return ALONE;
  return rules.isUnordered ? claimOfKeys(keys.flat(), false, rules) : EXCLUSIVE;
}

function claimOfKeys(keys: readonly string[], isShared: boolean, { isUnordered }: ClaimRules): Claim {
  const names = isUnordered ? keys.map(hashTagOf) : keys;
  return { kind: "lanes", names: names.length === 1 ? names : [...new Set(names)], isShared };
}

/** All keys that the command can touch, as Latin-1 text. Empty if they are unknown or too many. */
function keysOf(command: Queued, rules: ClaimRules): readonly string[] {
  const { spec, request } = command;
  if (spec.hasOneKey) return [request.firstKeyText];
  const script = scriptOf(command, rules);
  const indexes = spec.name === "watch" ? [] : keyIndexes(spec, request);
  if (indexes.length === 0 || indexes.length > CLAIMED_KEYS_MAX) return [];
  if (isScript(spec) && (script === undefined || !rules.scripts.isConfined(script))) return [];
  return indexes.map((index) => request.text(index));
}

function isScript({ group }: CommandSpec): boolean {
  return group === "scripting";
}

/** Caches the source of an EVAL now, because a later EVALSHA on other keys may start first. */
function scriptOf({ spec, request }: Queued, { scripts }: ClaimRules): Script | undefined {
  if (!spec.name.startsWith("eval")) return undefined;
  return spec.name.startsWith("evalsha") ? scripts.find(request.text(1)) : scripts.add(request.at(1));
}

function hashTagOf(key: string): string {
  const open = key.indexOf("{");
  const close = open === -1 ? -1 : key.indexOf("}", open + 1);
  return close > open + 1 ? key.slice(open + 1, close) : key;
}
