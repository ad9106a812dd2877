// The commands that list keys: SCAN, KEYS, RANDOMKEY. Keys that the user may not see are omitted.

import { hasGrantedPrefix } from "../../base/connection/acl-grants.ts";
import { clientKeyOf } from "../../base/keys/redis-key-encoding.ts";
import { HEAD } from "../../core/store/value-head.ts";
import type { Call } from "../calls/command-call.ts";
import type { Handler } from "../calls/command-context.ts";
import { ask } from "../keyspace/fan-out.ts";
import { CommandError, limitReply, SYNTAX_ERROR } from "../protocol/errors.ts";
import { checkPattern, globOf, globPrefix } from "../protocol/glob.ts";
import { ReplyList } from "../protocol/reply-list.ts";
import { byteText, keyBytes, keyPrefix, typeName, unescapedKey } from "../protocol/values.ts";

const COUNT_DEFAULT = 10;
/** Upper limit on the COUNT option of SCAN. A larger COUNT is reduced to this value. */
export const COUNT_MAX = 1_000;

const scan: Handler = async (call, { services, session }) => {
  const cursor = call.word(1);
  if (!/^\d{1,20}$/.test(cursor)) throw new CommandError("ERR invalid cursor");
  let pattern: string | undefined;
  let wantedType: string | undefined;
  let count = COUNT_DEFAULT;
  for (let index = 2; index < call.count; index += 2) {
    const word = call.option(index);
    const value = call.args[index + 1];
    if (value === undefined) throw new CommandError(SYNTAX_ERROR);
    if (word === "match") pattern = patternIn(value);
    else if (word === "type") wantedType = call.option(index + 1);
    else if (word === "count") count = countOf(call.integer(index + 1));
    else throw new CommandError(SYNTAX_ERROR);
  }
  const prefix = pattern === undefined ? "" : keyPrefix(globPrefix(pattern));
  const matches = globOf(pattern ?? "*");
  const page = await services.databases.page(Number(cursor), Math.min(COUNT_MAX, count), {
    database: call.request.database,
    prefix,
  });
  const matching = page.keys.filter((qualified) => {
    const key = clientKeyOf(qualified);
    return hasGrantedPrefix(session.access?.grants, key) && matches(byteText(key));
  });
  const keys = wantedType === undefined ? matching : await keysOfType(call, matching, wantedType);
  return [String(page.cursor), keys.map(keyBytes)];
};

/** Checks a pattern's length and returns it as Latin-1 text. */
function patternIn(bytes: Buffer): string {
  checkPattern(bytes);
  return bytes.toString("latin1");
}

function countOf(count: bigint): number {
  if (count < 1n) throw new CommandError(SYNTAX_ERROR);
  return Number(count);
}

async function keysOfType(call: Call, keys: readonly string[], wantedType: string): Promise<string[]> {
  const heads = await Promise.all(keys.map((key) => ask((waiter) => call.keyspace.get(key, HEAD, waiter))));
  const types = heads.map((head) => (head.kind === "got" && head.found ? typeName(head) : undefined));
  return keys.filter((_key, index) => types[index] === wantedType);
}

/** Maximum keys in a KEYS reply. If more match, KEYS fails, because it would stall the node. */
const KEYS_MAX = 1_000_000;

const keys: Handler = async (call, { services, session }) => {
  const pattern = patternIn(call.args[1]!);
  const prefix = keyPrefix(globPrefix(pattern));
  const matches = globOf(pattern);
  const found = new Set<string>();
  const list = new ReplyList();
  let cursor = 0;
  do {
    const page = await services.databases.page(cursor, COUNT_MAX, {
      database: call.request.database,
      prefix,
    });
    for (const key of page.keys.map(clientKeyOf)) {
      if (found.has(key) || !hasGrantedPrefix(session.access?.grants, key) || !matches(byteText(key)))
        continue;
      found.add(key);
      // A string takes less memory than bytes. Only a key with a zero can be an escaped one.
      list.add(key.includes("\0") ? unescapedKey(key) : key);
    }
    if (found.size > KEYS_MAX) return limitReply(`ERR more than ${KEYS_MAX} keys match: use SCAN`);
    cursor = page.cursor;
  } while (cursor !== 0);
  return list.items;
};

const randomkey: Handler = async (call, { services }) => {
  const key = await services.databases.randomKey(call.request.database);
  return key === undefined ? null : keyBytes(key);
};

export const LISTING_COMMANDS: Readonly<Record<string, Handler>> = { scan, keys, randomkey };
