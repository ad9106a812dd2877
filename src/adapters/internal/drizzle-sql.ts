// Reads from a statement's SQL what it can do. Whatever is not known to be harmless counts as a write.

const QUOTED = /'[^']*'|"[^"]*"|`[^`]*`|--.*|\/\*(?!M?!)[\s\S]*?\*\/|(\$\w*\$)[\s\S]*?\1/g;
/** It tries each quote as an opening one, so that a quote within a literal hides no name. */
const WORD = /"(?=((?:[^"]|""){1,64})")|`(?=((?:[^`]|``){1,64})`)|[\p{L}_][\p{L}\d_$]*|\(|@(?=[\w`'"])/gu;
const WRITES = /\b(insert|delete|merge|into|(?<!\b(for|key)\s+)update)\b/i;
/** A parenthesis after any other word may call a function that writes. */
const CALL = /\b(?!(select|from|join|where|and|or|not|in|on|as|exists|count|sum|min|max|avg)\b)\w+\s*\(/i;
const LASTING_CONFIG = /set_config\s*\((?![^()]*(\([^()]*\)[^()]*)*,\s*true\s*\))/i;
/** The first match decides. */
const COMMANDS = [
  ["read", /^(savepoint|show|set\s+(local|transaction|constraints))\b/i],
  ["release", /^(release|rollback\b.*\bto)\b/is],
  ["begin", /^(begin|start\s+transaction)\b|\band\s+chain$/i],
  ["end", /^(commit|end|abort|rollback)\b/i],
  ["set", /^(set|use|attach|create\s+(\w+\s+){0,2}temp(orary)?)\b|@\w+\s*:=/i],
] as const;

/** "set" changes one connection, perhaps of a pool. In SQLite, "release" can commit or undo a transaction. */
export type Effect = (typeof COMMANDS)[number][0] | "write";

/** Returns the effects in their order. The functions of a `select` that Drizzle has built count as reads. */
export function effectsOf(sql: string, isBuilt: boolean): readonly Effect[] {
  const bare = sql.replace(QUOTED, (text) => (/^[-/]/.test(text) ? " " : " quoted "));
  const commands = bare.split(";").flatMap((command) => command.trim() || []);
  const effects = commands.map((command): Effect => {
    const isRead = /^[\s(]*(select|with)\b/i.test(command) && !WRITES.test(command);
    const [effect] = COMMANDS.find(([, pattern]) => pattern.test(command)) ?? [];
    return effect ?? (isRead && (isBuilt || !CALL.test(command)) ? "read" : "write");
  });
  return LASTING_CONFIG.test(sql) ? [...effects, "set"] : effects;
}

/** Returns every word that can be a name, as the database reads it, and any "(" or a variable's "@". */
export function wordsOf(sql: string): readonly string[] {
  const words = [...sql.matchAll(WORD)].map(
    ([all, first, second]) =>
      first?.replaceAll('""', '"') ?? second?.replaceAll("``", "`") ?? all.toLowerCase(),
  );
  return [...new Set(words)];
}
