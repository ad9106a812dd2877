// Proves from a script's source that it touches only the keys in KEYS, and publishes nothing. A run cannot
// tell in time: when a script asks for another key, later commands may already have changed that key.
//
// The proof is a list of allowed phrases, not a parser. Each phrase is erased from the source. If no name is
// left through which the script could reach `redis.call` or change a key's name, the phrases are its only
// commands. Every other script counts as unconfined, which costs only concurrency.

import { TRANSACTION_KEYS_MAX } from "../../wire/limits.ts";
import { COMMANDS, type CommandSpec } from "../protocol/command-table.ts";

/** A longer script is not examined, so that it cannot stall the node. */
const SOURCE_BYTES_MAX = 16 * 1024;

const TOKEN = new RegExp(
  [
    // A long string or long comment, a line comment, a quoted string, a word, or any other character.
    String.raw`(?:--)?\[(=*)\[[^]*?(?:\]\1\]|$)`,
    String.raw`--[^\n\r]*`,
    String.raw`"(?:\\[^]|[^"\\])*"?|'(?:\\[^]|[^'\\])*'?`,
    String.raw`\w+|\S`,
  ].join("|"),
  "g",
);

/** `local key = KEYS[1]` as a whole statement. */
const KEY_LOCAL = /\blocal (\w+) = KEYS \[ \w+ \](?= (?!and\b|or\b)[\w;]|$)/g;
/** `, key in ipairs(KEYS) do`, the end of a loop's header. */
const KEY_LOOP = /, (\w+) in ipairs \( KEYS \) do\b/g;
/** Uses that run no command, and leak neither `redis.call` nor the table KEYS. */
const HARMLESS = /\bredis \. (?!p?call\b)\w+|# KEYS\b|(?<!\bfunction )\bipairs \(/g;
const GUARDED_NAMES = ["redis", "KEYS", "ipairs", "_G", "load", "loadstring"];

/** Whether every command that the script can call acts only on keys in KEYS. False if in doubt. */
export function isConfinedToKeys(source: string): boolean {
  if (source.length > SOURCE_BYTES_MAX) return false;
  const aliases: string[] = [];
  const noteAlias = (_phrase: string, name: string): string => {
    aliases.push(name);
    return ";";
  };
  const text = tokensOf(source).join(" ").replace(KEY_LOCAL, noteAlias).replace(KEY_LOOP, noteAlias);
  const key = [String.raw`KEYS \[ \w+ \]`, ...aliases].join("|");
  const call = new RegExp(String.raw`\bredis \. p?call \( "(\w+)"((?: , (?:${key}))*) ([,)])`, "g");
  const rest = text
    .replace(call, (phrase, name: string, keys: string, next: string) =>
      usesOnlyGivenKeys(name.toLowerCase(), { hasKey: keys !== "", hasOthers: next === "," }) ? ";" : phrase,
    )
    .replace(HARMLESS, ";");
  const guarded = new Set([...GUARDED_NAMES, ...aliases]);
  return !rest.split(" ").some((token) => guarded.has(token));
}

/** Whether the script waits for earlier ones with the same keys, and can share their commit. */
export function isQueuedByKeys(
  { name }: CommandSpec,
  { source }: { readonly source: string },
  keyCount: number,
): boolean {
  return !name.endsWith("_ro") && !/^#!.*no-writes/.test(source) && keyCount <= TRANSACTION_KEYS_MAX;
}

/** The source without comments. A string keeps its text only if that is one word. */
function tokensOf(source: string): string[] {
  return (source.replace(/^#![^\n]*/, "").match(TOKEN) ?? [])
    .filter((token) => !token.startsWith("--"))
    .map((token) => (/^(["']|\[.)/.test(token) ? `"${/^["'](\w+)["']$/.exec(token)?.[1] ?? ""}"` : token));
}

/** Whether a command is confined if its arguments are declared keys, perhaps followed by others. */
function usesOnlyGivenKeys(
  name: string,
  { hasKey, hasOthers }: { readonly hasKey: boolean; readonly hasOthers: boolean },
): boolean {
  const spec = COMMANDS.get(name);
  if (spec === undefined || spec.firstKey === 0) return name === "time";
  return hasKey && (spec.hasOneKey || !hasOthers);
}
