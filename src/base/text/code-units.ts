// Reads a string's characters at a speed that does not depend on what else the process has loaded.
//
// After one `class X extends String`, as in ioredis 6, node-redis 5 and PostCSS, or a polyfill that deletes a
// property of `String.prototype`, V8 looks string methods up on every call and no longer inlines them. A loop
// over `text.charCodeAt(index)` then takes six times as long. A saved method is still inlined.

const { charCodeAt, codePointAt: savedCodePointAt } = String.prototype;

/** Returns the UTF-16 code unit at `index`, or NaN outside the text. */
export function codeUnitAt(text: string, index: number): number {
  return charCodeAt.call(text, index);
}

/** Returns the code point that starts at `index`, which must be within the text. */
export function codePointAt(text: string, index: number): number {
  return savedCodePointAt.call(text, index)!;
}
