// Reads a string's characters at a speed that does not depend on what else the process has loaded.
//
// After one `class X extends String`, as in ioredis 6, node-redis 5 and PostCSS, or a polyfill that deletes a
// property of `String.prototype`, V8 looks string methods up on every call and no longer inlines them. A loop
// over `text.charCodeAt(index)` then takes six times as long. A bound method is still inlined. So is
// `saved.call(text, index)`, but not in a bundle of ES modules, where `saved` becomes a variable.

const { call } = Function.prototype;

/** Returns the UTF-16 code unit at `index`, or NaN outside the text. */
export const codeUnitAt: (text: string, index: number) => number = call.bind(String.prototype.charCodeAt);

/** Returns the code point that starts at `index`, which must be within the text. */
export const codePointAt: (text: string, index: number) => number = call.bind(String.prototype.codePointAt);

/** Returns the code units from `start` up to `end`. */
export const sliceOf: (text: string, start: number, end: number) => string = call.bind(
  String.prototype.slice,
);
