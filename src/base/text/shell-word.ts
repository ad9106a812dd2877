// Quoting for the commands that messages suggest, so that they can be pasted.

/** Returns the text as one word of a POSIX shell. */
export function shellWord(text: string): string {
  return /^[\w.,:/@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
