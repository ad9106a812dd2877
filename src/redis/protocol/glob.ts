// Redis' glob patterns: `*`, `?`, `[a-c]`, `[^a]`, `\x`. Matching backtracks only to the last star, so it
// costs at most pattern length times text length. (Redis' recursive matcher allowed denial of service through
// crafted patterns: CVE-2022-36021, CVE-2024-31228.) Class membership is memoized per character, because
// rescanning a class of thousands of characters would stall a node for seconds.

import { limitError } from "./errors.ts";

/** Maximum size of a pattern or channel name, the same as for a key. */
export const PATTERN_BYTES_MAX = 1_024;

/** @throws {CommandError} when a pattern or a channel's name is longer than {@link PATTERN_BYTES_MAX} */
export function checkPattern(bytes: Uint8Array): void {
  if (bytes.length <= PATTERN_BYTES_MAX) return;
  throw limitError(
    `ERR patterns and channels may have at most ${PATTERN_BYTES_MAX} bytes, received ${bytes.length}`,
  );
}

/** A compiled glob pattern: returns whether the text matches. */
export type Glob = (text: string) => boolean;

/** A pattern element: a literal character, `?`, `*` or a character class. */
type Token = string | typeof ANY | typeof STAR | CharacterClass;

const ANY = Symbol("?");
const STAR = Symbol("*");

/**
 * Compiles a pattern. On Latin-1 text it compares bytes, as Redis does. An unterminated class or a trailing
 * backslash is accepted.
 */
export function globOf(pattern: string): Glob {
  const tokens = tokensOf(pattern);
  return (text) => matches(tokens, text);
}

/** Compiles a pattern and matches one text. Use {@link globOf} to match many texts. */
export function matchesGlob(pattern: string, text: string): boolean {
  return matches(tokensOf(pattern), text);
}

function matches(tokens: readonly Token[], text: string): boolean {
  let p = 0;
  let t = 0;
  let starAt = -1;
  let retryAt = 0;
  while (t < text.length) {
    const token = tokens[p];
    if (token === STAR) {
      // A trailing star matches the rest.
      if (p + 1 === tokens.length) return true;
      starAt = p++;
      retryAt = t;
    } else if (token !== undefined && isMatch(token, text[t]!)) {
      p++;
      t++;
    } else if (starAt >= 0) {
      p = starAt + 1;
      t = ++retryAt;
    } else {
      return false;
    }
  }
  while (tokens[p] === STAR) p++;
  return p === tokens.length;
}

function isMatch(token: Exclude<Token, typeof STAR>, character: string): boolean {
  if (typeof token === "string") return token === character;
  return token === ANY || token.has(character);
}

function tokensOf(pattern: string): readonly Token[] {
  const tokens: Token[] = [];
  for (let at = 0; at < pattern.length; at++) {
    const symbol = pattern[at]!;
    if (symbol === "*") tokens.push(STAR);
    else if (symbol === "?") tokens.push(ANY);
    else if (symbol === "[") {
      const found = new CharacterClass(pattern, at + 1);
      tokens.push(found);
      at = found.end;
    } else if (symbol === "\\" && at + 1 < pattern.length) tokens.push(pattern[++at]!);
    else tokens.push(symbol);
  }
  return tokens;
}

class CharacterClass {
  /** Index of the class's closing bracket in the pattern; the pattern's length if the bracket is missing. */
  readonly end: number;
  readonly #isNegated: boolean;
  /** The class's ranges as a flat list: first character, last character, first, last, ... */
  readonly #ranges: string[] = [];
  readonly #known = new Map<string, boolean>();

  /** @param from Index in the pattern just after the opening bracket. */
  constructor(pattern: string, from: number) {
    let at = from;
    this.#isNegated = pattern[at] === "^";
    if (this.#isNegated) at++;
    for (; at < pattern.length && pattern[at] !== "]"; at++) {
      const isEscaped = pattern[at] === "\\" && at + 1 < pattern.length;
      if (isEscaped) at++;
      const first = pattern[at]!;
      const isRange = !isEscaped && pattern[at + 1] === "-" && at + 2 < pattern.length;
      if (isRange) at += 2;
      const last = pattern[at]!;
      if (first <= last) this.#ranges.push(first, last);
      else this.#ranges.push(last, first);
    }
    this.end = at;
  }

  has(character: string): boolean {
    let isIn = this.#known.get(character);
    if (isIn === undefined) {
      isIn = this.#isInRanges(character) !== this.#isNegated;
      this.#known.set(character, isIn);
    }
    return isIn;
  }

  #isInRanges(character: string): boolean {
    const ranges = this.#ranges;
    for (let index = 0; index < ranges.length; index += 2)
      if (ranges[index]! <= character && character <= ranges[index + 1]!) return true;
    return false;
  }
}

/** The pattern's literal prefix, up to its first special character. */
export function globPrefix(pattern: string): string {
  const special = pattern.search(/[*?[\\]/);
  return special === -1 ? pattern : pattern.slice(0, special);
}
