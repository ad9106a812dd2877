// Makes stored text safe to print. Keys and values may come from an application's users and contain control
// characters. Such characters can make a terminal erase lines, change its title or write to the clipboard.

import { codeUnitAt } from "./code-units.ts";

/** Control characters, Unicode's line separators, and the overrides of the text's direction. */
const CONTROLS = /[\p{Cc}\u2028\u2029\u202a-\u202e\u2066-\u2069]/gu;
/** These change the order of their neighbours unseen. In running text from right to left, they are normal. */
const DIRECTION_MARKS = /[\u061c\u200e\u200f]/g;
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences are what is looked for
const COLOUR = /(\x1b\[\d+m)/;
const LAYOUT = /^(?:\t|\n|\r\n)/;

/** Escapes control characters and direction marks, as `\u001b`. A line of JSON keeps its meaning. */
export function escapeControls(text: string): string {
  return text.replaceAll(CONTROLS, escapeOf).replaceAll(DIRECTION_MARKS, escapeOf);
}

/** Escapes control characters, except tabs and line breaks. */
export function escapeWithinLines(text: string): string {
  return text.replaceAll(CONTROLS, (control: string, at: number) =>
    LAYOUT.test(text.slice(at, at + 2)) ? control : escapeOf(control),
  );
}

/** Like {@link escapeWithinLines}, but keeps colour codes. Stored text in the line must be quoted as JSON. */
export function escapeExceptColours(text: string): string {
  return text
    .split(COLOUR)
    .map((part, index) => (index % 2 === 0 ? escapeWithinLines(part) : part))
    .join("");
}

function escapeOf(control: string): string {
  return `\\u${codeUnitAt(control, 0).toString(16).padStart(4, "0")}`;
}
